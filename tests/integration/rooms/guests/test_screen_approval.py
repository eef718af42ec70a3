"""Anyone can read a listed room's code, so a screen that joins with it is not an owner until it is approved."""

import pytest
import trio

from failover.rooms import InvalidMove, MoveRejected, SeatRequested, saved_rooms
from failover.rooms.host import seating
from tests.unit.rooms.support.games import OpenDiary


class Show(OpenDiary):
    guests = True
    min_players = 1


async def listed_room(wifi, *names, plays=False):
    """Return the creator's screen, and the computers that have joined it."""
    home = await wifi.party.open(Show, "Home", listed=True, plays=False)
    others = [await wifi.party.open(Show, name, home.room.code, plays=plays) for name in names]
    await trio.sleep(3)
    return home, *others


def owners(laptop):
    laptop.seen()
    return {each.name for each in laptop.room._frame.room.people if each.is_owner}


async def test_a_screen_becomes_an_owner_only_if_it_is_approved(wifi):
    home, friend, stranger = await listed_room(wifi, "Friend", "Stranger")
    assert owners(home) == {"Home"}
    with pytest.raises(InvalidMove, match="owner"):
        await stranger.room.add_bot()
    first, second = home.seen(SeatRequested)
    assert str(first).startswith("The screen Friend asks to be an owner")
    assert f"request {first.number}" in friend.seen(MoveRejected)[0].reason
    with pytest.raises(InvalidMove, match="owner"):
        await stranger.room.approve(second)
    await home.room.approve(first)
    await home.room.decline(second)
    assert (owners(home), home.room.seat_requests) == ({"Home", "Friend"}, ())


async def test_a_player_does_not_become_an_owner_by_turning_into_a_screen(wifi):
    home, _, eve = await listed_room(wifi, "Ben", "Eve", plays=True)
    home.seen()
    assert home.room.seat_requests == ()
    await eve.room.watch()
    await home.until(lambda room: room.seat_requests)
    assert owners(home) == {"Home", "Ben"}


async def test_a_screen_stands_in_only_while_no_other_computer_is_an_owner(wifi):
    home, first, _ = await listed_room(wifi, "First", "Second")
    requests = home.seen(SeatRequested)
    await home.crash()
    await first.until(lambda room: room.is_owner)
    assert "Second" not in owners(first)
    for request in requests:
        with pytest.raises(InvalidMove, match="not been approved itself"):
            await first.room.approve(request)
    home = await wifi.party.open(Show, "Home", first.room.code, plays=False)
    await home.until(lambda room: room.is_owner)
    assert owners(home) == {"Home"}


async def test_the_screens_of_a_room_from_an_earlier_release_stay_owners(wifi, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(seating, "needs_approval", lambda *_: False)
        home, other = await listed_room(wifi, "Other")
    await home.room.add_bot()
    await home.room.start()
    await other.crash()
    [saved] = [each for each in saved_rooms(Show) if each.name == "Other"]
    other = await wifi.party.open(Show, "Other", saved, plays=False)
    await trio.sleep(3)
    assert owners(other) == {"Home", "Other"}
