"""Bugs that are temporarily patched into complete members, and that the full-stack simulator must detect."""

from dataclasses import replace

import pytest
import trio

from failover.events import StopHost
from failover.messages import Verdict
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.requests.host_session import HostSession, Request
from failover.node.requests.reads import ReadBarriers
from failover.node.runtime.engine import Engine
from failover.node.runtime.event_queue import EventQueue
from failover.raft.core import Core
from failover.raft.member_state import MemberState
from failover.raft.survivor import Survivor
from failover.rooms.host.checkpoints import Checkpoints
from failover.rooms.protocol.streamed import StreamedState
from failover.state.deduplication import IdempotencyTable
from failover.state.replica import Replica
from failover.storage.memory import MemoryStorage
from failover.storage.sqlite import SqliteStorage
from failover.testing.simulation.faults import FaultKind, Faults
from tests.simulation.support.core_bugs import (
    any_exit_notice_is_believed,
    restart_forgets_promises,
    votes_while_promised,
)
from tests.simulation.support.planted import FORKS, STACK, STREAMS, Bug


def silence_counts_as_an_exit(patch: pytest.MonkeyPatch) -> None:
    membership_alone = Survivor.membership_alone

    def without_proof(self, membership):
        exited, self.exited = self.exited, frozenset(self._peers)
        alone, self.exited = membership_alone(self, membership), exited
        return alone

    patch.setattr(Survivor, "membership_alone", without_proof)


def reply_before_commit(patch: pytest.MonkeyPatch) -> None:
    propose = Request.propose

    async def hasty(self, command=None):
        await propose(self, command)
        self._session._send_answer(self.caller, Verdict.APPLIED, b"1")

    patch.setattr(Request, "propose", hasty)


def read_waits_for_nothing(patch: pytest.MonkeyPatch) -> None:
    async def at_once(self):
        await trio.lowlevel.checkpoint()

    patch.setattr(ReadBarriers, "barrier", at_once)


def answers_before_they_are_stored(patch: pytest.MonkeyPatch) -> None:
    write = Engine._write

    def hasty(self, change, messages_after, now):
        self._send(messages_after, now)
        return write(self, change, (), now)

    patch.setattr(Engine, "_write", hasty)


def incarnation_is_not_stored(patch: pytest.MonkeyPatch) -> None:
    for storage in (MemoryStorage, SqliteStorage):
        patch.setattr(storage, "begin_incarnation", lambda self, at_least: (1, 2))


def keys_are_forgotten(patch: pytest.MonkeyPatch) -> None:
    patch.setattr(IdempotencyTable, "add", lambda self, member, mark, reply: None)


def snapshot_is_restored_one_too_early(patch: pytest.MonkeyPatch) -> None:
    restore = Replica.restore

    def shifted(self, index, chunks):
        restore(self, index, chunks)
        self.machine._items.pop()

    patch.setattr(Replica, "restore", shifted)


def end_of_tenure_is_not_told(patch: pytest.MonkeyPatch) -> None:
    put = EventQueue.put

    def sometimes(self, event):
        if not isinstance(event, StopHost) or event.reason == "closed":
            put(self, event)

    patch.setattr(EventQueue, "put", sometimes)


def witness_hosts(patch: pytest.MonkeyPatch) -> None:
    """A witness becomes host, although it has no application."""
    patch.setattr(MemberState, "is_witness", property(lambda self: False))


def clock_is_read_before_the_socket(patch: pytest.MonkeyPatch) -> None:
    step, receive = Engine._step, Core.receive
    readings: dict[Core, float] = {}

    def remembered(self, began_at):
        readings[self._core] = began_at
        step(self, began_at)

    patch.setattr(Engine, "_step", remembered)
    patch.setattr(Core, "receive", lambda self, sender, message, _: receive(self, sender, message, readings[self]))


def read_numbers_restart_at_one(patch: pytest.MonkeyPatch) -> None:
    create = ReadBarriers.__init__

    def from_one(self, context):
        create(self, context)
        self._last_number = 0

    patch.setattr(ReadBarriers, "__init__", from_one)


def host_does_not_check_its_lease(patch: pytest.MonkeyPatch) -> None:
    """After a pause, the host reads its state before it learns that it is no longer host."""
    patch.setattr(HostSession, "check", lambda self: None)


def side_without_a_quorum_gives_up(patch: pytest.MonkeyPatch) -> None:
    """After five seconds without a quorum, a member joins any side that has a host, as in version 0.3.0."""
    facts_about = GenerationMeetings.facts_about

    def safe_if_paused(self, theirs, comparison):
        facts = facts_about(self, theirs, comparison)
        is_paused = (facts.no_quorum_s or 0.0) >= 5.0
        return replace(facts, is_safe_to_leave=facts.is_safe_to_leave or is_paused)

    patch.setattr(GenerationMeetings, "facts_about", safe_if_paused)


def unapplied_moves_do_not_count(patch: pytest.MonkeyPatch) -> None:
    """A restarted member applies nothing without a quorum, so it believes that it has nothing to lose."""
    patch.setattr(Replica, "preview_moves", lambda self, entries: [])


def uncommitted_state_is_adopted(patch: pytest.MonkeyPatch) -> None:
    """A new host continues from a streamed state whose moves, timers or events are not in the log."""
    patch.setattr(StreamedState, "can_adopt", StreamedState.can_show)


def ticks_never_wait_for_the_log(patch: pytest.MonkeyPatch) -> None:
    """A host keeps streaming while nothing is committed."""
    patch.setattr(Checkpoints, "is_far_ahead", lambda *_: False)


PAUSES = Faults(
    every_s=0.3,
    kinds=frozenset(
        {FaultKind.PAUSE_HOST, FaultKind.HEAL, FaultKind.CRASH, FaultKind.RESTART, FaultKind.CUT_HOST}
    ),
)
ALL_CRASH = Faults(every_s=0.5, kinds=frozenset({FaultKind.CRASH_ALL}))
"""Crashes all computers at once; each restarts within a second."""

PAIR = {
    "members": 2,
    "witness": False,
    "survivor_continues": True,
    "faults": Faults(every_s=0.4, kinds=frozenset({FaultKind.CUT_HOST, FaultKind.HEAL}), sqlite_fraction=0.0),
}
HUNG_DISKS = Faults(kinds=frozenset({FaultKind.HANG_DISK}), sqlite_fraction=0.0)
STACK_BUGS = (
    Bug(uncommitted_state_is_adopted, STREAMS, 1),
    Bug(ticks_never_wait_for_the_log, STREAMS, 0, {"faults": HUNG_DISKS}),
    Bug(side_without_a_quorum_gives_up, FORKS),
    Bug(unapplied_moves_do_not_count, FORKS, 22),
    Bug(silence_counts_as_an_exit, STACK, 0, PAIR),
    Bug(clock_is_read_before_the_socket, STACK, 2),
    Bug(read_numbers_restart_at_one, STACK, 21),
    Bug(witness_hosts, STACK, 0, {"members": 2, "witness": True}),
    Bug(votes_while_promised, STACK, 2, {"members": 3, "faults": PAUSES}),
    Bug(restart_forgets_promises, STACK, 0, {"members": 3, "faults": ALL_CRASH}),
    Bug(any_exit_notice_is_believed, STACK),
    Bug(reply_before_commit, STACK),
    Bug(read_waits_for_nothing, STACK, 10),
    Bug(answers_before_they_are_stored, STACK),
    Bug(incarnation_is_not_stored, STACK),
    Bug(keys_are_forgotten, STACK, 1),
    Bug(snapshot_is_restored_one_too_early, STACK, 1),
    Bug(end_of_tenure_is_not_told, STACK, 1),
    Bug(host_does_not_check_its_lease, STACK, 22, {"members": 3, "faults": PAUSES}),
)
