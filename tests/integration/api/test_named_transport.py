"""Tests `NamedTransport`, for a game whose own network delivers bytes by name instead of by IP address."""

import pytest
import trio

import failover
from tests.support.waiting import until
from tests.support.world import Ledger, idle_computer, virtual_wall_clock


class Relay:
    """A fake relay that delivers datagrams between named transports."""

    def __init__(self) -> None:
        self.ends: dict[bytes, failover.NamedTransport] = {}
        self.carried: list[bytes] = []

    def enter(self, name: bytes) -> failover.NamedTransport:
        def send(to: bytes, data: bytes) -> None:
            assert len(data) <= 1200
            self.carried.append(data)
            if to in self.ends and name in self.ends:
                self.ends[to].arrived(name, data)

        end = self.ends[name] = failover.NamedTransport(name, send, close=lambda: self.ends.pop(name, None))
        return end


def options(transport, **others):
    surroundings = failover.Surroundings(
        clock=trio.current_time, unix_time=virtual_wall_clock, sample_system=idle_computer
    )
    return {"transport": transport, "surroundings": surroundings, **others}


async def test_a_cluster_on_named_transports_survives_the_loss_of_its_host():
    relay = Relay()
    async with (
        failover.open_member(Ledger(), create=True, **options(relay.enter(b"anna"))) as one,
        failover.open_member(Ledger(), ticket=await one.invite(), **options(relay.enter(bytes(range(16))))) as two,
        failover.open_member(Ledger(), ticket=await two.invite(), **options(relay.enter(b"c"))) as three,
    ):
        await until(lambda: one.status().failures_survived == 1)
        assert await two.request(b"move") == b"0"
        assert await three.request(b"another") == b"1"
        three.send_unreliable(b"here", to=one.id)
        await trio.sleep(1)
        three.send_unreliable(b"here", to=one.id)
        await trio.sleep(1)
        assert [item.body for item in one.poll_unreliable()][-1:] == [b"here"]
        del relay.ends[b"anna"]  # the relay disconnects the host
        await until(lambda: two.is_host or three.is_host)
        assert await two.request(b"after") == b"2"
        await two.read_barrier()
        await three.read_barrier()
        assert three.state == two.state == (b"move", b"another", b"after")
        assert two.status().dropped.get("socket: no such name", 0) == 0
    assert relay.ends == {}


async def test_a_member_that_resumes_under_a_new_transport_name_reconnects():
    """The member announces its new name to the others, as it would a new port."""
    relay, storage = Relay(), failover.MemoryStorage()
    async with failover.open_member(Ledger(), create=True, **options(relay.enter(b"anna"))) as one:
        ticket = await one.invite()
        async with failover.open_member(Ledger(), ticket=ticket, **options(relay.enter(b"ben"), storage=storage)):
            await until(lambda: len(one.status().members) == 2)
        async with failover.open_member(Ledger(), **options(relay.enter(b"benjamin"), storage=storage)) as two:
            assert await two.request(b"back") == b"0"


async def test_the_unreachable_error_includes_the_transport_name():
    relay = Relay()
    async with failover.open_member(Ledger(), create=True, **options(relay.enter(b"anna"))) as one:
        ticket = await one.invite()
    with pytest.raises(failover.Unreachable, match="b'anna'"):
        async with failover.open_member(Ledger(), ticket=ticket, **options(relay.enter(b"ben"))):
            pass
