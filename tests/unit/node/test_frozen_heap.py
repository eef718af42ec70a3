"""A member freezes the heap while it is open, and never undoes the application's own `gc.freeze()`."""

import subprocess
import sys

import pytest

# Freezing affects the whole process, and the test runner has frozen its own heap.
PROGRAM = """
import gc

import failover
from failover.machines import DictionaryMachine


def start():
    settings = failover.Settings(lan_discovery=False)
    return failover.start_member(DictionaryMachine(), create=True, bind="127.0.0.1", settings=settings)


def is_frozen():
    return not any(each is assets for each in gc.get_objects())


assets = []
first, second = start(), start()
first.close()
assert is_frozen(), "the heap was unfrozen while a member was still open"
second.close()
assert not is_frozen(), "the heap stayed frozen after the last member closed"

with start():
    gc.freeze()
assert is_frozen(), "a freeze made while the member was open was undone"

start().close()
assert is_frozen(), "a freeze made before the member opened was undone"
"""


# Keeping what `gc` returns imitates a member's thread that is preempted while it inspects the heap.
TUPLE_PROGRAM = """
import gc

from failover.node.runtime.frozen_heap import frozen_heap

kept = []
for name in ("get_objects", "get_referrers"):
    setattr(gc, name, lambda *args, real=getattr(gc, name): kept.append(real(*args)) or kept[-1])


def items():
    with frozen_heap():
        yield 1


assert tuple(items()) == (1,)
"""


def check(program):
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode(errors="replace")


@pytest.mark.slow
def test_members_undo_only_their_own_freeze():
    check(PROGRAM)


@pytest.mark.slow
def test_opening_a_member_does_not_break_a_tuple_that_the_game_is_building():
    check(TUPLE_PROGRAM)
