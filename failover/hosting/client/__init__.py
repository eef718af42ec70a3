"""The launcher's side: runs the game's own client for `failover.ui.launch`.

This package sees only the local end of the player's tunnel. Each module imports only those above it:

    terminal_modes.py   restores the terminal after a client
    browser.py          opens a page in a browser that outlives the game
    command.py          finds the client that `launch` names
    runner.py           runs that client for each server, and decides whether its exit is a quit
"""
