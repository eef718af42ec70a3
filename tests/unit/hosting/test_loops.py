"""A crashed game loop is recognized by the traffic around it, and one player's handler never moves the server."""

import itertools

import pytest

from failover.hosting.player.loops import OFFER_S, LoopJudge, Verdict
from failover.hosting.server.messages import ThreadCrashed

CRASH_AT = 100.0
NOTHING, OFFER, REPLACE = Verdict


def every(interval_s, until=CRASH_AT, since=60.0):
    return [since + number * interval_s for number in range(round((until - since) / interval_s))]


def verdicts(saves, *, messages=(), other_saves=(), closes=(), has_player=False):
    """Return the verdicts of the next minute, without repetitions. `messages` has the times for each player."""
    judge = LoopJudge()
    found = [NOTHING]
    report = ThreadCrashed("crashed", [CRASH_AT - each for each in saves[-250:]], has_player)
    events = [(CRASH_AT, lambda now: judge.on_crash(*report, now))]
    events += [(each, judge.on_save) for each in (*saves, *other_saves)]
    events += [(each, judge.on_close) for each in closes]
    for player, times in enumerate(messages):
        events += [(each, lambda now, player=player: judge.on_message(player, now)) for each in times]
    events += [(each, lambda now: found.append(judge.judge(now))) for each in every(0.25, 2 * OFFER_S + CRASH_AT)]
    for now, happen in sorted(events, key=lambda each: each[0]):
        if REPLACE not in found:
            happen(now)
    return [verdict for verdict, _ in itertools.groupby(found)][1:]


FRAMES = every(1 / 30)
ALL_ALONG = every(1 / 30, 200)
TURNS = every(2)


@pytest.mark.parametrize(
    ("saves", "traffic"),
    [
        (FRAMES, {}),
        (every(1 / 240), {}),
        (every(3), {}),
        ([each for each in FRAMES if not 99.3 < each < 99.6], {}),
        (FRAMES, {"messages": [every(0.5, 200)] * 2}),
        (FRAMES, {"messages": [ALL_ALONG] * 2}),
        (FRAMES, {"closes": [90]}),
    ],
    ids=["idle players", "fast", "slow", "a hiccup", "key presses", "streamed input", "an earlier close"],
)
def test_a_crashed_loop_replaces_the_server(saves, traffic):
    assert verdicts(saves, **traffic) == [REPLACE]


@pytest.mark.parametrize(
    ("saves", "traffic", "expected"),
    [
        (FRAMES, {"messages": [ALL_ALONG]}, [OFFER]),
        (FRAMES, {"messages": [FRAMES, ALL_ALONG]}, [OFFER]),
        (FRAMES, {"messages": [ALL_ALONG] * 2, "other_saves": ALL_ALONG}, [OFFER, NOTHING]),
        (FRAMES, {"messages": [FRAMES, ALL_ALONG], "other_saves": ALL_ALONG, "closes": [99.99]}, []),
        (FRAMES, {"closes": [100.01]}, [OFFER]),
        (FRAMES, {"has_player": True}, [OFFER]),
        (TURNS, {"messages": [TURNS] * 2}, [OFFER]),
        (sorted(TURNS * 5), {"messages": [TURNS]}, [OFFER]),
        (sorted(TURNS * 5), {"messages": [TURNS], "closes": [99.99]}, []),
        (every(0.001, since=99.9), {"messages": [[99.9]]}, [OFFER]),
        (FRAMES, {"other_saves": ALL_ALONG}, [OFFER, NOTHING]),
        (every(2), {"other_saves": every(2, 200, since=61.5)}, [OFFER, NOTHING]),
        (every(1), {"other_saves": every(1, 200, since=60.5), "closes": [96]}, []),
        ([99.9], {}, [OFFER]),
        ([], {}, [OFFER]),
        ([], {"closes": [99.99]}, []),
    ],
    ids=[
        "the only player",
        "its player waits for an answer",
        "the others play on",
        "its player quits",
        "it closes its connection",
        "it has looked up its player",
        "turns at a steady pace",
        "several saves for each move",
        "a player quits between turns",
        "a burst",
        "each player has a ticking thread",
        "those tick slowly",
        "one of those notices late that its player has quit",
        "one of a chain of timers",
        "a timer that has not saved yet",
        "a spectator quits",
    ],
)
def test_what_may_be_a_handler_gets_at_most_an_offer(saves, traffic, expected):
    assert verdicts(saves, **traffic) == expected
