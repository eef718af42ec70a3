"""A cluster of cores in virtual time: processes that crash, pause and drift, and checkers that watch them.

Scripts and the seeded simulation share this. Each adds its own network and disk timing.
"""

from abc import abstractmethod
from collections.abc import Callable
from functools import partial
from typing import Self

from failover.ids import LogIndex, MemberId, Term
from failover.raft.effects import Effects, HardState
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.raft.timing import Timing
from failover.testing.checkers import (
    DurableOnQuorum,
    MonotonicIndexes,
    OneHistory,
    OneLeaderPerTerm,
    Violation,
)
from failover.testing.simulation.simulated_disk import DurableState
from failover.testing.simulation.virtual_time import Action, VirtualTime
from tests.simulation.support.core.driver import Driver
from tests.support.core_checkers import ElectedByQuorum, OneHost, WitnessesNeverHost

TICK_SLACK_S = 1e-9
"""A tick runs this long after its deadline, so that rounding cannot make it early."""
TRANSFER_TIMEOUT_S = 0.5
"""A snapshot transfer that did not arrive is reported as failed after this long."""


class Process(Driver):
    """A member's process, which has a clock of its own and can crash or be paused."""

    def __init__(self, world: CoreWorld, me: MemberId, disk: DurableState) -> None:
        super().__init__(me, disk, world.timing)
        self.world = world
        self.alive = False
        self.life = 0
        """Incremented by each start and each crash, which cancels everything scheduled before."""
        self.paused_until = 0.0
        self.rate, self.clock_origin = 1.0, 0.0
        self._backlog: list[Action] = []
        """Actions that became due while the process was paused."""

    @property
    def is_running(self) -> bool:
        """Whether the process is alive and not paused."""
        return self.alive and self.paused_until <= self.world.now

    def clock(self) -> float:
        return self.clock_origin + self.world.now * self.rate

    def true_time(self, local: float) -> float:
        """Return the true time at which this member's clock shows `local`."""
        return (local - self.clock_origin) / self.rate

    def load(self, dice: Callable[[], float]) -> None:
        self.life += 1
        self.alive, self.paused_until = True, 0.0
        self._backlog = []
        super().load(dice)

    def crash(self) -> None:
        """Kill the process. Writes that are not durable yet are lost."""
        self.life += 1
        self.alive = False
        self.world.one_host.ends(self.me)

    def later(self, seconds: float, action: Action) -> None:
        """Schedule `run_when_awake`, unless the process has crashed by then."""
        self.world.after(seconds, partial(self.run_when_awake, action, self.life))

    def run_when_awake(self, action: Action, life: int) -> None:
        """Run an action now, or after the current pause. Drop it if it belongs to an earlier life."""
        if life != self.life:
            return
        if self._backlog or not self.is_running:
            self._backlog.append(action)
        else:
            action()

    def run_backlog(self) -> None:
        backlog, self._backlog = self._backlog, []
        for action in backlog:
            action()

    def round(self) -> Self:
        super().round()
        self.schedule_tick(self.true_time(self.effects.deadline))
        return self

    @abstractmethod
    def schedule_tick(self, when: float) -> None:
        """Arrange for a tick at a true time, which may be infinite or already past."""

    def observe(self, effects: Effects) -> None:
        self.world.observe(self, effects)

    def report_host_stopped(self) -> None:
        self.world.one_host.ends(self.me)
        super().report_host_stopped()


class CoreWorld[P: Process](VirtualTime):
    """The members of one cluster, and the safety properties that are checked after each of their steps."""

    def __init__(self, timing: Timing) -> None:
        super().__init__()
        self.timing = timing
        self.members: dict[MemberId, P] = {}
        self.one_host, self.one_leader, self.one_history = OneHost(), OneLeaderPerTerm(), OneHistory()
        self.one_vote, self.only_forwards, self.held_by_quorum = (
            ElectedByQuorum(),
            MonotonicIndexes(),
            DurableOnQuorum(),
        )
        self.witnesses_never_host = WitnessesNeverHost()
        self.leaderships: set[tuple[MemberId, Term]] = set()

    def new_disk(self, term: int = 0, *entries: Entry) -> DurableState:
        """Return the disk of a member that has seen `term` and has not voted in it."""
        hard_state = HardState(Term(term), None, self.timing.promise_ceiling_first_s)
        return DurableState(hard_state, {entry.index: entry for entry in entries})

    def found(self, membership: Membership) -> Entry:
        """Return the first entry of a cluster with this membership, and prepare the checkers for it."""
        self.witnesses_never_host.witnesses.update(membership.witnesses)
        self.one_history.membership = membership
        return Entry(LogIndex(1), Term(1), b"found", membership)

    def observe(self, member: P, effects: Effects) -> None:
        """Show the checkers what a member has just decided, before it is executed."""
        core, log = member.core, member.core.log
        if core.host_term is not None:
            self._observe_host(member, effects)
        if core._leader_role is not None:
            self._observe_leader(member)
        self.one_history.applies(member.me, effects.apply)
        if effects.become_host is not None:
            self.one_history.hosts(member.me, effects.become_host, core.applied_index)
        self.only_forwards.observe(member.me, member.life, core.term, core.commit_index, core.applied_index)
        if not (  # the invariant that failover/raft/log.py documents
            log.base_index <= log.snapshot_index <= core.applied_index <= core.commit_index <= log.last_index
            or (log.base_index == 0 and log.snapshot is None)
        ):
            raise Violation(f"indexes out of order: {self.picture()}")
        if not core._state.disk_progress.durable_index <= log.last_index:
            raise Violation(f"{member.me!r} has a durable index beyond the end of its log, {log.last_index}")

    def _observe_host(self, member: P, effects: Effects) -> None:
        until = member.core.lease_until
        if until <= member.clock():
            raise Violation(f"{member.me!r} still hosts at the end of its lease")
        if effects.become_host is not None:
            self.witnesses_never_host.begins(member.me, effects.become_host)
            self.one_host.begins(member.me, effects.become_host, self.now, member.true_time(until))
        else:
            self.one_host.lease_moved(member.me, self.now, member.true_time(until))

    def _observe_leader(self, member: P) -> None:
        core, log = member.core, member.core.log
        assert log.membership is not None
        self.one_leader.leads(member.me, core.term)
        self.one_vote.leads(member.me, core.term)
        if (member.me, core.term) not in self.leaderships:
            self.leaderships.add((member.me, core.term))
            self.one_vote.is_elected(member.me, core.term, log.membership)
            tail = log.between(log.base_index, log.last_index)
            self.one_history.leads(member.me, core.term, log.last_index, tail)
        if self.held_by_quorum.is_unchecked(core.commit_index):
            index, term = core.commit_index, log.term_at(core.commit_index)
            assert term is not None
            holders = [each.me for each in self.members.values() if each.disk.holds(index, term)]
            # A membership change appended in this round was not yet in force when the entry was committed.
            before = log.membership_at(index)
            memberships = (log.membership, before.membership if before else log.membership)
            self.held_by_quorum.commits(member.me, index, memberships, holders)

    def picture(self) -> str:
        """Summarize every member, for failure messages."""
        return "; ".join(
            f"{m.me!r} {'up' if m.alive else 'down'} {m.core.role.value} term {m.core.term} "
            f"log {m.core.log.base_index}..{m.core.log.last_index} commit {m.core.commit_index} "
            f"tenure {m.core.host_term}"
            for m in self.members.values()
        )
