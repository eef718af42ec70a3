"""What runs only on the host: it turns commands into changes.

The first four modules decide what a command does. They do no I/O, so `LocalRoom` uses them too.

    draft.py            the room while one command is running
    seating.py          arrivals, departures, seats and the start of a match
    guests.py           admits guests, and runs each of their calls once
    referee.py          checks the sender, and dispatches each command
    guest_presence.py   decides which guests are connected
    appending.py        appends entries to the log
    proposer.py         holds the working state, and proposes changes
    bots.py             runs `Game.run_on_host`
    server.py           the server function: requests, presence and the clock
"""
