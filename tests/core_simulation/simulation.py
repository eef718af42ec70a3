"""Real cores over a simulated network, simulated disks, clocks and processes, with checkers looking on.

One seed gives everything. Time is virtual: an hour takes as long as its events. The network delays, loses,
doubles and reorders; disks are slow, and lose at a crash what was not synced; clocks run up to 10 % fast or slow;
processes crash, pause and restart; links break in one direction or both. When that happens is the business of a
`Schedule`; this file only makes it possible.
"""

from __future__ import annotations

import random
import zlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, fields
from functools import partial

from failover.ids import MemberId, Term
from failover.raft.effects import Effects
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, AppendResponse, HeartbeatResponse, Message, VoteResponse
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.testing.checkers import NoProgress
from tests.core_driver.world import CoreWorld
from tests.core_simulation.member import SimulatedMember
from tests.core_simulation.rules import CoreRules


@dataclass(frozen=True, slots=True, kw_only=True)
class Faults:
    """What may go wrong at any moment; seconds and probabilities."""

    delay_s: tuple[float, float] = (0.0001, 0.001)
    late: float = 0.0
    """So many messages take up to `late_s`: they are overtaken by others."""
    late_s: float = 0.2
    loss: float = 0.0
    double: float = 0.0
    disk_s: tuple[float, float] = (0.0002, 0.002)
    unwind_s: tuple[float, float] = (0.0, 0.02)
    """How long a server function takes to end."""
    clock_rates: tuple[float, ...] = (1.0,)
    crash_after_vote: float = 0.0
    """So many members crash as soon as they have given a vote, and start again."""
    crash_after_answer: float = 0.0
    """So many answers to appends are the last thing that their receiver hears before it crashes."""
    slow_answers: float = 0.0
    """So many answers to heartbeats are late, and little else."""
    entries_lost: float = 0.0
    """On so many links nothing large passes in a term: heartbeats and votes do, entries do not."""
    watchdogs: float = 0.0
    """The share of processes that send an exit notice when they crash."""


class CoreSimulation(CoreWorld[SimulatedMember]):
    """A cluster in virtual time, with its checkers."""

    def __init__(
        self,
        seed: int,
        members: int,
        *,
        timing: Timing | None = None,
        faults: Faults | None = None,
        learners: int = 0,
        witnesses: int = 0,
        trace: Callable[[str], None] | None = None,
    ) -> None:
        super().__init__(timing or Settings.wired().timing)
        self.random = random.Random(seed)
        self.faults = faults or Faults()
        self.sent: Counter[MemberId] = Counter()
        """Messages that each member put on the network."""
        self.happened: Counter[str] = Counter()
        """What was exercised, for those who ask whether a run was worth anything."""
        self.digest = 0
        """A checksum over all that was observed: equal runs have equal ones."""
        self._trace = trace
        self.cut: set[tuple[MemberId, MemberId]] = set()
        """Links (from, to) that carry nothing."""
        self.exit_secrets: list[bytes] = []
        """The secrets that watchdogs have revealed."""
        self._swallow: dict[tuple[MemberId, MemberId, Term], bool] = {}
        ids = [MemberId(b"%c" % (97 + i)) for i in range(members + learners)]
        membership = Membership(
            voters=frozenset(ids[:members]),
            learners=frozenset(ids[members:]),
            witnesses=frozenset(ids[members - witnesses : members]),
        )
        founding = self.found(membership)
        self.rules = CoreRules(self.members, membership, self.timing)
        self.members |= {me: SimulatedMember(self, me, self.new_disk(1, founding)) for me in ids}
        for member in self.members.values():
            member.start()

    def add_member(self, *, is_witness: bool = False) -> MemberId:
        """Make another process, with an empty disk and an id that nobody had."""
        me = MemberId(b"%c" % (97 + len(self.members)))
        if is_witness:
            self.witnesses_never_host.witnesses.add(me)
        self.members[me] = SimulatedMember(self, me, self.new_disk())
        self.members[me].start()
        return me

    # --- time and network ---

    def between(self, limits: tuple[float, float]) -> float:
        """Draw a duration."""
        return self.random.uniform(*limits)

    def send(self, sender: MemberId, to: MemberId, message: Message) -> bool:
        """Put a message on the network: it arrives once, twice, late or never; returns whether it ever will."""
        self.sent[sender] += 1
        self.one_vote.on_send(sender, to, message)
        self.rules.sends(self.members[sender], to, message)
        if self.faults.crash_after_vote and isinstance(message, VoteResponse) and message.granted:
            self._perhaps_crash(self.members[sender])
        if (sender, to) in self.cut or to not in self.members or not self.members[to].alive:
            return False
        if (
            self.faults.entries_lost
            and isinstance(message, AppendEntries)
            and self._is_swallowed(sender, to, message)
        ):
            return False
        faults, dice = self.faults, self.random.random
        copies = 1 + (faults.double > 0 and dice() < faults.double)
        if copies > 1:
            self.happened["doubled"] += 1
        arrives = False
        for _ in range(copies):
            if faults.loss and dice() < faults.loss:
                self.happened["lost"] += 1
                continue
            delay = self.between(faults.delay_s)
            late = max(faults.late, faults.slow_answers) if isinstance(message, HeartbeatResponse) else faults.late
            if late and dice() < late:
                self.happened["late"] += 1
                delay += self.random.uniform(0, faults.late_s)
            receiver = self.members[to]
            receiver.later(delay, partial(receiver.receive, sender, message))
            arrives = True
            if self.faults.crash_after_answer and isinstance(message, AppendResponse) and message.success:
                self._perhaps_crash_after(receiver, delay)
        return arrives

    def _perhaps_crash(self, member: SimulatedMember) -> None:
        if self.random.random() < self.faults.crash_after_vote:
            self.happened["crashed after a vote"] += 1
            self.at(self.now, partial(self._restart, member, member.life))

    def _perhaps_crash_after(self, member: SimulatedMember, delay: float) -> None:
        if self.random.random() < self.faults.crash_after_answer:
            self.happened["crashed after an answer"] += 1
            self.at(self.now + delay, partial(self._restart, member, member.life))

    def _is_swallowed(self, sender: MemberId, to: MemberId, message: AppendEntries) -> bool:
        """Whether this link carries no entries in this term."""
        link = (sender, to, message.term)
        if link not in self._swallow:
            self._swallow[link] = self.random.random() < self.faults.entries_lost
        self.happened["entries lost"] += self._swallow[link]
        return self._swallow[link]

    def _restart(self, member: SimulatedMember, life: int) -> None:
        still_goes_wrong = self.faults.crash_after_vote or self.faults.crash_after_answer
        if member.life == life and still_goes_wrong:
            member.crash()
            member.start()

    def run_until(self, condition: Callable[[], bool], limit_s: float) -> float:
        try:
            return super().run_until(condition, limit_s)
        except NoProgress as error:
            raise NoProgress(f"{error}: {self.picture()}") from None

    # --- looking on ---

    def host(self) -> SimulatedMember | None:
        """The member whose tenure runs, as far as itself knows; a paused or dead one does not count."""
        hosts = [m for m in self.members.values() if m.is_running and m.core.host_term is not None]
        return max(hosts, key=lambda m: m.core.term, default=None)

    def leader(self) -> SimulatedMember | None:
        """The running member that leads the highest term."""
        leaders = [m for m in self.members.values() if m.is_running and m.core._leader_role is not None]
        return max(leaders, key=lambda m: m.core.term, default=None)

    def observe(self, member: SimulatedMember, effects: Effects) -> None:
        core, log = member.core, member.core.log
        self._count(member, effects)
        super().observe(member, effects)
        self.rules.decides(member, effects, self.now)
        seen = (
            f"{self.now:.9f} {member.me!r} {core.role.value} {core.term} {core.commit_index} {log.last_index} "
            f"{len(effects.messages_now)} {len(effects.messages_after_store)} {effects.become_host}"
        )
        self.digest = zlib.crc32(seen.encode(), self.digest)
        if self._trace is not None:
            self._trace(f"{self.now:.6f} {member.me.decode()} {core.role.value} t{core.term} {in_short(effects)}")

    def _count(self, member: SimulatedMember, effects: Effects) -> None:
        core = member.core
        if effects.stop_host is not None:
            self.happened[f"stopped: {effects.stop_host.value}"] += 1
        if effects.take_snapshot:
            self.happened["snapshot taken"] += 1
        if effects.keep_snapshot is not None:
            self.happened["snapshot kept"] += 1
        if effects.install_snapshot is not None:
            self.happened["snapshot installed"] += 1
        if (
            core._leader_role is not None
            and core._state.is_witness
            and (member.me, core.term) not in self.leaderships
        ):
            self.happened["witness led"] += 1

    def read(self, member: SimulatedMember) -> None:
        """Somebody asks `member` for a linearizable read; it answers at once, or when it is awake again."""
        done = len(self.one_history.committed)
        member.first_of_all(partial(self._answer_read, member, done))

    def _answer_read(self, member: SimulatedMember, done: int) -> None:
        index = member.core.read_index(member.clock())
        if index is not None:
            self.happened["read answered"] += 1
            self.rules.reads.answered(member.me, index, done)
        member.tick()


def in_short(effects: Effects) -> str:
    """What is decided, without what is not."""
    values = {field.name: getattr(effects, field.name) for field in fields(effects) if field.name != "deadline"}
    shown = [f"{name}={value}" for name, value in values.items() if value not in (None, (), False)]
    return ", ".join(shown) or "nothing"
