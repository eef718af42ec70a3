"""The board's hints, its markers for lost territories and new dice, and its offer to give up."""

from dataclasses import replace
from typing import Any

import pytest

from demo_game.client.attack_queue import AttackQueue, NewDice
from demo_game.rules import prospects
from demo_game.rules.rules import Battle
from demo_game.table.commands import EndTurn
from demo_game.table.machine import Applied
from demo_game.table.table import Standing, Table
from demo_game.window.screens import advice
from demo_game.window.screens.advice import HAS_ATTACKED, HAS_ENDED
from demo_game.window.screens.recent_changes import OTHERS_DICE_S, OWN_DICE_S, RecentChanges
from tests.unit.demo_game.support.scenes import table_of, with_turn_of


@pytest.fixture
def mine() -> Table:
    return with_turn_of(table_of(6, 61), 0)


def words(table: Table, learned: int = HAS_ENDED, *, has_chosen: bool = False, place: int = 0) -> str:
    given = advice.advice(table, place, learned, has_chosen=has_chosen)
    return given.text if given is not None else ""


def test_three_hints_are_shown_in_order_and_only_once(mine: Table) -> None:
    assert words(mine, 0) == advice.CHOOSE
    assert words(mine, 0, has_chosen=True) == advice.ATTACK
    assert words(mine, HAS_ATTACKED) == advice.END
    assert words(mine, HAS_ENDED) == ""
    assert words(with_turn_of(mine, 1), 0) == words(mine, 0, place=-1) == ""


def test_player_replaced_by_a_bot_is_shown_how_to_take_over(mine: Table) -> None:
    slept = replace(mine, seats=(replace(mine.seats[0], missed=2), *mine.seats[1:]))
    assert words(slept) == words(with_turn_of(slept, 3)) == advice.BOT_PLAYS
    gone = replace(slept, seats=(replace(slept.seats[0], standing=Standing.SURRENDERED), *slept.seats[1:]))
    assert words(gone) == ""


def test_giving_up_is_offered_only_late_in_the_game_with_few_territories(mine: Table) -> None:
    assert mine.position is not None
    few = bytes([0] * 4 + [1 + t % 5 for t in range(36)])
    for owners, round_, offered in ((few, 3, True), (few, 2, False), (bytes([0]) + few[:-1], 3, False)):
        position = replace(mine.position, owners=owners, round=round_)
        assert prospects.is_hopeless(position, 0) == offered
        assert words(replace(mine, position=position)) == (advice.FEW_WIN if offered else "")


def attacked(table: Table, seat: int, foe: int, target: int, *, captured: bool = True) -> Table:
    return replace(table, battle=Battle(seat, foe, 0, target, b"\6", b"\1", captured))


def test_lost_territories_stay_marked_until_the_player_attacks(mine: Table) -> None:
    changes = RecentChanges()
    attacks = [
        attacked(mine, 2, 0, 7),
        attacked(mine, 3, 0, 8, captured=False),
        attacked(mine, 3, 2, 7),
        attacked(mine, 4, 0, 9),
    ]
    changes.update(attacks, [], 0, 10.0)
    assert changes.taken == {7: 2, 9: 4}
    changes.update([attacked(mine, 0, 4, 9)], [], 0, 11.0)
    assert changes.taken == {}


def test_new_dice_are_marked_and_the_players_own_stay_marked_longer(room: Any) -> None:
    room.deal(2, map=0, turn=0)
    queue, before = AttackQueue(lambda: None), room.table
    room.do(EndTurn(before.turn, 0), room.on_turn())
    queue.applied(Applied(b"", None, b"", before, room.table))  # type: ignore[arg-type]
    [end] = queue.pop_new_dice()
    assert end.seat == 0 and sum(count for _, count in end.dice) == sum(room.table.position.dice) - sum(
        before.position.dice
    )
    for place, seconds in ((0, OWN_DICE_S), (1, OTHERS_DICE_S)):
        changes = RecentChanges()
        changes.update([], [end], place, 100.0)
        assert changes.new_dice(100.0 + seconds - 0.1) == dict(end.dice)
        assert changes.next_expiry_s(100.0) == pytest.approx(seconds)
        assert changes.new_dice(100.0 + seconds) == {} and changes.next_expiry_s(100.0 + seconds) is None


def test_ending_the_players_turn_clears_the_lost_territory_markers() -> None:
    changes = RecentChanges()
    changes.taken = {3: 1}
    changes.update([], [NewDice(1, ((5, 1),))], 0, 1.0)
    assert changes.taken == {3: 1}
    changes.update([], [NewDice(0, ((5, 1),))], 0, 1.0)
    assert changes.taken == {}
