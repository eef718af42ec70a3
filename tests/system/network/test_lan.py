"""Verifies the lab's LAN with plain sockets: a one-way partition blocks only one direction."""

import pytest

from tests.system.network.support.namespaces import udp_socket

PORT = 7777


@pytest.fixture
def sockets(lan):
    """Provide one socket in each member's namespace."""
    opened = [udp_socket(namespace, port=PORT) for namespace in lan.namespaces]
    yield opened
    for each in opened:
        each.close()


def reaches(lan, sockets, sender: int, receiver: int) -> bool:
    sockets[sender].sendto(b"hello", (lan.addresses[receiver], PORT))
    try:
        return sockets[receiver].recv(64) == b"hello"
    except TimeoutError:
        return False


def test_a_one_way_partition_blocks_only_incoming_packets_from_the_listed_members(lan, sockets):
    lan.drop_incoming(0, {1})
    assert not reaches(lan, sockets, 1, 0)
    assert reaches(lan, sockets, 0, 1)
    assert reaches(lan, sockets, 2, 0)
    lan.drop_incoming(0, {2})
    assert reaches(lan, sockets, 1, 0)
    assert not reaches(lan, sockets, 2, 0)
    lan.drop_incoming(0, ())
    assert reaches(lan, sockets, 2, 0)
