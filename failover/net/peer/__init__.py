"""The connection to one other member: handshakes, path selection, NAT traversal and relaying.

A connection has two independent parts. A *channel* holds the keys from one handshake (see `crypto.handshake`). A
*path* is a route to the peer, either to one of its addresses or through another member that acts as a relay. Each
DATA datagram carries the number of its channel, called the *receiver index*. The source address plays no part in
finding the channel, so a channel survives a change of path.

No STUN or TURN servers are needed, because the members provide those services to each other. Members behind NATs
connect as follows:

1. Address discovery. A member's handshakes and PINGs are answered with RESPONSEs and PONGs. Each answer reports
   the source address that the peer saw, so the member learns its own public address. A member's public and local
   addresses are its *candidates*. It advertises them in handshake initiations and in ADDRESSES frames.
2. First contact. The initiator sends its handshake to the peer's candidates. Retries also go through up to two
   relays, and a peer behind a NAT is tried through them first. Any member that the initiator reaches directly can
   be a relay. Relayed traffic stays encrypted end to end.
3. Hole punching. While a relay is in use, both sides send several rounds of PINGs to each other's candidates. An
   outgoing PING opens a mapping in the sender's NAT, which lets the other side's next PING in. If no PING gets
   through, the relay stays in use, and hole punching is retried about once a minute.
4. Path validation. A path is validated when a PING to an address is answered from that same address. Until then, a
   member sends at most three times as much data to the address as it has received from there. This is QUIC's
   anti-amplification limit.
5. Path selection. The path in use is the *active* path. A validated direct path always replaces a relayed one. The
   active path is also replaced if it has stopped delivering datagrams, if it has not been validated, or if another
   path has less than half its round-trip time.
6. Maintenance. Keepalive PINGs hold the NAT mappings open. When a reply is overdue, *critical* datagrams, such as
   Raft messages, are also sent over a second path, and all candidates are probed again. If the peer still does not
   reply, a new handshake starts.

Each module imports only modules that are listed below it.

link_status.py         the network statistics that `Member.status()` reports
responder.py           answers incoming handshakes, including those of joiners
peer.py                `Peer`: combines the components below, sends messages and dispatches incoming frames
initiator.py           starts handshakes and retries them
paths.py               chooses the address to send to, and probes for better ones; path.py describes one path
hole_punching.py       schedules the PINGs that open a direct path through two NATs
channels.py            chooses the channel to send on, and expires old ones; traffic.py counts their datagrams
context.py             the state that all peers share; timings.py has the timeouts
relay.py               forwards datagrams between members that cannot reach each other
unreliable_rate.py     rate limits for the application's unreliable messages
rate_limited_log.py    rate-limited logging of unreadable messages
"""
