"""Host migration for a game that keeps its own server and protocol. Start with `share_hosting`.

The server is either a script that the library runs, and that calls `attach`, or a part of the player's program.

Underneath is a room, used through `rooms/own_server.py`. Each module imports only those listed above it:

    loopback.py        opens local sockets
    save_queue.py      one server's unconfirmed saves, and their replies
    world.py           loads and captures the world, for both kinds of server
    ending.py          decides how a game winds down once its server has ended it
    arguments.py       checks the creator's options, and the text of an end
    server/            runs in a server script's process, and uses only the modules above
    period.py          one period as host, which commits the saves
    locator.py         tracks where the host is, and when clients must reconnect
    availability.py    moves the host role away from a program that cannot serve
    role.py            runs these parts, for both kinds of server
    coordinator.py     connects the room to an in-process server
    carrier/           carries a script's TCP and UDP traffic between the players
    handle.py          `Hosting`, which the program's threads use
    children/          starts child processes, for the next two packages
    client/            runs the client of `launch`
    player/            supervises a server script from the player's process
    opening.py         the functions that open and list games
"""

from failover.util.lazy_imports import defer_imports as _defer_imports

if not _defer_imports(globals()):
    from failover.hosting.handle import Hosting, HostingEvent
    from failover.hosting.locator import HostUnavailable
    from failover.hosting.opening import list_games, open_hosting, saved_games, share_hosting
    from failover.hosting.server.attachment import Player, ServerHost, attach
    from failover.rooms import Computer

__all__ = [
    "Computer",
    "HostUnavailable",
    "Hosting",
    "HostingEvent",
    "Player",
    "ServerHost",
    "attach",
    "list_games",
    "open_hosting",
    "saved_games",
    "share_hosting",
]
