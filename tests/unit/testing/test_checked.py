"""`Checked` raises at the first command that would make replicas diverge, and names the field that differs."""

import itertools
import json

import pytest

from failover import Context, Epoch
from failover.testing import Checked, Violation

RUNS = itertools.count()


class Board:
    """A correct state machine. Each subclass below, except `Dice`, has one bug."""

    def __init__(self):
        self.pieces = {"ada": [1, 2]}
        self.moves = 0

    def apply(self, command, context):
        self.moves += 1
        self.pieces.setdefault(command.decode(), []).append(self.moves)
        return b"ok"

    def view(self):
        return tuple(self.pieces)

    def snapshot(self):
        yield json.dumps([self.pieces, self.moves]).encode()

    def restore(self, chunks):
        self.pieces, self.moves = json.loads(b"".join(chunks))

    def digest(self):
        return json.dumps([self.pieces, self.moves], sort_keys=True).encode()[-32:]


class Random(Board):
    def apply(self, command, context):
        self.pieces["ada"].append(next(RUNS))
        return b"ok"


class OtherReply(Board):
    def apply(self, command, context):
        return b"%d" % next(RUNS)


class Dice(Board):
    def apply(self, command, context):
        self.pieces["ada"].append(context.random.randint(1, 1_000))
        return b"%d" % context.random.randint(1, 1_000)


class Forgets(Board):
    def snapshot(self):
        yield json.dumps([self.pieces, 0]).encode()


class NumbersAsKeys(Board):
    def apply(self, command, context):
        self.pieces[7] = []
        return b"ok"

    def digest(self):
        return repr(sorted(map(repr, self.pieces))).encode()[-32:]


class OwnState(Board):
    def view(self):
        return self.pieces


def play(machine, count=20):
    for index in range(2, 2 + count):
        machine.apply(b"ben", Context(index, Epoch(bytes(16), 1), None, float(index)))


def test_a_correct_state_machine_passes():
    machine = Checked(Board)
    play(machine)
    assert machine.view() == ("ada", "ben")


def test_using_context_random_is_allowed():
    play(Checked(Dice))


@pytest.mark.parametrize(
    ("machine", "says"),
    [
        (
            Random,
            r"command 1 .* in different states: pieces\['ada'\]\[2\] is \d+ in one copy and \d+ in the other",
        ),
        (OtherReply, "command 1 .* returned b'.*' on one copy and b'.*' on the other"),
        (Forgets, "command 8 .* does not contain the whole state: moves is 8 in one copy and 0 in the other"),
        (
            NumbersAsKeys,
            r"does not contain the whole state: pieces\[7\] is \[.*\] in one copy and missing in the other",
        ),
    ],
)
def test_a_bug_is_reported_with_the_field_that_differs(machine, says):
    with pytest.raises(Violation, match=says):
        play(Checked(machine))


def test_modifying_the_state_through_a_view_is_detected():
    machine = Checked(OwnState)
    play(machine, 1)
    machine.view()["ada"].append("a move that my program only thinks of")
    with pytest.raises(Violation, match="the state changed outside `apply`"):
        play(machine, 1)
