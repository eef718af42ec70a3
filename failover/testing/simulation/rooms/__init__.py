"""Simulates a game that is written with `failover.rooms`.

Each laptop runs the library's real session, as `open_room` does, and phones call its real gateway.

    ledger.py   checks that no confirmed move is lost, and that no guest's move is repeated
    party.py    what the laptops and phones of one run share
    player.py   what a player does with an open room
    ports.py    the sockets for short codes, and the port for phones
    laptop.py   a computer that opens, resumes and closes the room
    phone.py    a guest's browser
    trial.py    one run
"""
