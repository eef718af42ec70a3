"""The simulated environment for scenario scripts: real cores, with a network, disks and time that the script
controls.

A message takes one millisecond unless its link is cut or held. A write completes immediately unless the disk is
slow, full or controlled manually. Safety checkers run after every step and verify that there is at most one host,
one leader per term, one vote per member and term, and a single committed history.
"""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from failover.ids import LogIndex, MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import Heartbeat, HeartbeatResponse, InstallSnapshot, Message, RankingNotice
from failover.raft.timing import Timing
from failover.testing.checkers import NoProgress
from failover.testing.simulation.simulated_disk import DurableState
from tests.simulation.support.core.world import TRANSFER_TIMEOUT_S, CoreWorld
from tests.unit.raft.support import script_trace as words
from tests.unit.raft.support.script_process import Process

DELAY_S = 0.001
"""The network latency of every message, in seconds."""


@dataclass(eq=False)
class Envelope:
    """A message in flight, with its sender and recipient."""

    sender: str
    to: str
    message: Message

    @property
    def kind(self) -> str:
        return type(self.message).__name__


@dataclass(frozen=True)
class Rule:
    """A rule that either drops ("cut") or holds back ("hold") matching messages on one link."""

    sender: str
    to: str
    kind: str | None
    fate: str

    def fits(self, letter: Envelope) -> bool:
        return self.sender == letter.sender and self.to == letter.to and self.kind in (None, letter.kind)


class World(CoreWorld[Process]):
    """One cluster, in virtual time."""

    def __init__(self, timing: Timing) -> None:
        super().__init__(timing)
        self.processes: dict[str, Process] = {}
        """The members, by the names that the script uses."""
        self.rules: list[Rule] = []
        self.held: list[Envelope] = []
        self.sent: list[Envelope] = []
        """Every message sent since the last `mark`, for conditions to inspect."""
        self.last_read: LogIndex | None = None
        """The read index from the most recent read, or None if it was refused."""
        self.tenures: list[tuple[str, Term]] = []
        self.trace = words.Trace()
        self.only_stands: list[str] | None = None
        """If set, only the named members can campaign; the other non-leaders get no timer ticks."""
        self._busy = 0
        """The number of pending actions that `settle` waits for."""

    # --- setup ---

    def start_cluster(self, voters: Iterable[str], learners: Iterable[str], witnesses: Iterable[str] = ()) -> None:
        """Start the initial members, each with only the bootstrap entry in its log."""
        voters, learners = list(voters), list(learners)
        membership = Membership(voters=ids(voters), learners=ids(learners), witnesses=ids(witnesses))
        founding = self.found(membership)
        for each in (*voters, *learners):
            self.add(each, self.new_disk(1, founding))

    def add(self, name: str, disk: DurableState) -> None:
        """Start one more process."""
        process = Process(self, name, disk)
        self.processes[name] = self.members[process.me] = process
        process.start()

    # --- time ---

    def after_work(self, seconds: float, action: Callable[[], None]) -> None:
        """Like `after`, but `settle` waits for the action."""

        def counted() -> None:
            self._busy -= 1
            action()

        self._busy += 1
        self.after(seconds, counted)

    def reaches(self, condition: Callable[[], bool], within_s: float) -> bool:
        """Advance time until `condition` holds or `within_s` has passed, and return whether it holds."""
        end = self.now + within_s
        try:
            self.run_until(condition, within_s)
        except NoProgress:
            self.now = end
            return False
        return True

    def settle(self) -> None:
        """Advance time until only heartbeats are in flight and no commit notice is pending.

        This does not wait for retransmissions of lost messages, because their timing depends on tuning.
        """
        self.reaches(lambda: not self._busy and not self._somebody_is_to_hear_of_a_commit(), 1.0)

    def _somebody_is_to_hear_of_a_commit(self) -> bool:
        leader_roles = (p.core._leader_role for p in self.processes.values() if p.is_running)
        return any(leader_role.replication.notice_at < math.inf for leader_role in leader_roles if leader_role)

    # --- network ---

    def post(self, sender: str, messages: Iterable[tuple[MemberId, Message]]) -> None:
        """Send messages; those with equal contents share a line of the trace."""
        together: dict[str, list[str]] = {}
        for to, message in messages:
            letter = Envelope(sender, words.name(to), message)
            fate = self._fate(letter)
            self.sent.append(letter)
            self.one_vote.on_send(MemberId(sender.encode()), to, message)
            self._carry(letter, fate)
            text = words.message(message) + {"": "", "cut": "  (lost)", "hold": "  (held)"}[fate]
            if self._is_shown(letter) and self.trace.is_news(f"{sender} -> {letter.to}", text):
                together.setdefault(text, []).append(letter.to)
        for text, receivers in together.items():
            self.trace.write(f"{sender} -> {' '.join(receivers)}", text)

    def _fate(self, letter: Envelope) -> str:
        return next((rule.fate for rule in reversed(self.rules) if rule.fits(letter)), "")

    def _carry(self, letter: Envelope, fate: str) -> None:
        if fate == "hold":
            self.held.append(letter)
        elif fate == "cut":
            self.lost(letter)
        else:
            is_routine = isinstance(letter.message, Heartbeat | HeartbeatResponse | RankingNotice)
            (self.after if is_routine else self.after_work)(DELAY_S, lambda: self.deliver(letter))

    def deliver(self, letter: Envelope) -> None:
        """Deliver a message to its recipient immediately."""
        process = self.processes.get(letter.to)
        if process is None or not process.alive:
            self.lost(letter)
        else:
            sender = MemberId(letter.sender.encode())
            process.run_when_awake(lambda: process.receive(sender, letter.message), process.life)

    def lost(self, letter: Envelope) -> None:
        """Handle a lost message. If it was a snapshot, its sender is notified after the transfer timeout."""
        if isinstance(letter.message, InstallSnapshot):
            sender, to = self.processes[letter.sender], MemberId(letter.to.encode())
            sender.later(TRANSFER_TIMEOUT_S, lambda: sender.transfer_ended(to, arrived=False))

    def _is_shown(self, letter: Envelope) -> bool:
        """Return whether a message appears in the trace.

        By default, ranking notices never do. Heartbeats and their responses appear only if they carry new
        information: a higher commit index, a higher term or a request to leave.
        """
        if self.trace.shows_all:
            return True
        receiver = self.processes.get(letter.to)
        match letter.message:
            case RankingNotice():
                return False
            case Heartbeat(commit_index=commit):
                return receiver is not None and receiver.alive and receiver.core.commit_index < commit
            case HeartbeatResponse(term=term, is_leaving=is_leaving):
                return is_leaving or (receiver is not None and receiver.alive and receiver.core.term < term)
        return True

    # --- observation ---

    @property
    def history(self) -> list[str]:
        """The committed commands, in the order in which they were applied."""
        return [command.decode() for _, command, _ in self.one_history.committed]

    @property
    def hosts(self) -> list[Process]:
        """The live processes, paused or not, that hold an unexpired lease."""
        return [p for p in self.processes.values() if p.alive and p.core.lease_until > p.clock()]

    @property
    def leaders(self) -> list[Process]:
        """The live processes that believe they are the leader."""
        return [p for p in self.processes.values() if p.alive and p.core._leader_role is not None]


def ids(them: Iterable[str]) -> frozenset[MemberId]:
    """Convert member names to member IDs."""
    return frozenset(MemberId(each.encode()) for each in them)
