"""A player's connection to a game. The window, the terminal and the automatic players are front ends over it.

client.py        `Client`: opens and closes the member, and offers its state and the player's actions
config.py        the settings for creating, joining or resuming a game
seat.py          sends the commands that need no decision from the player, and plays automatically
calls.py         tracks the calls to the member until their results arrive
replay_saver.py  saves replays in the background
host_changes.py  records host migrations and quorum loss
split.py         records whether the game has split
attack_queue.py  queues attacks, so that a front end can show each one
error_text.py    words errors for players
host_crash.py    crashes the host on request, for `--dev`
"""
