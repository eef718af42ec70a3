"""A queue confirms a save only once it or a newer one is committed, and commits the saves in order."""

import itertools
import math
import sys
from contextlib import suppress
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.hosting import save_queue
from failover.hosting.save_queue import INTERVAL_S, SaveQueue


@given(
    st.lists(st.sampled_from(["add", "add", "repeat", "forward", "take", "commit"]), max_size=40), st.booleans()
)
def test_every_save_is_confirmed_after_its_commit_or_fails(steps, has_failed):
    saves = SaveQueue(b"\0", on_due=lambda: None)
    number = 0
    in_flight = []
    committed = [0]
    confirmed = []
    replies = []

    def commit():
        save = in_flight.pop(0)
        committed.append(save.world[0])
        saves.confirm(save.number)

    def on_commit(number):
        confirmed.append((number, committed[-1]))

    def on_reply(number, reply):
        if reply.exception() is None:
            on_commit(number)

    for step in steps:
        number += step in ("add", "forward")
        if step == "forward":
            saves.forward(bytes([number]), partial(on_commit, number))
        elif step in ("add", "repeat"):
            replies.append(saves.add(bytes([number])))
            replies[-1].add_done_callback(partial(on_reply, number))
        elif step == "take" and (save := saves.take(0.0)):
            in_flight.append(save)
        elif step == "commit" and in_flight:
            commit()
    if has_failed:
        saves.fail("lease lost")
    elif save := saves.take(0.0):
        in_flight.append(save)
    while in_flight:
        commit()

    assert committed == sorted(set(committed))
    assert all(number <= latest for number, latest in confirmed)
    assert all(reply.done() for reply in replies)
    assert has_failed or len(confirmed) == sum(step not in ("take", "commit") for step in steps)


def test_a_save_is_paced_unless_the_program_waits_for_it():
    wakeups = []
    saves = SaveQueue(None, lambda: wakeups.append(saves.due_at))
    saves.add(b"first")
    first = saves.take(5.0)
    reply = saves.add(b"second")
    saves.confirm(first.number)
    assert not reply.done()
    assert wakeups == [-math.inf, math.inf, 5.0 + INTERVAL_S, -math.inf]


@pytest.mark.parametrize("line", range(30))
def test_a_save_that_is_repeated_after_ctrl_c_is_sent(line):
    wakeups = []
    saves = SaveQueue(b"old", lambda: wakeups.append(saves.due_at))
    lines = itertools.count()

    def interrupt(frame, event, _):
        if event == "line" and frame.f_code.co_filename == save_queue.__file__ and next(lines) == line:
            raise KeyboardInterrupt
        return interrupt

    previous = sys.gettrace()
    with suppress(KeyboardInterrupt):
        sys.settrace(interrupt)
        saves.add(b"new")
    sys.settrace(previous)
    reply = saves.add(b"new")
    assert wakeups[-1] < math.inf
    assert not reply.done()
    assert saves.take(0.0).world == b"new"
