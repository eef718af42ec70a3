"""How the members of a room agree on a protocol.

They use the cluster's version. A host writes only protocol 4, to which it first upgrades an older room.

    Protocol 1  The log holds commands; see `rooms.legacy`. The cluster's version is `Game.version`.
    Protocol 2  The log holds changes. From here on, the cluster's version is `GAME_VERSION_MAX` plus the protocol,
                and `Game.version` is part of the room's state instead.
    Protocol 3  Later fields travel as banned names; see `released`. A host with failover 0.7.0 still writes this.
    Protocol 4  Every field of the room has its own key.
"""

GAME_VERSION_MAX = 65_000
"""The cluster versions above this number identify room protocols."""
CHANGES_VERSION = GAME_VERSION_MAX + 2
"""The first cluster version whose log holds changes."""
PROTOCOL_VERSION = GAME_VERSION_MAX + 4
"""The cluster version of every room that this library hosts."""
ENDED_VERSION = 65_535
"""What failover 0.7.0 has written in place of `Game.version` for an ended game."""
EXTENDED_VERSION = 65_534
"""Replaces `Game.version` in the encoding of a room that failover 0.7.0 must not host.

That release drops the fields that its types lack (see `RoomState.is_extended`), and would start an in-process
server for a game that has ended.
"""
SCRIPT_LEVEL = 2
"""The lowest feature level of a game with a server script. It locks out 0.7.0, which would drop `ScriptState`."""
OWN_SERVER_SUFFIX = "+hosting"
"""Ends the id of a game with its own server. The rules of a room with the same id must not run on its saves."""
