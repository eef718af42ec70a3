"""`check_deterministic` detects each injected bug in real processes, and reports what went wrong and where."""

import random

import pytest

import failover
from demo_game.table.machine import Hexhold
from failover.machines import DictionaryMachine, QueueMachine
from failover.testing import Command, Violation, check_deterministic, fake_member_id
from failover.testing.determinism.worker import Worker
from tests.unit.testing.support import faulty_machines
from tests.unit.testing.support.random_commands import dictionary_commands, hexhold_commands, queue_commands

WORDS = [b"word %d" % (number % 40) for number in range(70)]


def found(machine, commands=WORDS) -> str:
    with pytest.raises(Violation) as raised:
        check_deterministic(machine, commands)
    return str(raised.value)


@pytest.mark.slow
def test_a_deterministic_state_machine_passes_and_the_report_summarizes_the_run():
    report = check_deterministic(faulty_machines.Words, WORDS)
    assert report.commands == 70
    assert report.restores == 7 + 6 + 2, "after 1, 2, 4, ..., 64, and at the end"
    assert report.chunks > 100
    assert str(report).startswith("70 commands matched in two processes; 15 snapshots restored, ")


@pytest.mark.long
def test_a_versioned_state_machine_runs_at_its_newest_version():
    assert check_deterministic(faulty_machines.SecondEdition, WORDS).commands == 70


@pytest.mark.slow
def test_dependence_on_set_order_is_detected_at_the_first_affected_command():
    text = found(faulty_machines.GoesThroughASet)
    assert "the reply differs between two processes" in text
    number = int(text.split()[1])
    assert 2 <= number <= 12
    assert f"(b'word {number - 1}' from member 0)" in text
    assert "PYTHONHASHSEED=1: b'word" in text
    assert "not on set order" in text


@pytest.mark.long
def test_dependence_on_hashes_memory_addresses_and_clocks_is_detected():
    assert "command 1 (b'word 0' from member 0): the digest differs" in found(faulty_machines.Hashes)
    assert "the reply differs" in found(faulty_machines.LooksAtAddresses)
    assert "the digest differs" in found(faulty_machines.LooksAtTheClock)


@pytest.mark.slow
def test_incomplete_snapshots_and_faulty_restores_are_detected():
    assert "the snapshot after command 16 restores to digest" in found(faulty_machines.ForgetsInSnapshots)
    assert "or `restore` keeps part of the old state" in found(faulty_machines.AddsInRestore)
    text = found(faulty_machines.ForgetsWhatNoDigestShows)
    assert "command 2 " in text
    assert "The processes agree when no snapshots are taken" in text


@pytest.mark.slow
def test_a_snapshot_that_is_not_frozen_is_detected():
    text = found(faulty_machines.ThawsInSnapshots, [b"one", b"two", b"three", b"four", *[b"four"] * 60])
    assert "started after command 4 was changed by later commands" in text


@pytest.mark.long
def test_exceptions_and_process_exits_are_reported():
    text = found(faulty_machines.Raises)
    assert "command 6 (b'word 5' from member 0)" in text
    assert "ValueError: five are enough" in text
    assert "after command 1: `restore` raised OSError: no" in found(faulty_machines.RaisesInRestore)
    assert "exited with code 3" in found(faulty_machines.Dies)


def test_a_worker_reports_invalid_return_values_and_snapshot_errors():
    context = failover.Context(2, None, None, 0.0)
    assert (
        Worker(faulty_machines.RepliesText).apply(b"", context).error
        == "`apply` must return 0 to 65536 bytes, got str"
    )
    assert (
        "`digest` must return 4 to 32 bytes, got 33 bytes"
        in Worker(faulty_machines.HasALongDigest).apply(b"", context).error
    )
    assert Worker(faulty_machines.RaisesInSnapshots).copy().error == "reading a snapshot chunk raised OSError: no"
    assert Worker(faulty_machines.PiecesOfText).copy().error == "snapshot chunks must be bytes, got str"
    worker = Worker(faulty_machines.RaisesInSnapshots)
    worker.begin(7)
    assert "OSError" in worker.end().error


@pytest.mark.long
def test_slow_snapshot_chunks_are_reported_but_do_not_fail_the_check():
    report = check_deterministic(faulty_machines.Slow, WORDS[:3])
    assert report.slowest_chunk_ms > 45
    assert str(report).endswith("ms (recommended maximum: 5 ms)")


@pytest.mark.slow
def test_a_local_class_and_an_empty_command_list_are_rejected():
    class Local(faulty_machines.Words):
        pass

    with pytest.raises(failover.UsageError, match="top level"):
        check_deterministic(Local, WORDS)
    with pytest.raises(failover.UsageError, match="at least one command"):
        check_deterministic(faulty_machines.Words, [])


@pytest.mark.slow
def test_a_command_generator_receives_replies_and_controls_the_context():
    replies: list[bytes] = []

    def draw(dice: random.Random):
        drawn = dice.randrange(1_000)
        replies.append((yield b"%d" % drawn))
        replies.append((yield Command(body=b"x", sender=None, after_s=1.5)))
        replies.append((yield Command(body=b"y", sender=3, after_s=0.0)))

    report = check_deterministic(faulty_machines.configured, draw, seed=7)
    assert report.commands == 3
    members = [fake_member_id(number).hex()[:8] for number in (0, 3)]
    assert replies == [
        b"1 2 1 %s 0.050" % members[0].encode(),
        b"2 3 1 host 1.550",
        b"3 4 1 %s 1.550" % members[1].encode(),
    ]


@pytest.mark.slow
def test_the_dictionary_is_deterministic():
    report = check_deterministic(DictionaryMachine, dictionary_commands)
    assert report.commands > 500


@pytest.mark.slow
def test_the_queue_is_deterministic():
    report = check_deterministic(QueueMachine, queue_commands)
    assert report.commands > 500


@pytest.mark.slow
def test_hexhold_is_deterministic():
    report = check_deterministic(Hexhold, hexhold_commands)
    assert report.commands > 200
