"""Hexhold, a hex dice war for 2 to 8 players that goes on when its host leaves.

    rules/       the map, the dice, what a move does, and the bots
    table/       lobby and game as one value, and the state machine that failover replicates
    play/        a process at the table: opens a member, plays, hosts, writes down what it saw
    replay/      a game in a file: written, checked, told
    terminal/    the board as text, moves typed as lines
    window/      all that people see, hear and click
    showcase/    players on this machine, whose host is killed again and again
    cli/         the commands
    portability  workarounds for Windows

`rules` and `table` know nothing of the network, and only `window` knows pyglet.
"""
