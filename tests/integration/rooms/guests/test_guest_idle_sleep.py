"""A room keeps its computers awake for as long as a phone is connected, or has only been locked."""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest
import trio

from failover.rooms import Game
from failover.rooms.guests import server
from failover.rooms.host.guest_presence import ABSENT_S
from tests.support.tiers import long

AWAY_S = 15


@pytest.fixture
def locks(monkeypatch) -> list[None]:
    """A list with one item for each member that is preventing sleep."""
    held: list[None] = []

    @contextmanager
    def keeping_awake() -> Iterator[None]:
        held.append(None)
        try:
            yield
        finally:
            held.pop()

    monkeypatch.setattr(server, "keeping_awake", keeping_awake)
    return held


@pytest.mark.parametrize("is_paused", [False, *long(True)])
async def test_every_computer_stays_awake_until_the_last_phone_is_gone(wifi, locks, monkeypatch, is_paused):
    monkeypatch.setattr(server, "_is_simulated", lambda surroundings: False)
    monkeypatch.setattr(Game, "guest_away_s", AWAY_S)
    first, *others = await wifi.screens(3)
    assert not locks
    ann = await wifi.guest(first, "Ann")
    bob = await wifi.guest(first, "Bob")
    if is_paused:
        for other in others:
            await other.crash()
        await first.until(lambda room: room.is_paused)
    ann.is_locked = True
    for is_locked in (False, True, False):
        bob.is_locked = is_locked
        await trio.sleep(2 * ABSENT_S)
        running = 1 if is_paused else 3
        assert len(locks) == running
        await trio.sleep(AWAY_S)
        assert len(locks) == (0 if is_locked else running)


async def test_a_room_in_virtual_time_leaves_the_computer_alone(wifi, locks):
    await wifi.guest(await wifi.screen("TV"), "Ann")
    await trio.sleep(ABSENT_S)
    assert not locks
