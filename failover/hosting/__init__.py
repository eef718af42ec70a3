"""Host migration for a game that keeps its own server and protocol. Start with `share_hosting`.

The server is either a script that the library runs, and that calls `attach`, or a part of the player's program.

Underneath is a room whose state is the saved world, and whose rules do nothing. Its match starts with the first
save. Each module imports only those listed above it:

    game.py            the room's `Game`
    replies.py         the replies to saves
    period.py          one period as host, and its pending saves
    addresses.py       chooses the IPv4 addresses of a computer
    locator.py         tracks where the host is, and when clients must reconnect
    availability.py    moves the host role away from a program that cannot serve
    coordinator.py     runs these parts in the room's session
    carrier/           carries a script's TCP and UDP traffic between the players
    script/            runs a server script, and replaces the coordinator for it
    handle.py          `Hosting`, which the program's threads use
    script_handle.py   its variant for a server script
    opening.py         the functions that open and list games
"""

from failover.hosting.handle import Hosting, HostingEvent
from failover.hosting.locator import HostUnavailable
from failover.hosting.opening import open_hosting, saved_games, share_hosting
from failover.hosting.script.attachment import Player, ServerHost, attach
from failover.rooms import Computer

__all__ = [
    "Computer",
    "HostUnavailable",
    "Hosting",
    "HostingEvent",
    "Player",
    "ServerHost",
    "attach",
    "open_hosting",
    "saved_games",
    "share_hosting",
]
