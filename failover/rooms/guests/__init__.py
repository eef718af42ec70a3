"""Serves guests: players who have a seat in the room, but use a browser instead of running a member.

Every member of a game with `Game.guests` runs a gateway. A gateway holds nothing that a guest depends on, so a
guest can switch to another one at any time. docs/rooms/guest-protocol.md specifies the protocol.

    json_values.py     the JSON form of a game's values
    report.py          what one guest may see of a room
    fields.py          reads the fields of a request
    options.py         where the gateway listens, and the address and proxy through which guests reach it
    limits.py          the rate limits
    ranges.py          answers conditional requests and range requests
    pages.py           serves the files of the page
    gateway.py         the HTTP API
    streamed_polls.py  when a poll is answered in a game with streamed ticks
    approval.py        shows an owner the requests for seats, on a page that only this computer can open
    server.py          listens on a port, and announces the address
    web/               the JavaScript client and the built-in page

The host's side is in `rooms.host.guests`, `rooms.host.claims` and `rooms.host.guest_presence`.
"""
