"""Each check of an evening fails on records that break its promise, and passes on similar ones that keep it."""

import pytest

from tests.system.torture.programs.mine import World
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.claims import false_claims
from tests.system.torture.support.evening_checks import PHONE_NAME, judge

ROUND_ENDS = [100, 200]


def record(kind, at=1, name="Ada", **values):
    return {"kind": kind, "at": at, "name": name, "process": f"{name}-1", **values}


def screens(*, frame_s=0.2, ticks_per_frame=1, is_whole=True, **values):
    values = {"prompt": "", "pending": None, "id": "a"} | values
    return [
        record("screen", frame * frame_s, view={"ticks": frame * ticks_per_frame, "is_whole": is_whole}, **values)
        for frame in range(round(10 / frame_s))
    ]


def violations(records, history="Ada.1 bell.0 Ada.2"):
    world = World()
    for entry in history.split():
        world.add(entry)
    last = record("world", 201, **world.dump())
    verdict = Verdict()
    judge([*records, last], ROUND_ENDS, verdict, "room")
    return {kind for kind, count in verdict.counts.items() if count}


LOST = record("confirmed", entry="Ada.3", position=3)
LOST_TAP = record("confirmed", name=PHONE_NAME, entry="Phone.1", position=3)
REJOIN = record("chose", 2, choice="rejoin")
DISCARDED = record("MovesDiscarded", 3)
FIRST_EVENT = record("event", entry="Ada.1", position=0)
THIRD_EVENT = record("event", entry="Ada.2", position=2)
MISSED = record("EventsMissed")
LAST_MOVE = record("confirmed", 202, entry="Ada.3", position=3)


def ending(length, name="Ada"):
    text = f"The mine has closed after {length} moves."
    return record("screen", 203, name, prompt=text, has_ended=True, view=None, pending=None, id="a")


CASES = {
    "kept move": ([record("confirmed", entry="Ada.2", position=2)], set()),
    "reordered move": ([record("confirmed", entry="Ada.2", position=1)], {"lost"}),
    "lost move": ([LOST], {"lost"}),
    "consent": ([LOST, REJOIN, DISCARDED], set()),
    "unreported loss": ([LOST, REJOIN], {"lost"}),
    "loss after the rejoin": ([LOST | {"at": 4}, REJOIN, DISCARDED], {"lost"}),
    "another player's consent": ([LOST, REJOIN | {"name": "Ben"}, DISCARDED], {"lost"}),
    "consent in another round": ([LOST, REJOIN | {"at": 101}, DISCARDED | {"at": 102}], {"lost"}),
    "uninformed phone": ([LOST_TAP, REJOIN, DISCARDED], {"lost"}),
    "informed phone": ([LOST_TAP, REJOIN, DISCARDED, record("announcement", name=PHONE_NAME)], set()),
    "applied rejection": ([record("rejected", entry="Ada.2")], {"rejected but applied"}),
    "skipped event": ([FIRST_EVENT, THIRD_EVENT], {"events"}),
    "reported gap": ([FIRST_EVENT, MISSED, THIRD_EVENT], set()),
    "repeated event": ([FIRST_EVENT, MISSED, FIRST_EVENT], {"events"}),
    "frozen view": (screens(ticks_per_frame=0), {"no reason"}),
    "pending move": (screens(pending="Ada.3"), {"no reason"}),
    "explained wait": (screens(ticks_per_frame=0, pending="Ada.3", prompt="Paused"), set()),
    "unrelated prompt": (screens(ticks_per_frame=0, prompt="Ben's computer cannot take over."), {"no reason"}),
    "frozen program": (screens(ticks_per_frame=0, frame_s=1), set()),
    "stale map": (screens(is_whole=False), {"map"}),
    "new identity": (screens() + screens(id="b"), {"lost seat"}),
    "complete result": ([LAST_MOVE, ending(4), ending(4, "Ben")], set()),
    "incomplete result": ([LAST_MOVE, ending(3)], {"ending"}),
    "different results": ([ending(4), ending(5, "Ben")], {"ending"}),
    "withdrawn result": ([ending(4), ending(4) | {"at": 204, "has_ended": False}], {"ending"}),
}


@pytest.mark.parametrize("case", CASES)
def test_what_the_players_saw_is_judged(case):
    records, expected = CASES[case]
    assert violations(records) == expected


@pytest.mark.parametrize(
    ("history", "kind"),
    [
        ("Ada.1 Ada.1", "doubled"),
        ("Ada.2 Ada.1", "out of order"),
        ("bell.0 bell.2", "out of order"),
        (" ".join(f"lap.{number}" for number in range(20)), "out of order"),
    ],
)
def test_a_faulty_history_is_detected(history, kind):
    assert kind in violations([], history)


@pytest.mark.parametrize(
    ("text", "actions", "is_true"),
    [
        ("Too many players are offline.", [("crash", "Ben", 90)], True),
        ("Too many players are offline.", [("join slowly", "Ben", 90)], False),
        ("Too many players are offline.", [("crash", "Ben", 101)], False),
        ("Too many players are offline.", [("crash", "Ben", 70), ("recovered", "", 80)], False),
        ("Too many players are offline.", [("crash", "Ben", 70), ("recovered", "", 95)], True),
        ("Ben's computer cannot run the server.", [("hang the standby", "Ben", 90)], True),
        ("Ben's computer cannot run the server.", [("hang the standby", "Cyn", 90)], False),
        ("Ben's computer cannot run the server.", [("poison the moves", "Cyn", 90)], True),
    ],
)
def test_a_cause_on_the_screen_must_have_been_injected(text, actions, is_true):
    log = [{"action": action, "name": name, "at": at} for action, name, at in actions]
    for shown in (record("screen", 100, prompt=text), record("notice", 100, text=text)):
        assert bool(list(false_claims([shown], log))) != is_true
