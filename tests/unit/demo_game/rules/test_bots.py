import ast
import itertools
from pathlib import Path

import pytest

from demo_game.rules import balance, bots, land, luck, rules
from demo_game.rules.bots import Skill, chance, decide
from demo_game.rules.land import SMALL, STANDARD


def test_attack_odds_match_an_enumeration_of_all_rolls() -> None:
    for a, d in itertools.product((1, 2, 3), (1, 2, 3)):
        throws = list(itertools.product(range(1, 7), repeat=a + d))
        wins = sum(sum(throw[:a]) > sum(throw[a:]) for throw in throws)
        assert chance(a, d) == wins * 10_000 // len(throws)


@pytest.mark.slow
@pytest.mark.parametrize("skill", Skill)
def test_bot_moves_are_deterministic_and_legal(skill: Skill) -> None:
    for number in range(30):
        start = rules.deal(balance.seed_number(number), 4, STANDARD)
        move = decide(start, skill)
        assert move == decide(start, skill)
        assert rules.why_illegal(start, move) is None


@pytest.mark.long
@pytest.mark.parametrize(("skill", "low", "high"), [(Skill.EASY, 55, 95), (Skill.HARD, 0, 25)])
def test_beginner_in_a_four_player_game_beats_easy_bots_and_loses_to_hard_ones(
    skill: Skill, low: int, high: int
) -> None:
    tally = balance.measure(60, STANDARD, [skill] * 4, with_newcomer=True)
    assert low < 100 * tally.by_seat[0] / tally.games < high  # 74 and 14 % of 1000 games


@pytest.mark.long
def test_each_skill_beats_the_one_below_it() -> None:
    for skill in (Skill.EASY, Skill.MEDIUM):
        tally = balance.measure(60, STANDARD, [skill, Skill(skill + 1)])
        assert tally.by_skill[Skill(skill + 1)] > 36


@pytest.mark.slow
@pytest.mark.parametrize(("players", "size"), [(2, SMALL), pytest.param(3, SMALL, marks=pytest.mark.long)])
def test_no_seat_is_far_above_its_fair_share(players: int, size: land.Size) -> None:
    tally = balance.measure(100, size, [Skill.MEDIUM] * players)
    assert max(tally.share(seat) for seat in range(players)) < 1.85  # 1.6 plus sampling noise for 100 games


@pytest.mark.slow
def test_without_compensation_the_first_seat_wins_most_games() -> None:
    tally = balance.measure(60, SMALL, [Skill.MEDIUM] * 2, extra=0)
    assert tally.by_seat[0] > 36


@pytest.mark.parametrize("module", [rules, bots, luck, land, balance])
def test_rules_modules_import_only_pure_modules(module: object) -> None:
    allowed = {
        "collections",
        "dataclasses",
        "enum",
        "functools",
        "hashlib",
        "re",
        "typing",
        "demo_game",
    }
    path = str(getattr(module, "__file__"))  # noqa: B009 - a module's file, for mypy
    for node in ast.walk(ast.parse(Path(path).read_text(encoding="utf-8"))):
        names = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
        names += [node.module or ""] if isinstance(node, ast.ImportFrom) else []
        assert {name.split(".")[0] for name in names} <= allowed
