"""Runs a game's server script as a child process of whichever player is the host.

Every player keeps a *standby*: a process that has run the script up to `attach`. The host turns its standby into
the server, as `phases` explains. A client's tunnel leads to the server that the log names, so a connection never
outlasts its server.

A save's reply never fails: it succeeds, or the process ends. Each module imports only those above it:

    messages.py       the messages between the player's process and the server's
    crashes.py        in the server's process: notices the exceptions that end the server
    attachment.py     in the server's process: `attach`
    command.py        finds the script, and the command that runs it
    containment.py    starts a process that cannot outlive this one
    process.py        one run of the script, as the player's process sees it
    server.py         a process that has become the server, with its saves and connections
    dialer.py         keeps this player's tunnel pointed at the current server
    phases.py         decides when to start, hold and end a server
    supervisor.py     executes those decisions, and explains every wait
"""
