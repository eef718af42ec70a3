"""A room shows which computer hosts next, and its host can hand over to a named player."""

import pytest
import trio

from failover.rooms import HostMigrated, InvalidMove, MoveRejected
from tests.support.tiers import long
from tests.unit.rooms.support.games import Diary


class Large(Diary):
    max_players = 6


@pytest.mark.parametrize("count", [*long(2), 4, *long(6)])
async def test_the_role_can_go_to_every_player_including_one_without_a_vote(party, count):
    names = ("Ada", "Ben", "Cyn", "Dev", "Eve", "Fay")[:count]
    laptops = await party.match(Large, names)
    host = laptops[0]
    for laptop in reversed(laptops):
        name = laptop.room.player.name
        await host.room.hand_over(f" {name.upper()} ")
        assert laptop.room.is_host
        assert host.room.host_name == name
        host = laptop
    await trio.sleep(1)
    assert [each.name for each in host.seen(HostMigrated)] == list(reversed(names))
    assert host.room.failures_survived == (count - 1) // 2


async def test_players_who_share_a_name_are_told_apart(party, tmp_path, monkeypatch):
    first = await party.open(Diary, "Ada")
    for folder in ("second", "third"):
        monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path / folder))
        await party.open(Diary, "Ada", first.room.code)
    _, second, third = party.laptops
    await trio.sleep(2)
    await first.room.hand_over(first.room.computers[2])
    assert third.room.is_host
    third.room.poll()
    await third.room.hand_over(third.room.players[1])
    assert second.room.is_host
    await second.room.hand_over("Ada")
    assert first.room.is_host


async def test_an_impossible_handover_is_explained(party):
    ada, ben, cyn = await party.lobby(Large)
    await ada.room.add_bot("Rob")
    await ada.room.start()
    cyn.turn_wifi_off()
    await trio.sleep(5)
    attempts = [
        (ada, "Cyn", "Cyn is disconnected, and cannot host."),
        (ada, "Rob", "Rob is a bot, and cannot host."),
        (ada, "Zoe", "There is no player named 'Zoe'."),
        (ada, None, "There is no player named None."),
        (ben, "Ben", "Only the host can choose another host."),
    ]
    for laptop, target, reason in attempts:
        with pytest.raises(InvalidMove):
            await laptop.room.hand_over(target)
        assert laptop.seen(MoveRejected)[-1] == MoveRejected("hand_over", reason)
    await ada.room.hand_over("Ada")
    assert not ben.seen(HostMigrated)
    assert [(each.name, each.ping_ms is None) for each in ada.room.computers] == [
        ("Ada", False),
        ("Ben", False),
        ("Cyn", True),
    ]


async def test_the_host_stays_if_the_named_player_has_just_failed(party):
    ada, ben, cyn = await party.match()
    cyn.turn_wifi_off()
    with pytest.raises(InvalidMove, match="Cyn's computer did not take over"):
        await ada.room.hand_over("Cyn")
    assert ada.room.is_host
    assert not ben.seen(HostMigrated)


async def test_the_second_of_two_handovers_learns_who_took_over(party):
    ada, *_ = await party.match(Large, ("Ada", "Ben", "Cyn", "Dev"))
    ada.room.hand_over("Ben")
    ada.room.hand_over("Dev")
    await trio.sleep(2)
    (rejection,) = ada.seen(MoveRejected)
    assert rejection.reason.startswith(f"{ada.room.host_name} became the host before ")


async def test_a_computer_that_the_game_is_waiting_for_is_listed_as_disconnected(party):
    ada, ben = await party.match(names=("Ada", "Ben"))
    ben.turn_wifi_off()
    await trio.sleep(10)
    assert [(each.is_connected, each.ping_ms) for each in ada.room.computers] == [(True, 0), (False, None)]
    assert [each.is_connected for each in ben.room.computers] == [False, True]


async def test_a_room_announces_the_next_host_and_a_handover_for_fitness(party):
    ada = await party.open(Diary, "Ada", fitness=lambda: 20)
    assert ada.room.next_host_name == ""
    await party.open(Diary, "Ben", ada.room.code, fitness=lambda: 240)
    await ada.until(lambda room: room.next_host_name == "Ben")
    await ada.until(lambda room: room.host_name == "Ben")
    (event,) = ada.seen(HostMigrated)
    assert event == HostMigrated("Ben")
    assert str(event) == "Ben is now the host, because that computer is better suited."
    assert [each.fitness for each in ada.room.computers] == [20, 240]
    assert ada.room.next_host_name == "Ada"
    await ada.close()
    assert ada.room.next_host_name == ""
