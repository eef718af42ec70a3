"""The check of a caller's user, against the system's own table of sockets."""

import socket

import psutil
import pytest

from failover.hosting.carrier.callers import is_same_user


def test_an_own_connection_is_accepted_without_listing_every_socket(monkeypatch):
    monkeypatch.setattr(psutil, "net_connections", lambda kind: pytest.fail("listed every socket"))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        called = listener.getsockname()
        with socket.create_connection(called) as client:
            assert is_same_user(client.getsockname(), called, socket.IPPROTO_TCP)
