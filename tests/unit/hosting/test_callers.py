"""The check of a caller's user on Windows, against a made-up table of sockets."""

import os
import socket
import struct
from types import SimpleNamespace

import psutil
import pytest

from failover.hosting.carrier import callers

CALLER = "127.0.0.1", 50_000
CALLED = "127.0.0.1", 40_000
OWN_PID = os.getpid()
BROWSER_PID = OWN_PID + 1
STRANGER_PID = OWN_PID + 2
PROTECTED_PID = OWN_PID + 3


def row(local, remote, pid):
    """Return a MIB_TCPROW_OWNER_PID. The upper halves of its ports may be uninitialized."""
    ends = [socket.inet_aton(ip) + port.to_bytes(2) + b"??" for ip, port in (local, remote)]
    return struct.pack("=I8s8sI", 5, *ends, pid)


class Process:
    def __init__(self, pid=OWN_PID):
        self.pid = pid

    def username(self):
        if self.pid == PROTECTED_PID:
            raise psutil.AccessDenied(self.pid)
        return "Ben" if self.pid == STRANGER_PID else "Ada"


@pytest.fixture
def is_accepted(monkeypatch):
    def check(rows, list_sockets=lambda kind: pytest.fail("listed every socket"), protocol=socket.IPPROTO_TCP):
        fake_psutil = SimpleNamespace(Process=Process, Error=psutil.Error, net_connections=list_sockets)
        monkeypatch.setattr(callers, "psutil", fake_psutil)
        monkeypatch.setattr(callers, "sys", SimpleNamespace(platform="win32"))
        monkeypatch.setattr(callers, "_read_tcp_rows", lambda: b"".join(rows))
        return callers.is_same_user(CALLER, CALLED, protocol)

    return check


@pytest.mark.parametrize(
    ("pid", "expected"),
    [(OWN_PID, True), (BROWSER_PID, True), (0, True), (STRANGER_PID, False), (PROTECTED_PID, False)],
    ids=["own", "same user", "closed", "other user", "protected"],
)
def test_a_connection_is_judged_without_listing_every_socket(is_accepted, pid, expected):
    closed = [row(("127.0.0.1", port), CALLED, 0) for port in range(50_001, 50_100)]
    assert is_accepted([*closed, row(CALLED, CALLER, OWN_PID), row(CALLER, CALLED, pid)]) == expected


def test_an_own_socket_with_the_same_port_does_not_vouch_for_another_user(is_accepted):
    namesakes = [row(("127.0.0.2", CALLER[1]), CALLED, OWN_PID), row(CALLER, ("127.0.0.1", 80), OWN_PID)]
    assert not is_accepted([*namesakes, row(CALLER, CALLED, STRANGER_PID)])


@pytest.mark.parametrize("protocol", [socket.IPPROTO_TCP, socket.IPPROTO_UDP])
@pytest.mark.parametrize(("pid", "expected"), [(BROWSER_PID, True), (STRANGER_PID, False)], ids=["same", "other"])
def test_a_socket_that_is_not_in_the_table_is_found_by_psutil(is_accepted, protocol, pid, expected):
    listed = [SimpleNamespace(laddr=SimpleNamespace(ip="0.0.0.0", port=CALLER[1]), pid=pid)]
    assert is_accepted([], lambda kind: listed, protocol) == expected


def test_an_own_udp_socket_with_the_same_port_does_not_vouch_for_another_user(is_accepted):
    owners = {"127.0.0.2": OWN_PID, CALLER[0]: STRANGER_PID}
    listed = [SimpleNamespace(laddr=SimpleNamespace(ip=ip, port=CALLER[1]), pid=owners[ip]) for ip in owners]
    assert not is_accepted([], lambda kind: listed, socket.IPPROTO_UDP)


@pytest.mark.parametrize("error", [OSError, RuntimeError])
def test_a_system_that_cannot_list_its_sockets_refuses_no_client(is_accepted, error):
    def fail(kind):
        raise error("GetExtendedTcpTable failed")

    assert is_accepted([], fail)
