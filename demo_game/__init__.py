"""Hexhold, a dice strategy game for 2 to 8 players on a hex map. Games continue when the host leaves.

    rules/       map generation, dice rolls, moves and bots
    table/       the lobby and game state, and the state machine that failover replicates
    replay/      the replay file format, its verification and its transcript
    play/        the host's server function, the players' choices, and the recording of their games
    client/      a player's connection to a game, which every front end uses
    terminal/    the text interface, and the automatic player without an interface
    party/       Silly Questions, a separate game for phones, built on `failover.rooms`
    window/      the graphical interface
    showcase/    a demonstration that runs local players and repeatedly takes their host down
    cli/         the `demo-game` commands
    portability  workarounds for Windows

`rules` and `table` contain no networking code, and only `window` depends on pyglet.
"""
