"""A member's HTTP API.

The `routes` module lists the endpoints, the `auth` module controls access, and the `connection` module handles the
I/O.
"""
