"""Connects the simulated members to the invariant checkers.

The observer intercepts method calls inside each member, and inspects the member's state after every simulation
step. The observer then passes this information to the checkers. The members and the checkers therefore need not
depend on each other.
"""

import zlib
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any

from failover.events import (
    BecomeHost,
    Event,
    HostChanged,
    MemberConnected,
    MemberDisconnected,
    MemberJoined,
    MemberLeft,
    QuorumLost,
    QuorumRegained,
    Rejoined,
    StateDiverged,
    StopHost,
    Stopped,
)
from failover.ids import Epoch, LogIndex, MemberId, Term
from failover.raft.messages import Entry, HeartbeatResponse, Message
from failover.raft.status import Role
from failover.state.log_records import KeyedCommand, NewGeneration, SystemCommand
from failover.testing.checkers import (
    DurableOnQuorum,
    MonotonicIndexes,
    OneHistory,
    OneLeaderPerTerm,
    OneVotePerTerm,
    Violation,
)
from failover.testing.simulation.bounds import check_bounds
from failover.testing.simulation.computer import Computer, MemberProcess, core_of
from failover.testing.simulation.member_checkers import (
    DIVERGENCE_HINT,
    AloneOnlyAfterAnExit,
    EventsInOrder,
    ExactlyOnce,
    FreshReads,
    OneHostSession,
    PromisesKept,
    SameStates,
)
from failover.testing.simulation.world import World

if TYPE_CHECKING:
    from failover.node.components import Components

BOUNDS_EVERY = 200
"""Number of simulation steps between two checks that a member's queues and tables are within their limits."""
HOST_CHANGE_CAUSES = {
    "handed over": ", because the previous host stepped down",
    "crashed": ", because the previous host crashed",
    "silent": ", because the previous host stopped responding",
}
"""How the trace explains each `HostChanged.cause`. The first host that a member sees needs no explanation."""


class Observer:
    """Observes all members of one simulation and reports their actions to the invariant checkers.

    Args:
        world: The simulation that the members run in.
        computers: The simulation's live list of computers, which grows as members join.
        digest_every: Number of log entries between comparisons of the members' state digests.
    """

    def __init__(self, world: World, computers: Sequence[Computer], digest_every: int) -> None:
        self.world = world
        self._computers = computers
        self.one_host_session, self.once, self.same_states = OneHostSession(), ExactlyOnce(), SameStates()
        self.one_leader, self.one_history, self.one_vote = OneLeaderPerTerm(), OneHistory(), OneVotePerTerm()
        self.monotonic, self.held, self.promises = MonotonicIndexes(), DurableOnQuorum(), PromisesKept()
        self.alone = AloneOnlyAfterAnExit()
        self.digest = 0
        """A running checksum of everything observed. Identical runs produce the same value."""
        self._digest_every = digest_every
        self._host_sessions: dict[MemberProcess, Any] = {}
        """Maps each live process that has been host to its most recent host session.

        A host session is an uninterrupted period in which one member is the host.
        """
        self._led: set[tuple[MemberId, Term]] = set()
        self._seen: dict[MemberProcess, tuple[object, ...]] = {}
        self._steps = 0

    @property
    def tenures(self) -> int:
        """How often a member has become the host."""
        return self.one_host_session.tenures

    @property
    def committed(self) -> int:
        """How many log entries have been committed."""
        return len(self.one_history.committed)

    # --- process start and exit ---

    def begins(self, process: MemberProcess, node: Components) -> None:
        """Start observing a new member.

        Several of the member's internal methods are wrapped, so that each call also notifies the checkers.
        """
        loop, server, replica, me = node.loop, node.server, node.replica, node.context.me
        self._before(process, server, "begin", lambda term: self._becomes_host(process, node, term))
        self._after(process, server, "begin", lambda *_: self._has_become_host(process, node))
        self._before(process, node.engine, "_send", lambda messages, *_: self._on_send(process, node, messages))
        self._before(process, node.snapshots, "send", lambda *_: self.world.happened.update(["snapshot sent"]))
        self._after(process, loop, "propose", lambda index, *_: self._proposed(process, node, index))
        self._before(process, replica, "_apply_to_machine", self._machine_applies)
        self._after(process, replica, "apply", lambda *result: self._applied(process, node, *result))
        self._after(process, replica, "restore", lambda _, index, *__: self._restored(process, node, index))
        self._before(
            process,
            node.requests,
            "_resolve",
            lambda pending, reply, *_: self._answered(me, node, pending, reply),
        )
        reads, fresh = node.reads, FreshReads()
        self._before(
            process,
            reads,
            "barrier",
            lambda: fresh.begins(reads._last_number + 1, len(self.one_history.committed)),
        )
        self._after(process, reads, "on_response", lambda *call: self._read_answered(node, fresh, call[-1].number))
        events = EventsInOrder()
        node.context.events.add_wake_callback(
            lambda: self.world.run_checker(self._on_event, process, node, events)
        )
        if core_of(node).applied_index > 0:
            self._restored(process, node, core_of(node).applied_index)

    def ends(self, process: MemberProcess) -> None:
        """Stop observing a process that has exited.

        A helper process, the watchdog, may report the exit to the other members. If the exited process was the
        leader, that report releases its followers from their promises not to vote for another leader.
        """
        self._host_sessions.pop(process, None)
        self._seen.pop(process, None)
        if process.sends_exit_notice and process.node is not None:
            self.promises.on_exit_notice(process.node.context.me)
            self.alone.exited.add(process.node.context.me)

    def _before(self, process: MemberProcess, part: object, name: str, hook: Callable[..., None]) -> None:
        call = getattr(part, name)

        def looked_at(*arguments: Any, **options: Any) -> Any:
            if process.is_alive:
                self.world.run_checker(hook, *arguments, **options)
            return call(*arguments, **options)

        setattr(part, name, looked_at)

    def _after(self, process: MemberProcess, part: object, name: str, hook: Callable[..., None]) -> None:
        call = getattr(part, name)

        def looked_at(*arguments: Any, **options: Any) -> Any:
            result = call(*arguments, **options)
            if process.is_alive:
                self.world.run_checker(hook, result, *arguments, **options)
            return result

        setattr(part, name, looked_at)

    # --- after each step ---

    def stepped(self, process: MemberProcess) -> None:
        """Run the invariant checks after a process has run its ready tasks."""
        node = process.node
        if node is None:
            return
        core = core_of(node)
        seen = (
            core.term,
            core.commit_index,
            core.applied_index,
            core.log.last_index,
            core.role is not Role.LEADER,
        )
        if self._seen.get(process) != seen:
            self._seen[process] = seen
            self._changed(process, node)
        if len(self._host_sessions) > 1:
            self.check_single_host()
        self._steps += 1
        if self._steps % BOUNDS_EVERY == 0:
            check_bounds(node)

    def _changed(self, process: MemberProcess, node: Components) -> None:
        core, me, log = core_of(node), node.context.me, core_of(node).log
        self.monotonic.observe(me, process.computer.lives, core.term, core.commit_index, core.applied_index)
        if not (
            log.base_index <= log.snapshot_index <= core.applied_index <= core.commit_index <= log.last_index
            or (log.base_index == 0 and log.snapshot_index == 0)
        ):
            raise Violation(
                "a member's log indexes must satisfy snapshot <= applied <= commit <= last, got "
                f"{process.computer.describe()}"
            )
        if core.role is Role.LEADER:
            self._leads(node)
        line = f"{self.world.time.now:.9f} {process.computer} {self._seen[process]} {core.role.value}"
        self.digest = zlib.crc32(line.encode(), self.digest)
        if self.world.program.traces_raft:
            self.world.trace(process.computer.describe())

    def _leads(self, node: Components) -> None:
        core, me, log = core_of(node), node.context.me, core_of(node).log
        self.one_leader.leads(me, core.term)
        self.one_vote.leads(me, core.term)
        if (me, core.term) not in self._led:
            self._led.add((me, core.term))
            self.world.happened["elected"] += 1
            self.world.happened["witness led"] += node.replica.is_witness
            tail = log.between(log.base_index, log.last_index)
            self.one_history.leads(me, core.term, log.last_index, tail)
        if self.held.is_unchecked(core.commit_index):
            index, term = core.commit_index, log.term_at(core.commit_index)
            assert term is not None and log.membership is not None
            holders = [c.member for c in self._computers if c.member is not None and c.disk.holds(index, term)]
            before = log.membership_at(index)
            memberships = (log.membership, before.membership if before else log.membership)
            self.held.commits(me, index, memberships, holders)

    # --- hosts ---

    def check_single_host(self) -> None:
        """Check that at most one member considers itself the host.

        Each member's lease is judged by that member's own clock. Paused members are included.
        """
        self.one_host_session.run(
            (process.node.context.me, session.epoch)
            for process, session in self._host_sessions.items()
            if process.node is not None and session.is_running()
        )

    def host(self) -> MemberProcess | None:
        """Return the current host's process. Return None if there is no host or the host is paused."""
        for process, session in self._host_sessions.items():
            if process.is_running and session.is_running():
                return process
        return None

    def _becomes_host(self, process: MemberProcess, node: Components, term: Term) -> None:
        assert node.replica.cluster_info is not None
        if node.replica.is_witness:
            raise Violation(f"{process.computer} is a witness but became host in term {term}")
        # If a pause has outlasted the lease, this session never acts, and a later one may already have begun.
        if node.engine.lease[0] == term and process.clock.now() < node.engine.lease[1]:
            self.one_host_session.begins(node.context.me, Epoch(node.replica.cluster_info.generation, term))
        self.one_history.hosts(node.context.me, term, core_of(node).applied_index)

    def _has_become_host(self, process: MemberProcess, node: Components) -> None:
        self._host_sessions[process] = node.server.session
        self.check_single_host()

    def _proposed(self, process: MemberProcess, node: Components, index: LogIndex | None) -> None:
        """Check that the host did not accept a proposed command after its lease had expired.

        `index` is the command's log index, or None if the host rejected the command. A pause between the check
        of the lease and the append is exempt: no code can rule it out, and Raft keeps the log consistent anyway.
        """
        session, was_paused = node.server.session, process.resumed_in_step_at == self.world.time.now
        if index is not None and session is not None and not session.is_running() and not was_paused:
            raise Violation(f"{process.computer} accepted a command after its lease expired")
        self.check_single_host()

    def _on_event(self, process: MemberProcess, node: Components, order: EventsInOrder) -> None:
        if process.is_alive:
            event = node.context.events._events[-1]
            session = node.server.session
            order.on_event(event, session.epoch if session is not None and session.is_running() else None)
            self._record_event(process, event)

    def _record_event(self, process: MemberProcess, event: Event) -> None:
        self.world.happened[type(event).__name__] += 1
        if isinstance(event, StopHost):
            self.world.happened[f"stopped: {event.reason}"] += 1
        self.world.trace(f"{process.computer} emits {type(event).__name__}{_details(event)}")
        if isinstance(event, StopHost | Stopped) and event.error is not None:
            self.world.last_error = f"{type(event.error).__name__} on {process.computer}: {event.error}"
        if isinstance(event, StateDiverged):
            raise Violation(f"{process.computer} emitted {event}: the members' states differ. {DIVERGENCE_HINT}")
        if isinstance(event, MemberLeft):
            for computer in self._computers:
                computer.is_gone |= computer.member == event.member

    # --- log, state, requests ---

    def _on_send(
        self, process: MemberProcess, node: Components, messages: Iterable[tuple[MemberId, Message]]
    ) -> None:
        me, now = node.context.me, self.world.time.now
        for to, message in messages:
            self.one_vote.on_send(me, to, message)
            self.promises.on_send(me, to, message, now)
            if isinstance(message, HeartbeatResponse):
                self.promises.check_withheld(me, core_of(node)._state.promise.until() - process.clock.now(), now)

    def _machine_applies(self, entry: Entry, record: Any) -> None:
        if record.caller is not None:
            self.once.on_apply(record.caller, entry.index, _key(record))

    def _applied(
        self, process: MemberProcess, node: Components, reply: bytes | None, entry: Entry, record: object
    ) -> None:
        is_witness, caller = node.replica.is_witness, getattr(record, "caller", None)
        if caller is not None and reply is not None and not isinstance(record, SystemCommand) and not is_witness:
            self.once.replied(caller, reply, _key(record))
        if entry.membership is not None and entry.index > len(self.one_history.committed):
            self.world.happened["membership changed"] += 1
            before = self.one_history.membership
            if (
                before is not None
                and not isinstance(record, NewGeneration)
                and self.alone.commits(before, entry.membership)
            ):
                self.world.happened["continued alone"] += 1
        self.one_history.applies(node.context.me, (entry,))
        if entry.index % self._digest_every == 0 and not is_witness:
            digest = process.machine.digest()
            self.same_states.is_at(node.context.me, entry.index, digest)
            self.digest = zlib.crc32(digest, self.digest)

    def _restored(self, process: MemberProcess, node: Components, index: LogIndex) -> None:
        self.world.happened["restored from a snapshot"] += 1
        self.world.happened["witness restored"] += node.replica.is_witness
        if index % self._digest_every == 0 and not node.replica.is_witness:
            self.same_states.is_at(node.context.me, index, process.machine.digest())

    def _read_answered(self, node: Components, fresh: FreshReads, number: int) -> None:
        if (read := node.reads._reads.get(number)) is not None and read.index is not None:
            fresh.waits_for(number, read.index)

    def _answered(self, me: MemberId, node: Components, pending: Any, reply: bytes | None) -> None:
        if reply is not None and not pending.is_system and not pending.done.is_set():
            self.once.answers(me, node.requests._session, pending.number, reply, pending.key)


def _details(event: Event) -> str:
    """Return what the trace shows after an event's name. Members appear by name, because the trace has no IDs."""
    match event:
        case HostChanged():
            return f": the host is {event.name or 'another member'}{HOST_CHANGE_CAUSES.get(event.cause, '')}"
        case MemberJoined() | MemberLeft() | MemberConnected() | MemberDisconnected():
            return f": {event.name}"
        case StopHost(error=error) | Stopped(error=error) if error is not None:
            return f": {type(error).__name__}: {error}"
        case StopHost():
            return f": {event.reason}"
        case QuorumLost():
            return ": too few members are reachable, so the game pauses"
        case QuorumRegained():
            return ": the game continues"
        case Rejoined():  # without its temporary paths, which differ in a replay
            return f": {event.kept_entries} moves were given up"
        case BecomeHost() | Stopped():
            return ""
    return str(event).removeprefix(type(event).__name__)


def _key(record: object) -> bytes | None:
    """Return the request's idempotency key, or None if it has no key."""
    return record.mark.key if isinstance(record, KeyedCommand) else None
