"""Ctrl+C ends a game even if it arrives while a value is being encoded."""

import abc
import gc
import itertools
import sys
from collections import namedtuple
from contextlib import suppress

import cbor2
import pytest

from failover import UsageError
from failover.hosting.save_queue import SaveQueue
from failover.hosting.world import Keeper
from failover.machines import PLAIN
from failover.worlds.annotated.conversion import encode, encode_bounded

POINT = namedtuple("Point", "x y")(1, 2)


@pytest.mark.parametrize(
    "value",
    [cbor2.CBORTag(41_001, (1, 2)), POINT, cbor2.CBORSimpleValue(0)],
    ids=["tag", "named tuple", "simple value"],
)
def test_an_interrupt_inside_the_encoder_is_raised(value):
    monkeypatch = pytest.MonkeyPatch()

    def interrupt(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    def encode_with_interrupt():
        monkeypatch.setattr(abc.ABCMeta, "__instancecheck__", interrupt)
        encode([value, 3])

    hook = sys.unraisablehook
    with pytest.raises(KeyboardInterrupt):
        encode_with_interrupt()
    assert sys.unraisablehook is hook


def test_plain_containers_run_no_check_that_could_swallow_an_interrupt():
    checks = []
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.setattr(abc.ABCMeta, "__instancecheck__", lambda *args: checks.append(args))
        cbor2.dumps([(1, 2.0), {"a": [b"", None]}, cbor2.undefined, 1 << 100])
    assert not checks


def lost_interrupts(action, interrupt):
    """Raise `interrupt` at each line that an action runs, one at a time. Return the places where it got lost."""
    lost = []
    for target in itertools.count():
        place, raised = interrupt_at(target, action, interrupt)
        if place is None:
            break
        if not isinstance(raised, interrupt):
            lost.append((place, raised))
    assert target > 0
    return lost


def interrupt_at(target, action, interrupt):
    lines = itertools.count()
    place = raised = None

    def trace(frame, event, _):
        nonlocal place
        if event == "line" and next(lines) == target:
            place = frame.f_code.co_qualname
            raise interrupt
        return trace

    previous = sys.gettrace()
    hook = sys.unraisablehook
    gc.disable()  # the finalizers of other tests' objects must not run here
    try:
        sys.settrace(trace)
        next(action() for _ in range(1))  # an interrupted `except` block leaves its exception in this generator
    except BaseException as error:
        raised = error
    finally:
        sys.settrace(previous)
        sys.unraisablehook = hook
        gc.enable()
    return place, raised


def encode_unsupported():
    with suppress(UsageError):
        PLAIN.encode([{1}])


@pytest.mark.parametrize("interrupt", [KeyboardInterrupt, SystemExit])
@pytest.mark.parametrize(
    "action",
    [
        lambda: encode_bounded([cbor2.CBORSimpleValue(0), bytes(10_000)], 100_000),
        lambda: PLAIN.encode([POINT]),
        encode_unsupported,
    ],
    ids=["bounded", "plain", "unsupported"],
)
def test_no_line_of_an_encoding_loses_an_interrupt(action, interrupt):
    assert lost_interrupts(action, interrupt) == []


class Ball:
    def __init__(self, x):
        self.position = (x, 0.5)


@pytest.mark.slow
@pytest.mark.parametrize("caller", ["share_hosting", "attach"])
def test_no_line_of_a_save_loses_an_interrupt(caller):
    keeper = Keeper(caller, [Ball], 1, None, lambda: 0.0)
    saves = SaveQueue(None, lambda: None)
    positions = itertools.count()

    def save():
        keeper.save([Ball(next(positions)), {1 << 70}], saves)  # a server drops most replies

    save()
    assert lost_interrupts(save, KeyboardInterrupt) == []
