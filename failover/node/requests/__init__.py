"""Implements requests, linearizable reads and unreliable messages.

`client.py` sends a request to the host as an `Ask` message. On the host, `host_session.py` passes the request to
the server function as a `Request`. If the server function proposes the request, it is appended to the log as an
`AppCommand`.

The host sends the reply in an `Answer` message. The sender also computes the reply itself when it applies the log
entry, and uses whichever reply it gets first.
"""
