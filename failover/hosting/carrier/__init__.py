"""Carries a game's TCP and UDP traffic between loopback addresses, over the members' encrypted transport.

    game's client -> ClientEnd ====== tunnel ======> ServerEnd -> game's server
                 loopback      stream messages            loopback

A tunnel joins one player to one server process, and ends with either. All of that player's connections and
datagrams share it, and so share one congestion window. The stream messages beneath it are authenticated, and are
delivered only between members that agree on the current host. Each module imports only those listed above it:

    packets.py      the wire format, and its parser
    outbox.py       decides which frame is sent next, without I/O
    channel.py      retransmission, ordering and congestion control, without I/O
    pipe.py         joins a local TCP socket to one connection of a tunnel
    tunnel.py       a tunnel to another computer, and one within the host
    callers.py      keeps out the other users of this computer
    origins.py      keeps out foreign web pages
    client_end.py   the address to which the game's client connects
    ports.py        the source ports by which the server recognizes a player
    server_end.py   connects each tunnel to the server

Everything here runs in the member's trio loop.
"""
