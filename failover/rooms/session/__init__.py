"""The life of a room on one computer, from opening to closing.

`open_session` is the entry point.

    runtime.py      the files, threads and ports that `simulate` replaces
    log_filter.py    keeps the low-level API's warnings off a player's terminal
    options.py       what the program has asked for
    members.py       assembles a member from the state machine and the server function
    saved_check.py   checks that the rules can continue a saved room
    save_slot.py     keeps the saved room's summary up to date
    departure.py     decides whether to keep the seat, and leaves
    opened.py        the result of the next two
    replacement.py   takes over the seat of a saved room that cannot be opened
    arrival.py       chooses between a saved room and a new one
    way_back.py      searches for the live game while the room is open
    session.py       runs, reopens and closes the member
"""
