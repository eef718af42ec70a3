"""Serves guests: players who have a seat in the room, but use a browser instead of running a member.

Every member of a game with `Game.guests` runs a gateway. A gateway holds nothing that a guest depends on, so a
guest can switch to another one at any time. docs/rooms/guest-protocol.md specifies the protocol.

    json_values.py  the JSON form of a game's values
    report.py       what one guest may see of a room
    pages.py        serves the files of the page
    gateway.py      the HTTP API
    server.py       listens on a port, and announces the address
    web/            the JavaScript client and the built-in page

The host's side is in `rooms.host.guests` and `rooms.host.guest_presence`.
"""
