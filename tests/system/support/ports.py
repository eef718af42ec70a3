"""Finds free ports for programs that need to know their port in advance."""

import itertools
import os
import socket

FIRST, COUNT = 20_000, 12_000
"""Below the ephemeral range. A client that polls a port in that range can be given that very port, and then
connects to itself before the server has bound it."""

_offsets = itertools.count(os.getpid() * 100, 2)  # parallel test processes start in different places


def free_ports(count: int) -> list[int]:
    """Return ports that are free for UDP and TCP, as is the one after each, which a service uses for HTTP."""
    candidates = (FIRST + offset % COUNT for offset in _offsets)
    return list(itertools.islice((port for port in candidates if _is_free(port) and _is_free(port + 1)), count))


def _is_free(port: int) -> bool:
    try:
        for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
            with socket.socket(type=kind) as probe:
                probe.bind(("127.0.0.1", port))
    except OSError:
        return False
    return True
