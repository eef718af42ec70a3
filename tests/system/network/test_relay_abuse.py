"""A wrong code, a flood and spoofed sources gain nothing against a real relay that carries a running game."""

import os
import random
import socket
import struct
import time
from contextlib import ExitStack, suppress

import pytest

from failover.net.relay import protocol
from tests.support.instrumentation import RELAXED
from tests.system.network.support.homes import Router
from tests.system.network.support.namespaces import call_inside
from tests.system.network.support.relayed_cluster import CodeCluster, RelayProcess, read_metrics
from tests.system.processes.support.cluster_checks import check_exactly_once, under_load, wait_for_commits
from tests.system.support.children import ChildFailed

ROUNDS, DATAGRAMS_PER_ROUND = 100, 100
VICTIM_PORT = 5000


def spoofed(source: tuple[str, int], target: tuple[str, int], payload: bytes) -> bytes:
    """Build an IPv4 UDP packet. The kernel fills in the IP checksum, and the UDP checksum is optional."""
    head = struct.pack(">BBHHHBBH", 0x45, 0, 28 + len(payload), 0, 0, 64, socket.IPPROTO_UDP, 0)
    ends = socket.inet_aton(source[0]) + socket.inet_aton(target[0])
    return head + ends + struct.pack(">HHHH", source[1], target[1], 8 + len(payload), 0) + payload


def junk() -> bytes:
    """Return a datagram that passes the relay's size checks, or random bytes."""
    kind, size = random.choice([(protocol.HELLO, 92), (protocol.REGISTER, 96), (protocol.SEALED, 41), (0, 500)])
    return bytes([kind, 1, 0, 0]) + os.urandom(size)


def received_bytes(receiver: socket.socket) -> int:
    total = 0
    with suppress(BlockingIOError):
        while True:
            total += len(receiver.recv(2048))
    return total


def test_attacks_on_the_relay_admit_no_one_amplify_nothing_and_leave_the_game_running(open_homes, tmp_path):
    homes = open_homes(*[Router.RANDOM] * 3, *[Router.NONE] * 3)
    *places, server, attacker, victim = homes.members
    with ExitStack() as stack:
        relay = stack.enter_context(RelayProcess(server.prefix, "--metrics", "127.0.0.1:7791"))
        cluster = stack.enter_context(CodeCluster(places, server.address, tmp_path, settings=RELAXED.to_toml()))
        host, target = cluster.host, (server.address, relay.port)
        term = host.ask("status")["term"]
        players = [member.ask("status")["public_address"].split(":") for member in cluster.members]
        sources = [(victim.address, VICTIM_PORT), *((ip, int(port)) for ip, port in players)]
        raw = call_inside(
            attacker.namespace, lambda: socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_RAW)
        )
        stack.enter_context(raw)
        listener = stack.enter_context(homes.udp_socket(victim, VICTIM_PORT, timeout_s=0))
        sent_as_victim = reflected = 0
        with under_load(*cluster.members):
            for _ in range(ROUNDS):
                for _ in range(DATAGRAMS_PER_ROUND):
                    source, payload = random.choice(sources), junk()
                    raw.sendto(spoofed(source, target, payload), (server.address, 0))
                    sent_as_victim += len(payload) if source == sources[0] and payload[0] else 0
                time.sleep(0.01)  # bounds the flood at 10,000 datagrams per second
                reflected += received_bytes(listener)
            wait_for_commits(host, 20)
        assert 0 < reflected < sent_as_victim
        metrics = call_inside(server.namespace, lambda: read_metrics("127.0.0.1:7791"))
        assert metrics["failover_relay_members"] == 3
        for reason in ("malformed", "wrong cookie", "unknown session"):
            assert metrics[f'failover_relay_dropped_total{{reason="{reason}"}}'] > 100

        cluster.code = cluster.code[:5] + "0000-0000"
        with pytest.raises(ChildFailed, match="this code is wrong"):
            cluster.join_at(attacker)
        cluster.members.pop().__exit__(None, None, None)
        status = host.ask("status")
        assert (len(status["members"]), status["term"]) == (3, term)
        assert check_exactly_once(cluster, tmp_path) > 20
