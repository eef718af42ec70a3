"""What the members of a room exchange and store.

Released libraries and saved rooms depend on these bytes. Nothing here calls the game's code.

    versions.py    how the members agree on a protocol
    commands.py    what a player, a gateway or the host asks for
    answers.py     what the host replies
    clock.py       the clock that the rules see, and can stop
    state.py       the replicated state of a room, and who may sit where
    delta.py       the difference between two encoded states
    changes.py     the log entries, which carry those differences
    released.py    reads a room of protocol 3
    streamed.py    the states that run ahead of the log, and when they may be shown or adopted
    play.py        decides which entries a player must agree to give up
    event_log.py   carries the events of `ctx.emit` to each player
    view.py        the value of `Member.state`
"""
