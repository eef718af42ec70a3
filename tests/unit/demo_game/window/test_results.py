"""The results dialog's contents: rankings, reasons for the outcome and luck ratings."""

from dataclasses import replace

import pytest

from demo_game.replay.account import SeatStats, seat_stats
from demo_game.replay.replay import tables
from demo_game.table.ranking import ranked
from demo_game.table.table import Phase, Table
from demo_game.window.screens.reasons import best_moment, luck, reasons
from demo_game.window.screens.results import ordinal
from tests.unit.demo_game.support.replays import short_game
from tests.unit.demo_game.support.scenes import table_of


@pytest.fixture
def over() -> Table:
    table = table_of(4, 3_000, seed=5)
    assert table.phase is Phase.OVER
    return table


def test_players_eliminated_later_rank_higher(over: Table) -> None:
    assert over.position is not None and over.position.outcome is not None
    winner = over.position.outcome.winner
    first, second, third = (place for place in range(4) if place != winner)
    rows = [[10] * 4, [10] * 4, [10] * 4]
    rows[2][second] = 0
    rows[1][third] = rows[2][third] = 0
    table = replace(over, history=tuple(map(bytes, rows)))
    assert ranked(table) == [winner, first, second, third]


def test_seat_statistics_count_every_attack_and_turn() -> None:
    replay = short_game(4)
    seats = seat_stats(replay)
    last = [table for _, table, _ in tables(replay)][-1]
    assert last.position is not None
    assert sum(len(seat.reinforcements) for seat in seats) == last.position.turn
    assert sum(seat.attacks for seat in seats) > 40
    for place, seat in enumerate(seats):
        assert seat.won <= seat.attacks and 0 <= seat.expected_wins <= seat.attacks
        gained = seat.won - sum(sum(by_seat.values()) for by_seat in seat.lost.values())
        assert last.position.owners.count(place) == last.history[0][place] + gained


def account(brought: int = 5, attacks: int = 10, won: int = 6, hoped: float = 6.0) -> SeatStats:
    return SeatStats(reinforcements=[brought] * 5, attacks=attacks, won=won, expected_wins=hoped)


def told(table: Table, place: int, mine: SeatStats) -> str:
    return " ".join(reasons(table, place, [mine if other == place else account() for other in range(4)]))


def test_reasons_follow_from_the_statistics(over: Table) -> None:
    winner, second, *_ = ranked(over)
    assert "You got 2 dice per turn" in told(over, second, account(brought=2))
    assert "You got 12 dice per turn" in told(over, winner, account(brought=12))
    assert "Bad luck" in told(over, second, account(won=2))
    assert "Bad luck" not in told(over, second, account(won=5))
    assert "The dice were on your side" in told(over, winner, account(won=10))
    assert "average odds of 40%" in told(over, second, account(hoped=4.0, won=4))
    beaten = account()
    beaten.lost = {3: {winner: 7}}
    assert f"In round 3, {over.seats[winner].name} took 7 of your territories." in told(over, second, beaten)


def test_no_reason_is_given_when_the_statistics_match_the_winners(over: Table) -> None:
    assert told(over, ranked(over)[1], account()) == ""


def test_peak_is_reported_unless_it_was_in_the_first_round() -> None:
    assert best_moment(SeatStats(best=(14, 4))) == "You peaked at 14 territories in round 4."
    assert best_moment(SeatStats(best=(10, 1))) == ""


@pytest.mark.parametrize(
    ("pips", "words"), [(300, "Very bad"), (330, "Bad"), (350, "Average"), (375, "Good"), (400, "Very good")]
)
def test_luck_rating_follows_the_dice_total(over: Table, pips: int, words: str) -> None:
    assert luck(replace(over.seats[0], dice_thrown=100, pips=pips)) == words
    assert luck(replace(over.seats[0], dice_thrown=0, pips=0)) == "–"


def test_ranks_are_formatted_as_ordinals() -> None:
    assert [ordinal(number) for number in range(1, 9)] == ["1st", "2nd", "3rd", "4th", "5th", "6th", "7th", "8th"]
