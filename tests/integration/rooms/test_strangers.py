"""Two players who resume one game, but whose copies do not both list the other."""

import pytest
import trio

from failover import Refused
from failover.node.recovery.forks import standings
from failover.node.recovery.pauses.continuation import Continuation
from failover.rooms import Paused
from tests.integration.rooms.test_continuing import ASK_CYN, Table, check_play_together, offer, resume
from tests.support.tiers import long
from tests.unit.rooms.support.games import Diary


async def play_in_turn(party, *, has_forked=False):
    """Let Ada play with Ben, and after he has gone, with Cyn. Return Ada and Cyn, who are still playing."""
    ada, ben = await party.match(Table, ("Ada", "Ben"))
    await ben.room.send(Diary.write, "Ben")
    if has_forked:
        ben.turn_wifi_off()
        await ada.until(lambda room: room.is_paused)
        await ada.room.continue_alone()
    await ben.close()
    await trio.sleep(3)
    cyn = await party.open(Table, "Cyn", ada.room.code)
    await cyn.room.send(Diary.write, "Cyn")
    await trio.sleep(3)
    return ada, cyn


async def meet_without_ada(party, order=("Ben", "Cyn"), **options):
    ada, cyn = await play_in_turn(party, **options)
    await cyn.close()
    await ada.close()
    laptops = [(await resume(party, name))[0] for name in order]
    await trio.sleep(5)
    return sorted(laptops, key=lambda each: each.room.player.name)


def peers_of(laptop):
    return laptop.room._link.member._parts.directory.members


@pytest.mark.parametrize("has_forked", [False, True])
@pytest.mark.parametrize("order", [("Ben", "Cyn"), ("Cyn", "Ben")])
async def test_the_older_copy_names_the_player_who_has_the_newer_one(party, order, has_forked):
    ben, cyn = await meet_without_ada(party, order, has_forked=has_forked)
    for _ in range(120):
        assert offer(ben) is None and ben.room.prompt.text.endswith(ASK_CYN)
        await trio.sleep(0.5)
    assert str(ben.seen(Paused)[-1]).endswith(ASK_CYN)
    assert str(cyn.seen(Paused)[-1]).endswith("Ben is also waiting for the game to continue.")
    assert cyn.room.player.id not in peers_of(ben)
    with pytest.raises(Refused, match=ASK_CYN):
        await ben.room.continue_alone()
    ben.seen()
    ben.events.clear()
    await offer(cyn).choose()
    await check_play_together([ben, cyn], ["Ben", "Cyn"])


async def test_the_choice_returns_when_that_player_stops_answering(party):
    ben, cyn = await meet_without_ada(party)
    assert offer(ben) is None
    await cyn.crash()
    await trio.sleep(5)
    assert offer(ben) is not None and "Cyn has" not in ben.room.prompt.text
    await offer(ben).choose()
    await check_play_together([ben], ["Ben"])


async def test_the_choice_returns_while_that_players_disk_is_full(party):
    ben, cyn = await meet_without_ada(party)
    cyn.disk.fill()
    try:
        offer(cyn).choose()  # the first write reveals it
        await trio.sleep(6)
        assert offer(cyn) is None and offer(ben) is not None
    finally:
        cyn.disk.repair()


async def test_a_peer_that_cannot_prove_the_key_takes_no_choice_away(party, monkeypatch):
    monkeypatch.setattr(standings, "membership_proof", lambda *_: bytes(standings.PROOF_SIZE))
    ben, cyn = await meet_without_ada(party)
    await trio.sleep(30)
    assert offer(ben) is not None and "Cyn" not in ben.room.prompt.text
    assert cyn.room.player.id not in peers_of(ben)


async def test_a_peer_that_cannot_continue_takes_no_choice_away(party, monkeypatch):
    monkeypatch.setattr(Continuation, "on_inquiry", lambda *_: None)  # like a witness
    ben, _ = await meet_without_ada(party)
    assert offer(ben) is not None


@pytest.mark.parametrize("kicked", ["Ben", *long("Cyn")])
async def test_a_kick_that_either_copy_has_stored_keeps_the_two_apart(party, kicked):
    ada, cyn = await play_in_turn(party)
    ada.seen()
    if kicked == "Ben":
        await ada.room.kick("Ben")
        await trio.sleep(3)
        await cyn.close()
    else:
        await cyn.close()
        [ben] = await resume(party, "Ben")
        await ada.room.kick("Cyn")
        await trio.sleep(3)
        await ben.close()
    await ada.close()
    pair = await resume(party, "Ben", "Cyn")
    await trio.sleep(30)
    for laptop in pair:
        assert offer(laptop) is not None and "newer copy" not in laptop.room.prompt.text


async def test_a_player_with_moves_of_his_own_keeps_the_choice(party):
    ada, ben, dev = await party.match(Table, ("Ada", "Ben", "Dev"))
    await dev.close()
    await trio.sleep(3)
    ben.turn_wifi_off()
    for laptop in (ada, ben):
        await laptop.until(lambda room: room.is_paused)
        await laptop.room.continue_alone()
        await laptop.room.send(Diary.write, "apart")
    await ben.crash()
    cyn = await party.open(Table, "Cyn", ada.room.code)
    await trio.sleep(3)
    await cyn.close()
    await ada.close()
    [dev] = await resume(party, "Dev")
    [ben] = await resume(party, "Ben")
    await dev.until(lambda room: not room.is_paused)
    await trio.sleep(5)
    await ben.close()
    await dev.close()
    ben, cyn = await resume(party, "Ben", "Cyn")
    await trio.sleep(20)
    assert ben.room._link.member._search.answers.has_answered(cyn.room.player.id)
    assert offer(ben) is not None
