"""Runs a game's server script as a child process of whichever player is the host.

Every player keeps a *standby*: a process that has run the script up to `attach`. The host turns its standby into
the server. It first commits a new `RoomState.server_id`, and only then hands over the world, so the log shows
whether any other server has loaded the world since. That one fact gives these guarantees:

- Saves enter the log only through the host's current period, and only while the log names their server.
- Without the lease, the server keeps running, but its saves and its traffic wait. If this computer becomes the
  host again and the log still names the server, they continue. As soon as it names another, the process is killed.
- A client's tunnel leads to the server that the log names, so a connection never outlasts its server.

A save's reply therefore never fails: it succeeds, or the process ends. Each module imports only those above it:

    messages.py       the messages between the player's process and the server's
    saves.py          in the server's process: stores and loads the world, and paces the saves
    crashes.py        in the server's process: notices the exceptions that end the server
    attachment.py     in the server's process: `attach`
    command.py        finds the script, and the command that runs it
    containment.py    starts a process that cannot outlive this one
    process.py        one run of the script, as the player's process sees it
    server.py         a process that has become the server, with its saves and connections
    dialer.py         keeps this player's tunnel pointed at the current server
    supervisor.py     starts, holds and ends servers, and explains every wait
"""
