"""The sidecar's state machine: a stable storage format, snapshots in chunks of any size, and canonical JSON."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.machines.changes import MALFORMED, read_reply
from failover.sidecar.json_text import encode, read_untrusted
from failover.sidecar.machine import DIGEST, SidecarMachine, command
from tests.support.machine_driver import ANN, Log

STEP = bytes.fromhex("1403616461") + b'{"step":1}'
"""A command as it is stored in the log: its kind, the length-prefixed tag, and the body."""


def filled():
    machine = SidecarMachine()
    log = Log(machine)
    for number in range(5):
        log(command(b"tag", b"%d" % number), sender=ANN)
    machine.game.compact(3, 3, (b"[0,1", b",2]"))
    return machine


def cut(data, size):
    return [data[at : at + size] for at in range(0, len(data), size)]


def test_the_encoding_of_a_command_is_stable():
    assert command(b"ada", b'{"step":1}') == STEP
    machine = SidecarMachine()
    Log(machine)(STEP, sender=ANN)
    assert len(machine.game.records) == 1


@pytest.mark.parametrize("size", [1, 7, 100_000])
def test_a_snapshot_restores_the_games_own_snapshot_and_the_later_commands(size):
    machine, again = filled(), SidecarMachine()
    again.restore(cut(b"".join(machine.snapshot()), size))
    assert (again.game.state, again.game.state_index, again.game.first) == ((b"[0,1", b",2]"), 3, 3)
    assert again.game.records == machine.game.records
    assert again.game.size == machine.game.size
    assert again.digest() == machine.digest()


def test_digests_do_not_depend_on_the_snapshots_that_games_provide():
    machine, other = filled(), filled()
    other.game.compact(5, 5, (b"all",))
    assert other.digest() == machine.digest()
    Log(other)(command(b"", b"6"), sender=ANN)
    assert other.digest() != machine.digest()


@given(st.binary(max_size=40))
def test_arbitrary_bytes_are_applied_or_rejected_and_leave_a_restorable_state(data):
    machine, again = SidecarMachine(), SidecarMachine()
    for kind in (b"\x14", b"\x15", b""):
        if kind + data:
            Log(machine)(kind + data, sender=ANN)
    again.restore(machine.snapshot())
    assert again.digest() == machine.digest()


def test_a_command_with_a_truncated_tag_is_rejected():
    machine = SidecarMachine()
    with pytest.raises(Exception, match="could not parse it"):
        read_reply(Log(machine)(b"\x14\x10short", sender=ANN))
    assert (machine.game.records, MALFORMED, DIGEST) == ([], 1, 21)


@pytest.mark.parametrize(
    ("text", "again"),
    [
        (b"1.0", b"1"),
        (b"1e3", b"1000"),
        (b"-0.0", b"0"),
        (b"0.1", b"0.1"),
        (b"9007199254740993", b"9007199254740993"),
        (b"1e300", b"1e+300"),
        ('"\u2028é"'.encode(), '"\u2028é"'.encode()),
        (b'"\\ud83d\\ude00"', '"\U0001f600"'.encode()),
        (b'{"b":1, "a":[ ]}', b'{"a":[],"b":1}'),
        (b'"a\\nb"', b'"a\\nb"'),
    ],
)
def test_json_is_encoded_canonically_on_one_line(text, again):
    assert encode(read_untrusted(text)) == again


@pytest.mark.parametrize(
    "text", [b"", b"NaN", b"-Infinity", b"1e999", b"[1,]", b'"\\ud83d"', b"\xff", b"1" * 5_000]
)
def test_json_that_is_invalid_or_not_portable_is_rejected(text):
    with pytest.raises(MalformedBytes):
        read_untrusted(text)
