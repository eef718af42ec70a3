"""Tests the torture test's components without members. Its checks must flag violations and nothing else."""

import json
import random
from typing import Any

import pytest

import failover
from failover.ids import Epoch, Generation, LogIndex, Term
from tests.system.torture.programs.worker import watch_tenure
from tests.system.torture.support import checks, histories
from tests.system.torture.support.checks import HostInterval, Verdict
from tests.system.torture.support.clocks import RatedClock, true_ns
from tests.system.torture.support.fault_schedule import CUTS, Fault, Kind, generate_clock, generate_faults
from tests.system.torture.support.records import Notes, newest_note, read_notes
from tests.system.torture.support.registers import Registers

S = 1_000_000_000


def row(client: str, op: str, call: int, ret: int | None, **values: Any) -> histories.Row:
    """Return an operation on a single key. If `ret` is None, its outcome is unknown."""
    given = {"client": client, "number": 0, "key": "k", "op": op, "via": "log", "call": call, "ret": ret}
    return dict.fromkeys(histories.FIELDS) | given | {"ok": ret is not None, "unknown": ret is None} | values


def book(*places: tuple[str, int], **values: Any) -> dict[str, Any]:
    """Return the final state of a member."""
    held = {client: [place] for client, place in places}
    return {"digest": "d", "values": {}, "places": held, "again": [], "epochs_back": []} | values


def kinds(rows: list[histories.Row], **books: dict[str, Any]) -> set[str]:
    """Return the kinds of violation that the state and history checks report."""
    verdict = Verdict()
    checks.judge_states(rows, books, verdict)
    checks.judge_order(rows, books, verdict)
    return {kind for kind, count in verdict.counts.items() if count}


WRITE = row("ann", "w", 1 * S, 2 * S, arg="x", place=7)
BOOK = book(("ann", 7))


def test_a_write_that_is_in_every_state_and_is_read_back_is_not_a_violation():
    read = row("ben", "r", 3 * S, 4 * S, out="x", via="local", place=7.5)
    assert kinds([WRITE, read], a=BOOK, b=BOOK) == set()


def test_an_acknowledged_write_missing_from_one_state_is_reported_as_lost():
    assert kinds([WRITE], a=BOOK, b=book()) == {"lost"}


def test_an_operation_applied_twice_is_reported():
    assert kinds([WRITE], a=BOOK | {"again": [["ann", 0, 9]]}) == {"doubled"}


def test_an_operation_that_no_client_requested_is_reported():
    assert kinds([WRITE], a=book(("ann", 7), ("eve", 8))) == {"unasked"}


def test_diverged_states_are_reported():
    assert kinds([WRITE], a=BOOK, b=BOOK | {"digest": "e"}) == {"diverged"}


def test_a_command_from_an_earlier_epoch_after_one_from_a_later_epoch_is_reported():
    assert kinds([WRITE], a=BOOK | {"epochs_back": [7]}) == {"epochs back"}


def test_a_stale_read_is_reported():
    stale = row("ben", "r", 3 * S, 4 * S, out=None, via="local", place=6.5)
    assert kinds([WRITE, stale], a=BOOK) == {"not linearizable", "order of the log"}


@pytest.mark.parametrize(("out", "places"), [("y", (("ann", 7), ("eve", 8))), ("x", (("ann", 7),))])
def test_an_unanswered_operation_may_or_may_not_have_taken_effect(out, places):
    killed = row("eve", "w", 3 * S, None, arg="y")
    read = row("ben", "r", 5 * S, 6 * S, out=out, via="local", place=places[-1][1] + 0.5)
    assert kinds([WRITE, killed, read], a=book(*places)) == set()


def test_overlapping_host_sessions_are_reported_as_two_hosts():
    verdict = Verdict()
    long = HostInterval("a", 1, 0, 10 * S)
    checks.judge_tenures([long, HostInterval("b", 2, 2 * S, 3 * S), HostInterval("c", 3, 9 * S, 12 * S)], verdict)
    assert verdict.counts["two hosts"] == 2


def test_consecutive_host_sessions_are_not_a_violation():
    verdict = Verdict()
    checks.judge_tenures([HostInterval("a", 1, 0, S), HostInterval("b", 2, S + 1, 2 * S)], verdict)
    assert not verdict.total


def test_two_hosts_in_one_term_are_reported_even_without_overlap():
    verdict = Verdict()
    checks.judge_tenures([HostInterval("a", 1, 0, S), HostInterval("b", 1, 2 * S, 3 * S)], verdict)
    assert verdict.counts["two hosts"] == 1


class FakeHost:
    """A host whose `is_running` returns True for the first `looks` calls."""

    def __init__(self, looks: int) -> None:
        self.epoch = Epoch(Generation(b"g"), Term(3))
        self.looks = looks

    def is_running(self) -> bool:
        self.looks -= 1
        return self.looks >= 0


@pytest.mark.parametrize(("looks", "waits"), [(0, 0), (1, 0), (2, 1), (3, 1), (4, 2)])
def test_a_timestamp_counts_only_if_the_host_was_running_before_and_after_it(tmp_path, looks, waits):
    waited: list[int] = []
    watch_tenure(FakeHost(looks), Notes(tmp_path / "a.tenures"), lambda _: waited.append(true_ns()))  # type: ignore
    noted = checks.tenures_in(tmp_path)
    assert len(waited) == waits
    assert [each.term for each in noted] == ([3] if waits else [])
    assert all(each.since <= each.until <= waited[-1] for each in noted), (
        "a timestamp after the last wait was recorded without confirmation"
    )


def test_a_line_truncated_by_a_kill_is_ignored(tmp_path):
    path = tmp_path / "a.history"
    notes = Notes(path)
    notes.add(client="ann", number=0, key="k", op="w", arg="x", via="log", call=1)
    with path.open("ab") as file:
        file.write(b'{"client":"ann","number":0,"ok":tr')
    assert newest_note(path) == next(read_notes(path))
    assert [(each["unknown"], each["ret"]) for each in histories.join(tmp_path)] == [(True, None)]


def test_the_longest_gap_between_replies_counts_only_fault_free_phases():
    rows = [row("ann", "r", 0, moment * S) for moment in (1, 9, 12, 13)]
    assert checks.longest_gap_s(rows, [(8 * S, 14 * S)]) == 3.0
    assert checks.longest_gap_s(rows, [(2 * S, 8 * S)]) == 6.0


def command(number: int, op: str = "w", term: int = 3, **values: Any) -> bytes:
    asked = {"client": "ann", "number": number, "op": op, "key": "k", "arg": f"v{number}", "term": term}
    return json.dumps(asked | values).encode()


def context(index: int, term: int = 3) -> failover.Context:
    return failover.Context(LogIndex(index), Epoch(Generation(b"g"), Term(term)), None, 0.0)


def test_registers_record_duplicate_commands_and_commands_from_an_earlier_host():
    machine = Registers()
    assert json.loads(machine.apply(command(0), context(5))) == {"out": None, "place": 5}
    assert json.loads(machine.apply(command(0), context(6)))["out"] == "v0"
    machine.apply(command(1, term=4), context(7, 4))
    machine.apply(command(2, term=3), context(8, 4))
    assert machine.again == [("ann", 0, 6)]
    assert machine.epochs_back == [8]
    assert machine.places == {"ann": [5, 7, 8]}


def test_restored_registers_equal_the_original_and_stay_equal():
    one, other = Registers(), Registers()
    one.apply(command(3), context(5))
    pieces = one.snapshot()
    one.apply(command(4, op="cas", arg="v3", arg2="z"), context(6))
    other.restore(pieces)
    assert other.values == {"k": "v3"}, "the snapshot includes a later command"
    other.apply(command(4, op="cas", arg="v3", arg2="z"), context(6))
    assert (one.digest(), one.values, one.places) == (other.digest(), other.values, other.places)


def test_a_seed_reproduces_its_fault_schedule_which_includes_every_kind_of_fault():
    storm = generate_faults(random.Random(7), 5, 14.0)
    assert storm == generate_faults(random.Random(7), 5, 14.0)
    assert {stroke.kind for stroke in storm} == set(Kind)
    assert [stroke.at_s for stroke in storm] == sorted(stroke.at_s for stroke in storm)


def test_a_fault_aimed_at_the_host_hits_the_current_host():
    stroke = Fault(0.0, Kind.KILL, 1.0, True, (3, 1, 0, 2, 4), 2)
    assert stroke.struck(0) == (0, 1)
    assert stroke.struck(0, down=(0, 1))[0] not in (0, 1)
    assert stroke.struck(None) == (3, 1)


@pytest.mark.parametrize("kind", [kind for kind in CUTS if kind is not Kind.UNPLUG])
def test_a_partition_never_cuts_a_member_off_from_itself_and_has_the_right_symmetry(kind):
    for places in ((0, 1, 2, 3, 4), (4, 2, 0, 3, 1)):
        pairs = set(Fault(0.0, kind, 1.0, False, places, 1).pairs(None))
        assert pairs and all(who != other for who, other in pairs)
        assert ({(other, who) for who, other in pairs} == pairs) is (kind is not Kind.ONE_WAY)


def test_clock_rates_stay_within_the_drift_that_promises_assume():
    rates = {generate_clock(random.Random(seed))["rate"] for seed in range(50)}
    assert {0.9, 1.0, 1.1} < rates
    assert all(0.9 <= rate <= 1.1 for rate in rates)
    clock = RatedClock(1.1, 1000.0)
    assert clock.deadline_to_sleep_time(clock() + 1.1) == pytest.approx(1.0, abs=0.01)
