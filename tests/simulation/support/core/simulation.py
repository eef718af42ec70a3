"""Runs real Raft cores on a simulated network with simulated disks, clocks and processes, under safety checkers.

One seed determines the whole run, and time is virtual. The network delays, loses, duplicates and reorders
messages. Disks are slow, and a crash loses unsynced writes. Clocks drift by up to 10%. Processes crash, pause and
restart, and links fail in one or both directions. This module provides the faults; a `Schedule` decides when they
happen.
"""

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
from tests.simulation.support.core.member import SimulatedMember
from tests.simulation.support.core.rules import CoreRules
from tests.simulation.support.core.world import CoreWorld


@dataclass(frozen=True, slots=True, kw_only=True)
class Faults:
    """The background faults that can occur at any time. Fields ending in `_s` are in seconds."""

    delay_s: tuple[float, float] = (0.0001, 0.001)
    late: float = 0.0
    """The probability that a message is delayed by up to `late_s` more, so that later messages overtake it."""
    late_s: float = 0.2
    loss: float = 0.0
    double: float = 0.0
    disk_s: tuple[float, float] = (0.0002, 0.002)
    unwind_s: tuple[float, float] = (0.0, 0.02)
    """The range of times that a server function takes to stop."""
    clock_rates: tuple[float, ...] = (1.0,)
    crash_after_vote: float = 0.0
    """The probability that a member crashes and restarts right after granting a vote."""
    crash_after_answer: float = 0.0
    """The probability that a leader crashes and restarts right after receiving a successful append response."""
    slow_answers: float = 0.0
    """The probability that a heartbeat response is delayed, if that is higher than `late`."""
    entries_lost: float = 0.0
    """The probability that a link drops all appends for one term, while still carrying heartbeats and votes."""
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
        """The number of messages that each member has sent."""
        self.happened: Counter[str] = Counter()
        """Counts of notable events, which show what a run actually exercised."""
        self.digest = 0
        """A checksum of everything observed. Identical runs produce the same value."""
        self._trace = trace
        self.cut: set[tuple[MemberId, MemberId]] = set()
        """The (sender, recipient) links that drop all messages."""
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
        """Start a new process with an empty disk and an unused ID, and return the ID."""
        me = MemberId(b"%c" % (97 + len(self.members)))
        if is_witness:
            self.witnesses_never_host.witnesses.add(me)
        self.members[me] = SimulatedMember(self, me, self.new_disk())
        self.members[me].start()
        return me

    # --- time and network ---

    def between(self, limits: tuple[float, float]) -> float:
        """Return a random duration within `limits`."""
        return self.random.uniform(*limits)

    def send(self, sender: MemberId, to: MemberId, message: Message) -> bool:
        """Send a message, which may be lost, delayed or duplicated. Return whether a delivery was scheduled."""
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
        """Return whether this link drops all appends in the message's term."""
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

    # --- observation ---

    def host(self) -> SimulatedMember | None:
        """Return the running member that believes it is the host. Paused and crashed members are ignored."""
        hosts = [m for m in self.members.values() if m.is_running and m.core.host_term is not None]
        return max(hosts, key=lambda m: m.core.term, default=None)

    def leader(self) -> SimulatedMember | None:
        """Return the running leader with the highest term."""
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
        """Request a linearizable read from `member`, which answers immediately or when its pause ends."""
        done = len(self.one_history.committed)
        member.first_of_all(partial(self._answer_read, member, done))

    def _answer_read(self, member: SimulatedMember, done: int) -> None:
        index = member.core.read_index(member.clock())
        if index is not None:
            self.happened["read answered"] += 1
            self.rules.reads.answered(member.me, index, done)
        member.tick()


def in_short(effects: Effects) -> str:
    """Format the non-empty fields of `effects` for a trace."""
    values = {field.name: getattr(effects, field.name) for field in fields(effects) if field.name != "deadline"}
    shown = [f"{name}={value}" for name, value in values.items() if value not in (None, (), False)]
    return ", ".join(shown) or "nothing"
