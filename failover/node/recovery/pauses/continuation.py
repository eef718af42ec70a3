"""Lets paused members that are connected continue as one game, from the most up-to-date log among them.

The member that forks is the *founder*. The others follow it by themselves only if its log has all of their play,
so a founder with an older log would split the game. So would two founders.

A player's choice is therefore forwarded to a peer with a newer log, which treats it like its own player's. A
member without such a peer claims the fork. It then waits for one more response from each peer, because that peer
may have claimed it too. Only rooms forward choices. If the newer log is on a member that cannot act on one, or
that this member does not know, the prompt names the player to ask instead.

This is policy, not safety. If it fails, the game splits, and `fork_rules` keeps the moves of both sides.
"""

import math
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NoReturn

import trio

from failover.errors import FailoverError, Refused
from failover.ids import MemberId, immutable
from failover.messages import Waiting
from failover.net.peers import Peers
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.membership.presence import POLL_INTERVAL_S
from failover.node.recovery.forks.fork_rules import OUTAGE_S
from failover.node.recovery.forks.game_return import UNNAMED, GameReturn
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.interruption import Outage
from failover.node.recovery.pauses.log_probes import SILENT_S, LogProbes, PeerLog
from failover.node.runtime.context import NodeContext
from failover.util.signals import Signal
from failover.util.trio_tools import ki_protected

NOTICE_S = 2.5
"""How much later than this member a peer may notice the pause. A learner or a new process takes longest."""
FOLLOW_S = OUTAGE_S + NOTICE_S
"""How long a choice waits for a peer to fork, and for this member to follow it."""
STEP_S = POLL_INTERVAL_S / 2
"""The interval at which a pending choice is repeated."""
REQUEST_EXPIRY_S = 8 * STEP_S
NOTE_DISK_TEST = "disk test"
"""The key of a metadata record that is only ever written."""


@immutable
class _Report:
    """A peer's latest `Waiting` message."""

    founder: MemberId | None
    received_at: float


@ki_protected
class Continuation:
    """Does nothing unless `OutageWatch` polls it."""

    def __init__(
        self,
        context: NodeContext,
        directory: PeerDirectory,
        generations: Generations,
        meetings: GenerationMeetings,
        answers: GameReturn,
    ) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._clock = context.loop.clock
        self._directory = directory
        self._generations = generations
        self._meetings = meetings
        self._answers = answers
        self.probes = LogProbes(context)
        self._reports: dict[MemberId, _Report] = {}
        self._newer_since: dict[MemberId, float] = {}
        """The peers whose history has all of this member's play and more, with those of its generation first."""
        self._takes_part = False
        self._asked = Signal()
        self._asked_at = -math.inf
        self._choosing = trio.Lock()
        self._founder: MemberId | None = None
        """The member that should fork, while a choice is pending."""

    def describe(self, outage: Outage) -> Outage:
        """Add what the connected peers' logs mean for the choice to continue."""
        if not outage.can_continue:
            return outage
        now = self._clock()
        withholding = self.probes.peers_with(PeerLog.UNKNOWN)
        unknown = [peer for peer, each in withholding.items() if now - each.since >= NOTICE_S]
        if not self._context.settings.rejoins:  # this member would not follow a founder
            return replace(outage, ahead=self._names([*self._newer_since, *unknown]))
        if advice := self._advice():
            ahead = (*self._names(self._newer_since), *self._answers.newer_strangers)
            return replace(outage, can_continue=False, advice=advice, ahead=ahead)
        listed = {*self._engine.view.members, *self._directory.former}  # the log names no other peer
        reporting = (peer for peer in self._fresh_reports() if peer in listed)
        if waiting := [peer for peer in reporting if not self._meetings.is_in_contact(peer)]:
            outage = replace(outage, advice=_describe_waiting(self._names(waiting)))
        if self._newer_since:  # that log may have the entries that this one is known to lack
            outage = replace(outage, lost_entries=0)
        return replace(outage, ahead=self._names(unknown))

    def poll(self) -> None:
        """Report to the peers and compare the logs, if this member is paused."""
        if self._is_paused:
            self._find_newer()
            self._report()
            self.probes.send(self._connected_players())
            return
        self.probes.clear()
        self._newer_since.clear()
        if self._is_leaderless and self._fresh_reports():  # a peer has noticed the pause first
            self._report()

    def on_report(self, sender: MemberId, report: Waiting) -> None:
        """Handle a peer's `Waiting` message."""
        self._reports[sender] = _Report(report.founder, self._clock())
        # A reopened member has not applied its log, and so may still be connected to a player whom it has kicked.
        if report.founder == self._context.me and not self._directory.has_departed(sender):
            self._asked_at = self._clock()
            self._asked.notify()

    def on_inquiry(self, sender: MemberId) -> None:
        """Show that a player could continue here. The peer's log may be too old to list this member."""
        if self._is_paused and self._can_continue and self._meetings.is_relative(sender):
            self._context.loop.with_peers(lambda peers, now: peers.send_to_joiner(sender, Waiting(None), now))

    async def serve(self, fork: Callable[[], Awaitable[object]]) -> NoReturn:
        """Continue on behalf of the peers that have an older log."""
        self._takes_part = self._context.settings.rejoins
        while True:
            await self._asked.wait()
            if self._takes_part and self._is_paused:
                with suppress(FailoverError):  # the peer reports this to its player
                    await self.choose(fork, is_forwarded=True)

    async def choose(self, fork: Callable[[], Awaitable[object]], *, is_forwarded: bool = False) -> None:
        """End the pause by calling `fork`, or by following the peer that should fork instead.

        Raises:
            Refused: A peer has a newer log, but has not continued.
        """
        has_peers = self._connected_players() or self._meetings.ahead or self._fresh_reports() or self._advice()
        if not (has_peers and self._is_paused and self._context.settings.rejoins):
            await fork()
            return
        async with self._choosing:
            try:
                is_founder = await self._agree_on_founder(is_forwarded=is_forwarded)
            finally:
                self._founder = None
            if is_founder:
                await fork()

    async def _agree_on_founder(self, *, is_forwarded: bool) -> bool:
        """Return whether this member must fork, or False once that has become unnecessary."""
        me = self._context.me
        deadline = self._clock() + FOLLOW_S
        claimed_at = math.inf
        has_written = self._test_disk()
        while not self._generations.is_switching and self._engine.view.leader is None:
            self._context.lifecycle.check_open()
            now = self._clock()
            if is_forwarded and now - self._asked_at > REQUEST_EXPIRY_S:
                break
            self._find_newer()
            self._founder = self._pick_founder()
            if advice := self._advice():
                raise Refused(advice)
            claimed_at = min(claimed_at, now) if self._founder == me else math.inf
            # Requests that have waited in the socket arrive all at once, and may be long outdated.
            is_wanted = not is_forwarded or self._asked_at >= claimed_at + STEP_S
            if is_wanted and has_written.is_set() and self._have_all_answered_since(claimed_at):
                return True
            if now >= deadline and not is_forwarded:
                if self._newer_since:
                    raise Refused(_ask_to_continue(self._names(self._newer_since)))
                return True
            self.poll()
            await self._wait_briefly()
            if self._clock() - now > REQUEST_EXPIRY_S:  # this process was frozen, so its peers may have moved on
                claimed_at = math.inf
        return False

    def _test_disk(self) -> trio.Event:
        """Start a write. A founder is unreachable until its fork is stored, so its peers would leave it out."""
        has_written = trio.Event()
        note = partial(self._context.storage.set_note, NOTE_DISK_TEST, repr(self._clock()).encode())
        self._engine.writer.run(note, lambda _: has_written.set())
        return has_written

    async def _wait_briefly(self) -> None:
        """Following a founder stops this member and cancels its tasks, but must complete the choice."""
        with trio.move_on_after(STEP_S, shield=True):
            await self._context.lifecycle.is_over.wait()
        if not self._generations.is_leaving:
            await trio.lowlevel.checkpoint()

    def _pick_founder(self) -> MemberId:
        me = self._context.me
        reports = self._fresh_reports()
        running = [peer for peer, has_host in self._meetings.ahead.items() if has_host]
        newer = sorted(self._newer_since, key=lambda peer: peer not in reports)
        # A claim that came first stands. Of two that have crossed, the lower id wins.
        claimants = {peer for peer, founder in reports.items() if founder == peer} - self._meetings.diverged
        rivals = [peer for peer in sorted(claimants) if self._founder != me or peer < me]
        candidates = [*running, *newer, *rivals, me]
        return candidates[0]

    def _have_all_answered_since(self, claimed_at: float) -> bool:
        """Return whether every connected peer has answered a probe, or has had enough time to."""
        waited_s = self._clock() - claimed_at
        answers = self.probes.peers_with(PeerLog.NOT_NEWER)
        answered = {peer for peer, each in answers.items() if each.answered_at >= claimed_at}
        return waited_s >= NOTICE_S or (waited_s > 0 and answered.issuperset(self._connected_players()))

    def _find_newer(self) -> None:
        now = self._clock()
        # A peer that this member's log does not list may be a witness, unless it has offered to continue.
        players = {*self._engine.view.members, *self._fresh_reports()}
        players &= set(self._connected_players())
        newer = [peer for peer in self.probes.peers_with(PeerLog.NEWER) if peer in players]
        newer += [peer for peer, has_host in self._meetings.ahead.items() if not has_host]
        self._newer_since = {peer: self._newer_since.get(peer, now) for peer in newer}

    def _advice(self) -> str:
        """Return whom the player must ask, if a peer has a newer log but cannot act on a choice made here."""
        if strangers := self._answers.newer_strangers:
            return _ask_to_continue(strangers)
        if not self._newer_since or self._newer_since.keys() & self._fresh_reports().keys():
            return ""
        if self._takes_part and self._clock() - min(self._newer_since.values()) < NOTICE_S:
            return ""
        return _ask_to_continue(self._names(self._newer_since))

    @property
    def _is_paused(self) -> bool:
        return self._is_leaderless and self._engine.view.quorum_loss is not None

    @property
    def _can_continue(self) -> bool:
        return self._takes_part and not self._context.lifecycle.storage_error and not self._advice()

    @property
    def _is_leaderless(self) -> bool:
        return self._engine.view.leader is None and self._meetings.is_settled

    def _fresh_reports(self) -> dict[MemberId, MemberId | None]:
        now = self._clock()
        reports = sorted(self._reports.items())
        return {peer: each.founder for peer, each in reports if now - each.received_at < SILENT_S}

    def _connected_players(self) -> list[MemberId]:
        """Return the connected peers of this generation. A witness is left out, because it cannot fork."""
        membership = self._engine.view.membership
        witnesses = membership.witnesses if membership is not None else frozenset()
        foreign = self._engine.with_peers(lambda peers, _: peers.of_other_generations)
        excluded = {self._context.me, *witnesses, *foreign}
        connected = filter(self._engine.is_connected, self._directory.members)
        return [each for each in connected if each not in excluded]

    def _report(self) -> None:
        if self._can_continue:
            self._context.loop.with_peers(self._send_report)

    def _send_report(self, peers: Peers, now: float) -> None:
        report = Waiting(self._founder)
        for peer in self._connected_players():
            peers.send(peer, report, now, is_one_way=True)
        for peer in peers.of_other_generations:
            peers.send_to_joiner(peer, report, now)

    def _names(self, peers: Iterable[MemberId]) -> tuple[str, ...]:
        return tuple(self._directory.info(each).sanitized().name or UNNAMED for each in peers)


def _describe_waiting(names: tuple[str, ...]) -> str:
    verb = "is" if len(names) == 1 else "are"
    return f"{' and '.join(names)} {verb} also waiting for the game to continue."


def _ask_to_continue(names: tuple[str, ...]) -> str:
    if len(names) == 1:
        return f"{names[0]} has a newer copy of the game. Ask {names[0]} to continue, and you will follow."
    return f"{' and '.join(names)} have newer copies of the game. Ask them to continue, and you will follow."
