"""Starts the child processes of a player's process, for both `player/` and `client/`.

Each module imports only those above it:

    command.py       finds a script, and the command that runs it
    reaper.py        kills a client's descendants
    containment.py   starts a process that cannot outlive this one
    output.py        gives a child's output a destination
"""
