"""Runs in a server script's process: `attach`, and the checks on the script.

Every player's computer starts such a process before the game opens, so this package must load quickly. It imports
neither trio, cryptography nor `failover.node`, and reaches the game only through `messages`. A save's reply never
fails here: it succeeds, or the process ends. Each module imports only those above it:

    messages.py      the messages between the player's process and this one
    reports.py       describes a failure, with the author's line
    startup/         Python runs its `sitecustomize.py` before the script
    packed.py        runs the script in a packaged game's executable
    crashes.py       notices the exceptions that end the server
    listeners.py     inspects the script's sockets
    descendants.py   keeps the script's child processes from serving
    attachment.py    `attach`
"""
