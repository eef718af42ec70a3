"""Reads the rooms that release 0.2.0 saved, whose log holds commands instead of changes (protocol 1).

Opening such a room replays its commands, and its first host then converts it. These rules are frozen, and share no
code with `rooms.host`. They do share `GameCaller`, so recorded transcripts check that their results stay the same.

    seating.py     who may sit where
    referee.py     runs a command
    snapshots.py   the format of snapshots
"""
