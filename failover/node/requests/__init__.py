"""Implements requests, linearizable reads and unreliable messages.

A request leaves `client.py` as an `Ask` message. On the host, `host_session.py` presents it to the server function
as a `Request` and appends it to the log as an `AppCommand`. The reply returns in an `Answer` message, unless the
sender applies the log entry first and so computes the reply itself.
"""
