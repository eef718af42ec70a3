"""Protocol 1, in which the log holds commands, and every member runs them.

Rooms that release 0.2.0 created use it until all of their members have updated. Its rules are frozen, and share no
code with `rooms.host`. They do share `GameCaller`, so recorded transcripts check that their results stay the same.

    seating.py     who may sit where
    referee.py     runs a command
    snapshots.py   the format of snapshots
    proposer.py    hosts such a room, and converts it when it can
    joining.py     explains a refusal by a host with that release
"""
