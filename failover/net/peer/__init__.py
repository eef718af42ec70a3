"""The connection to one other member. Each module imports only modules that are listed below it.

link_status.py         the network statistics that `Member.status()` reports
responder.py           answers incoming handshakes, including those of guests
peer.py                `Peer`: combines the components below, sends messages and dispatches incoming frames
initiator.py           starts handshakes and retries them
paths.py               chooses the address to send to, and probes for better ones; path.py describes one path
channels.py            chooses the channel to send on, and expires old ones; traffic.py counts their datagrams
context.py             the state that all peers share; timings.py has the timeouts
relay.py               forwards datagrams between members that cannot reach each other
unreliable_rate.py     rate limits for the application's unreliable messages
complaint_log.py       rate-limited logging of unreadable messages
"""
