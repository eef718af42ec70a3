"""A question counts as explained only if the faults of that moment could have caused it."""

import pytest

from tests.system.torture.support.questions import count_questions

NAMES = ("Ada", "Ben", "Cyn")
ASKED_AT = 100


def screen(name, at, choices=()):
    players = [[each, True] for each in NAMES]
    prompt = "A question" if choices else ""
    shown = {"prompt": prompt, "choices": choices, "players": players, "view": {"ticks": at}}
    return {"kind": "screen", "name": name, "process": f"{name}-1", "at": at, **shown}


def action(kind, name, at=ASKED_AT - 1):
    return {"action": kind, "name": name, "at": at, "is_fault": kind == "freeze"}


CASES = {
    "no fault": ("alone", [], False),
    "own fault": ("alone", [action("freeze", "Ada")], True),
    "repaired long ago": ("alone", [action("freeze", "Ada", 10), action("repair", "Ada", 20)], False),
    "minority": ("alone", [action("freeze", "Ben")], False),
    "majority": ("alone", [action("freeze", "Ben"), action("freeze", "Cyn")], True),
    "kick and fault": ("alone", [action("kick", "Ben"), action("freeze", "Cyn")], True),
    "fault of a stranger": ("alone", [action("freeze", "Ben"), action("freeze", "Dev")], False),
    "split by a fault alone": ("rejoin", [action("freeze", "Ada")], False),
    "split by choice": ("rejoin", [action("continue alone", "Ben")], True),
    "choice of another round": (
        "rejoin",
        [action("continue alone", "Ben", 10), action("recovered", "", 20)],
        False,
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_a_question_is_compared_with_the_faults(case):
    choice, actions, is_explained = CASES[case]
    screens = [screen(name, 0) for name in NAMES]
    screens += [screen("Ada", ASKED_AT + delay, [choice]) for delay in range(3)]
    report = count_questions(screens, actions)
    assert sum(report["questions"].values()) == 1
    assert len(report["unexplained_questions"]) == (0 if is_explained else 1)
