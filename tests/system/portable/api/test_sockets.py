"""Tests each feature that involves sockets or files once, with real sockets and a real disk."""

import socket

import pytest
import trio

import failover
from failover.net.diagnostics import pcap
from tests.support.instrumentation import RELAXED
from tests.support.waiting import until
from tests.support.world import Ledger


async def test_members_on_loopback_with_sqlite_commit_hand_over_and_resume(tmp_path):
    async with (
        failover.open_member(
            Ledger(), create=True, storage=tmp_path / "one.db", bind="127.0.0.1", settings=RELAXED
        ) as first,
        trio.open_nursery() as nursery,
    ):
        await until(lambda: first.is_host)
        ticket = await first.invite()
        port = first.address.port
        gone = trio.Event()

        async def play(closing: trio.Event, **options) -> None:
            async with failover.open_member(Ledger(), bind="127.0.0.1", settings=RELAXED, **options) as second:
                await until(lambda: sum(m.kind == "voter" for m in first.status().members) == 2)
                await second.request(b"move")
                await second.hand_over()
                await until(lambda: second.is_host)
                assert await first.request(b"another") == b"1"
                closing.set()
            gone.set()

        closing = trio.Event()
        nursery.start_soon(lambda: play(closing, ticket=ticket, storage=tmp_path / "two.db"))
        await gone.wait()
        await until(lambda: first.state == (b"move", b"another"))
    async with (
        failover.open_member(Ledger(), storage=tmp_path / "one.db", bind="127.0.0.1") as first,
        failover.open_member(Ledger(), storage=tmp_path / "two.db", bind="127.0.0.1") as second,
    ):
        assert first.address.port == port, "a restarted member must reuse its port"
        assert await second.request(b"again") == b"2"
        await first.read_barrier()
        assert first.state == (b"move", b"another", b"again")


async def test_a_restarted_member_picks_a_new_port_if_its_old_one_is_in_use(tmp_path):
    storage = tmp_path / "one.db"
    async with failover.open_member(Ledger(), create=True, storage=storage, bind="127.0.0.1") as member:
        port = member.address.port
    taken = failover.UdpTransport("127.0.0.1", port)
    try:
        async with failover.open_member(Ledger(), storage=storage, bind="127.0.0.1") as member:
            assert member.address.port != port
            await until(lambda: member.is_host)
    finally:
        taken.close()


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="needs IPv6")
@pytest.mark.parametrize(("founder", "joiner"), [("::1", "::1"), ("::", "127.0.0.1"), ("127.0.0.1", "::")])
async def test_members_connect_over_ipv6_and_ipv4(founder, joiner):
    async with failover.open_member(Ledger(), create=True, bind=founder) as first:
        await until(lambda: first.is_host)
        ticket = await first.invite()
        async with failover.open_member(Ledger(), ticket=ticket, bind=joiner) as second:
            assert await second.request(b"hello") == b"0"
            (link,) = [member.link for member in second.status().members if member.link is not None]
            assert link.path in ("lan", "direct")


@pytest.mark.trio
async def test_a_member_measures_fitness_on_the_real_system():
    class Nothing:
        def apply(self, command, context):
            return b""

        def view(self):
            return None

        def snapshot(self):
            return iter(())

        def restore(self, chunks):
            list(chunks)

        def digest(self):
            return b""

    async with failover.open_member(Nothing(), create=True, bind="127.0.0.1") as member:
        await until(lambda: member.status().members and member.status().members[0].hint > 0)


def datagrams(path):
    with open(path, "rb") as file:
        return list(pcap.read_untrusted(file))


async def test_environment_variables_enable_the_capture_and_the_key_log(tmp_path, monkeypatch):
    monkeypatch.setenv("FAILOVER_CAPTURE", str(tmp_path / "c.pcap"))
    monkeypatch.setenv("FAILOVER_KEY_LOG", str(tmp_path / "k.txt"))
    async with failover.open_member(Ledger(), create=True, transport=failover.UdpTransport("127.0.0.1")):
        pass
    assert datagrams(tmp_path / "c.pcap") == []
    assert (tmp_path / "k.txt").exists()


async def test_status_counts_the_errors_of_a_real_socket(monkeypatch):
    transport = failover.UdpTransport("127.0.0.1")
    async with failover.open_member(Ledger(), create=True, transport=transport) as member:
        transport.send(b"x" * 100_000, transport.address)
        assert member.status().dropped == {"socket: send EMSGSIZE": 1}
