"""Runs in the player's process, and supervises the game's server script as a child process.

Every player keeps a *standby*: a process that has run the script up to `attach`. The host turns its standby into
the server, as `phases` explains. A client's tunnel leads to the server that the log names, so a connection never
outlasts its server. Each module imports only those above it:

    child.py        starts the script's process, which can precede the game
    setup.py        the arguments with which the game runs the script
    process.py      one run of the script
    loops.py        decides whether a crashed thread or task was the game loop
    matches.py      decides what the player sees between two matches
    server.py       a process that has become the server, with its saves and connections
    dialer.py       keeps this player's tunnel pointed at the current server, and times its silence
    waits.py        explains every wait, and offers a way out
    phases.py       decides when to start, hold and end a server
    readiness.py    finds out in advance whether this computer could serve
    advice.py       logs failures and common mistakes, once each
    supervisor.py   executes those decisions
    handle.py       the variant of `Hosting` for a server script
"""
