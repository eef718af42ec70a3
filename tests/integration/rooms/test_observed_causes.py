"""A warning or a failed join names only a cause that was observed."""

import random

import pytest
import trio

from failover import Unreachable
from failover.rooms import Game, tick
from failover.rooms.player.crash_warning import BEHIND, SAFE_AGAIN, WARN_AFTER_S
from failover.ui import OverlayModel
from tests.integration.rooms.support.links import Router
from tests.unit.rooms.support.games import Diary

PAIR = ("Ada", "Ben")


class Atlas(Game[bytes]):
    id = "org.example.atlas"
    join_in_progress = True

    def setup(self, ctx):
        return random.Random(1).randbytes(400_000)


class Noise(Game[dict]):
    id = "org.example.noise"
    join_in_progress = True

    def setup(self, ctx):
        return {"map": ctx.random.randbytes(100_000)}

    @tick(30)
    def update(self, state, ctx, dt):
        state["noise"] = ctx.random.randbytes(2000)


def warnings_of(laptops, models):
    for laptop in laptops:
        laptop.seen()
    return {text for model in models for text in model.take_notices() if "drops out" in text}


def limit_newcomers(party, mbit):
    known = {each.transport.address for each in party.laptops}
    carry = party.air.carry
    router = Router(party.nursery, lambda data, route: carry(data, *route), mbit)

    def route(data, source, target):
        if target in known:
            carry(data, source, target)
        else:
            router.put(data, (source, target))

    party.air.carry = route


async def test_a_newcomers_download_causes_no_warning(party):
    laptops = await party.match(Atlas, PAIR)
    models = [OverlayModel(each.room) for each in laptops]
    limit_newcomers(party, 0.2)
    began = trio.current_time()
    await party.open(Atlas, "Cyn", laptops[0].room.ticket)
    assert trio.current_time() - began > 2 * WARN_AFTER_S
    await trio.sleep(4 * WARN_AFTER_S)
    assert warnings_of(laptops, models) == set()


async def test_a_player_who_is_behind_is_named(party):
    laptops = await party.match(Noise, PAIR)
    models = [OverlayModel(each.room) for each in laptops]
    limit_newcomers(party, 0.2)
    await party.open(Noise, "Cyn", laptops[0].room.ticket)
    await trio.sleep(2 * WARN_AFTER_S)
    assert warnings_of(laptops, models) - {SAFE_AGAIN} == {BEHIND.format("Cyn")}


@pytest.mark.parametrize(("invitation", "missing"), [("code", 1), ("ticket", 0), ("ticket", 1)])
@pytest.mark.parametrize("waited_s", [0, 60])
async def test_a_newcomer_learns_at_once_that_the_game_is_paused(party, invitation, missing, waited_s):
    laptops = await party.lobby(Diary, PAIR)
    present = laptops[1 - missing]
    typed = getattr(present.room, invitation)
    await laptops[missing].crash()
    await present.until(lambda room: room.is_paused)
    await trio.sleep(waited_s)
    with trio.fail_after(5), pytest.raises(Unreachable) as raised:
        await party.open(Diary, "Cyn", typed)
    assert raised.value.player_text == "The game is paused. Try again when more of its players are online."
    await trio.sleep(1)
    await present.room.continue_alone()
    await trio.sleep(10)
    assert "Cyn" not in [each.name for each in present.room._link.member.members]


@pytest.mark.parametrize("invitation", ["code", "ticket"])
async def test_a_game_that_has_reopened_paused_cannot_answer_so_the_error_allows_for_that(party, invitation):
    ada, ben = await party.match(Diary, PAIR)
    typed = getattr(ada.room, invitation)
    await ben.crash()
    await ada.crash()
    ada = await party.open(Diary, "Ada", typed, at=ada.transport.address)
    await ada.until(lambda room: room.is_paused)
    with pytest.raises(Unreachable) as raised:
        await party.open(Diary, "Cyn", typed)
    assert "paused" in raised.value.player_text


@pytest.mark.parametrize("invitation", ["code", "ticket"])
async def test_a_game_that_does_not_answer_may_be_behind_a_firewall(party, invitation):
    ada = await party.open(Diary, "Ada")
    typed = getattr(ada.room, invitation)
    await ada.crash()
    with pytest.raises(Unreachable) as raised:
        await party.open(Diary, "Ben", typed)
    text = raised.value.player_text
    assert text.index("firewall") < text.index("home")


async def test_a_newcomer_outwaits_a_host_migration(party):
    ada, ben, _ = await party.lobby()
    await ada.crash()
    await party.open(Diary, "Dee", ben.room.ticket)
