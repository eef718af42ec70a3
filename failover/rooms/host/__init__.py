"""What runs only on the host: it turns commands into changes.

The first seven modules decide what a command does. They do no I/O, so `LocalRoom` uses them too.

    draft.py            the room while one command is running
    gathering.py        the lobby and the rematches of a game with a server script
    seating.py          arrivals, departures, seats and the start of a match
    claims.py           moves a guest's seat to another phone
    guests.py           admits guests, and runs each of their calls once
    ticker.py           schedules the `@tick` methods
    referee.py          checks the sender, and dispatches each command
    guest_presence.py   decides which guests are connected, and for how long the room waits
    appending.py        appends entries to the log
    stalls.py           keeps slow calls off the clock
    loop_times.py       finds out why a loop is behind
    loop_log.py         logs each problem of a loop once
    checkpoints.py      decides when streamed ticks enter the log
    branches.py         lets a new host continue from a streamed state
    proposer.py         holds the working state, and proposes changes
    backlog.py          limits the uncommitted ticks
    bottleneck.py       finds the disk or the link that holds them up
    stragglers.py       lets a player with a slow link skip ahead, even before the leader hosts
    timekeeper.py       wakes the proposer for ticks and timers
    bots.py             runs `Game.run_on_host`
    server.py           the server function: requests, presence and the clock
"""
