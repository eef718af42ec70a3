"""The library's side of an author's `Game`.

`Schema` is the entry point. Nothing here does I/O.

    saved_types.py       a room's record of its layouts
    type_codecs.py       stores a `Player` and a `RoomRandom` in a world
    model.py             describes a game and its state to `failover.worlds`
    schema.py            validates a game, and converts its state, moves and timers
    actions.py           the moves that a player can make now
    context.py           the `ctx` argument
    calls.py             calls one method of the game
    saved_calls.py       fits timers and guests' replies to edited types
    migration.py         fits a saved state to edited rules
"""
