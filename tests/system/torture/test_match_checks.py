"""Each check of the matches fails on records that break its promise, and passes on similar ones that keep it."""

from operator import itemgetter

import pytest

from tests.system.torture.programs.mine import MAX_PLAYERS, World
from tests.system.torture.support.checks import Verdict
from tests.system.torture.support.evening_checks import judge
from tests.system.torture.support.match_checks import Matches

ROUND_ENDS = [100, 200]


def record(kind, at, name="Ada", **values):
    return {"kind": kind, "at": at, "name": name, "process": f"{name}-1", **values}


def world(match, history):
    world = World(match)
    for entry in history.split():
        world.add(entry)
    return world


def ending(at, match, history, name="Ada"):
    ended = world(match, history)
    return record("ending", at, name, text=ended.result(), **ended.dump())


def screen(at, prompt="", name="Ada", **values):
    return record("screen", at, name, prompt=prompt, **{"view": None, "pending": None, "id": name} | values)


def view(match, asked_at):
    return {"match": match, "asked_at": asked_at, "ticks": asked_at, "is_whole": True}


def loaded(at, match, name="Ben", chosen_by="Ada"):
    return record("loaded", at, name, match=match, options={"chosen_by": chosen_by})


def reached(at, match, name="Ada", seat=0):
    return record("reached", at, name, match=match, seat=seat, asked_at=at)


def move(at, match, entry, position):
    name = entry.split(".")[0]
    confirmed = record("confirmed", at + 0.5, name, match=match, entry=entry, position=position)
    return [record("sent", at, name, entry=entry), confirmed]


def chose(at, choice, name="Ada"):
    return record("chose", at, name, choice=choice)


def seats(at, **by_name):
    return record("seats", at, seats=list(by_name.items()))


ENDING = ending(10, "first", "Ada.1 Ben.1")
RESULT = ENDING["text"]
OTHER_ENDING = ending(12, "first", "Ada.1", "Ben")
OTHER_RESULT = screen(13, OTHER_ENDING["text"], "Ben")
EVENING = [
    record("created", 0),
    *move(1, "first", "Ada.1", 0),
    ENDING,
    screen(11, RESULT),
    record("world", 201, **world("last", "Ada.2").dump()),
]
"""Ada has seen the result of the first match. Each case adds to this."""
REMOVED = "You were removed from the game."

CASES = {
    "next match": ([chose(12, "again"), screen(13), loaded(14, "last"), *move(15, "last", "Ada.2", 0)], set()),
    "old world loaded": ([loaded(12, "first")], {"old world"}),
    "loaded before the end is committed": ([loaded(10.5, "first")], set()),
    "loaded after the server's confirmation": (
        [record("ended", 10.2, text=RESULT), loaded(10.5, "first")],
        {"old world"},
    ),
    "loaded in a copy that is given up": ([loaded(12, "first"), chose(13, "rejoin", "Ben")], set()),
    "loaded in the copy that is kept": ([loaded(12, "first"), chose(13, "rejoin")], set()),
    "rejoin in a later round": ([loaded(12, "first"), chose(101, "rejoin", "Ben")], {"old world"}),
    "move in an ended match": (move(12, "first", "Ben.1", 1), {"old world"}),
    "late confirmation": (move(10.9, "first", "Ben.1", 1), set()),
    "connection after the result": ([reached(12, "first")], {"old world"}),
    "connection before one's own result": ([reached(12, "first", "Ben")], set()),
    "connection after a rejoin": ([chose(12, "rejoin"), reached(13, "first")], set()),
    "view after the result": ([screen(13, RESULT, view=view("first", 12))], {"old world"}),
    "view in flight": ([screen(13, RESULT, view=view("first", 10.9))], set()),
    "move missing from the result": (move(2, "first", "Ben.2", 2), {"lost"}),
    "move missing from the running match": (move(20, "last", "Ben.2", 1), {"lost"}),
    "world cleared without an end": (move(20, "second", "Ben.2", 0), {"lost"}),
    "end that was never committed": ([*move(20, "second", "Ben.2", 0), ending(21, "second", "Ben.2")], {"lost"}),
    "move repeated in an ended match": (
        [twice := ending(20, "second", "Ben.2 Ben.2"), record("ended", 21, text=twice["text"])],
        {"doubled", "out of order"},
    ),
    "two results": ([OTHER_ENDING, OTHER_RESULT], {"result"}),
    "two results in a split": ([OTHER_ENDING, OTHER_RESULT, chose(14, "rejoin", "Ben")], set()),
    "result withdrawn": ([screen(12)], {"result"}),
    "result beside a pause": ([screen(12, f"{RESULT} The game is paused.")], set()),
    "result replaced by a kick": ([screen(12, REMOVED)], set()),
    "choice before the result": ([chose(0.5, "again"), screen(12)], {"result"}),
    "result skipped": ([*move(2, "first", "Ben.1", 1), reached(20, "last", "Ben")], {"result"}),
    "unsaved world replaced": ([reached(2, "unsaved", "Ben"), reached(3, "first", "Ben")], set()),
    "closed at a rematch": ([record("closed", 12, text=RESULT)], {"closed"}),
    "ended at a rematch": ([screen(12, RESULT, has_ended=True)], {"closed", "ending"}),
    "closed by the player": ([chose(12, "quit"), record("closed", 13, text="")], set()),
    "closed by a kick": ([record("closed", 12, text=REMOVED)], set()),
    "replacement": ([seats(1, Ada=0, Ben=1), seats(2, Ada=0, Cyn=1)], set()),
    "shared seat": ([seats(1, Ada=0, Ben=0)], {"seats"}),
    "seat beyond the limit": ([seats(1, Ada=MAX_PLAYERS)], {"seats"}),
    "negative seat": ([seats(1, Ada=-1)], {"seats"}),
    "moved seat": ([seats(1, Ada=0, Cyn=2), seats(2, Ada=0, Cyn=1)], {"seats"}),
    "another seat from player_at": ([seats(1, Ada=0, Ben=1), reached(2, "first", "Ben", seat=0)], {"seats"}),
    "new seat in another copy": ([seats(1, Cyn=2), chose(2, "rejoin", "Cyn"), seats(3, Cyn=1)], set()),
    "the host's own options": ([loaded(20, "last", chosen_by="Ben")], {"options"}),
    "unexplained wait": ([screen(frame / 5, name="Ben") for frame in range(50)], {"no reason"}),
    "wait in a lobby": ([screen(frame / 5, name="Ben", lobby="Waiting for Ada.") for frame in range(50)], set()),
}


@pytest.mark.parametrize("case", CASES)
def test_the_matches_are_judged(case):
    records, expected = CASES[case]
    verdict = Verdict()
    judge(EVENING + records, ROUND_ENDS, verdict, "script")
    assert {kind for kind, count in verdict.counts.items() if count} == expected


def test_the_report_counts_what_happened_between_the_matches():
    second = ending(20, "second", "Ben.2")
    records = [
        *EVENING,
        screen(0.5, lobby="You can start the match at any time."),
        screen(0.6, "In the lobby: Ada, Ben.", "Ben"),
        screen(12, "In the lobby: Ada, Ben.", "Ben"),
        *move(13, "second", "Ben.2", 0),
        screen(14, RESULT),
        second,
        screen(21, second["text"], "Ben"),
        screen(11, RESULT, "Cyn"),
        screen(22, name="Cyn", process="Cyn-2"),
        screen(22, name="Ben", process="Ben-2"),
        seats(1, Ada=0, Dev=1, Eli=2, Fay=3),
        seats(2, Ada=0, Gus=1, Ben=2),
    ]
    matches = Matches(sorted(records, key=itemgetter("at")), ROUND_ENDS)
    assert matches.count(kicked={"Dev", "Fay"}) == {
        "matches": 2,
        "lobbies": 2,
        "lingered_into_next_match": 1,
        "returners_who_missed_a_match": 1,
        "replaced_players": 1,
    }
