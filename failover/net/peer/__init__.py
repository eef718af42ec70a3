"""The connection to one other member: handshakes, path selection, NAT traversal and relaying.

A connection has two independent parts. A *channel* holds the keys from one handshake (see `crypto.handshake`). A
*path* is a route to the peer: a direct address, or another member that acts as a relay. DATA datagrams identify
their channel by a receiver index rather than by their source address, so a channel survives a change of path.

Members behind NATs connect as follows. The members themselves do the jobs of STUN and TURN servers.

1. Address discovery. Every RESPONSE and PONG reports the source address of the request, which tells a member its
   public address. The member advertises that address and its local ones as *candidates*, in its initiations and in
   ADDRESSES frames.
2. First contact. The initiator sends to the peer's candidates and, from the first retry on, also through up to two
   members that it reaches directly. Relayed traffic stays encrypted end to end.
3. Hole punching. While the active path is relayed, both sides send several rounds of PINGs to each other's
   candidates. An outgoing PING opens a mapping in the sender's NAT, which lets the other side's next PING in. If
   that fails, the relay stays in use, and the search is repeated about every 30 seconds.
4. Path validation. A path is validated when a PING to an address is answered from that address. Until then, the
   anti-amplification limit of QUIC applies to data: at most three times the bytes received from there.
5. Path selection. A validated direct path replaces a relayed one. Otherwise, the active path changes only if it is
   silent or unvalidated, or if another path has clearly less than half its round-trip time (RTT).
6. Maintenance. Keepalive PINGs hold the NAT mappings open. When a reply is overdue, critical datagrams are
   duplicated over a second path and a new search starts. Longer silence starts a new handshake.

Each module imports only modules that are listed below it.

link_status.py         the network statistics that `Member.status()` reports
responder.py           answers incoming handshakes, including those of joiners
peer.py                `Peer`: combines the components below, sends messages and dispatches incoming frames
initiator.py           starts handshakes and retries them
paths.py               chooses the address to send to, and probes for better ones; path.py describes one path
channels.py            chooses the channel to send on, and expires old ones; traffic.py counts their datagrams
context.py             the state that all peers share; timings.py has the timeouts
relay.py               forwards datagrams between members that cannot reach each other
unreliable_rate.py     rate limits for the application's unreliable messages
rate_limited_log.py    rate-limited logging of unreadable messages
"""
