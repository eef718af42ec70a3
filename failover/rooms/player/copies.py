"""Notices the players whose copy of the game has other rules than the current host's.

Each member sends its `util.sources` digest to every other one until that has answered with its own. The digests
are never stored, so editing the rules between two sessions is no difference. All of this is policy, and cannot
lose a move: a computer whose types cannot hold the state is stopped by `rules.migration`.
"""

import math
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import NoReturn

import trio

from failover import Closed, Member, MemberId
from failover.node.member_internals import MemberInternals
from failover.rooms.events import RulesDiffer
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

PREFIX: bytes = bytes(8)
"""Starts each message, which thus sorts before every live value. Failover 0.7.0 takes it for a stale one."""
QUESTION = b"?"
ANSWER = b"!"
POLL_S = 0.5
QUESTIONS_MAX = 10
"""How often a member is asked after it has connected. Failover 0.7.0 never answers."""
LOWEST_FITNESS = 1
RELOAD_S = 5.0
"""How long no difference is announced after a server script has been edited. The computers reload it in turn."""


class Copies:
    """Outlives a member that is reopened. Only the member's trio loop uses it."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self._own = b""
        self._member: Member[RoomView] | None = None
        self._host: MemberId | None = None
        """The latest host. It still counts after a failure, because that is when the ranking matters."""
        self._digests: dict[MemberId, bytes] = {}
        self._questions: Counter[MemberId] = Counter()
        """How many questions each connected member has been sent. An answer counts as all of them."""
        self._reported: set[tuple[MemberId, bytes, bytes]] = set()
        """Each member that has been named, with its digest and the host's."""
        self._latest: dict[MemberId, bytes] = {}
        """The last known digest of each member, including this one. A script that fails has none for a while."""
        self._quiet_until = -math.inf
        self._differs = False
        self.differing: frozenset[MemberId] = frozenset()
        """The members whose rules differ from the host's. Any thread may read this."""
        self.was_host_older = False
        """Whether the latest host other than this member has sent no digest, and so has an older library."""

    def set_digest(self, digest: bytes) -> None:
        """Replace this computer's digest."""
        if digest != self._own:
            self._own = digest
            self._questions.clear()
            if self._member is not None:
                MemberInternals(self._member).status_changed.notify()

    def rate_fitness(self, fitness: Callable[[], int | None] | None) -> int | None:
        """Return the score of the program's own function, unless this computer should be the last to host."""
        if self._differs:
            return LOWEST_FITNESS
        return fitness() if fitness else None

    def on_host(self, host: MemberId) -> None:
        """Compare the copies with a new host's."""
        self._host = host
        self._review()

    def on_message(self, sender: MemberId, message: bytes) -> None:
        """Handle an untrusted message that starts with `PREFIX`."""
        body = message.removeprefix(PREFIX)
        self._digests[sender] = body[1:]
        if body.startswith(QUESTION):
            self._send(ANSWER, sender)
        else:
            self._questions[sender] = QUESTIONS_MAX
        self._review()

    async def run(self, member: Member[RoomView]) -> NoReturn:
        """Exchange the digests, and keep this computer last in line while its rules differ."""
        internals = MemberInternals(member)
        poller = Poller(internals.status_changed, POLL_S)
        self._member = member
        try:
            while True:
                is_asking = self._ask(member)
                self._review()
                if self._differs:
                    internals.avoid_hosting(3 * POLL_S)
                is_reloading = trio.current_time() < self._quiet_until + POLL_S
                await poller.wait(is_idle=not (is_asking or is_reloading or self._differs))
        finally:
            self._member = None
            self._questions.clear()

    def _ask(self, member: Member[RoomView]) -> bool:
        """Send the questions that are due, and return whether there were any."""
        peers = [each for each in member.members if each.id != member.id and not each.is_witness]
        current = {each.id for each in peers if each.is_connected or each.id == self._host}  # others may update
        self._digests = {peer: digest for peer, digest in self._digests.items() if peer in current}
        self._questions = Counter({each.id: self._questions[each.id] for each in peers if each.is_connected})
        due = [peer for peer, count in self._questions.items() if count < QUESTIONS_MAX]
        for peer in due:
            self._send(QUESTION, peer)
        self._questions.update(due)
        return bool(due)

    def _send(self, kind: bytes, peer: MemberId) -> None:
        if self._member is not None:
            with suppress(Closed):
                self._member.send_unreliable(PREFIX + kind + self._own, peer)

    def _review(self) -> None:
        member = self._member
        if member is None or self._host is None:
            return
        if self._host != member.id and any(each.id == self._host for each in member.members):
            self.was_host_older = self._host not in self._digests
        digests = self._digests | {member.id: self._own}
        hosted = digests.get(self._host, b"")
        differing = {each for each, digest in digests.items() if digest and hosted and digest != hosted}
        self.differing = frozenset(differing)
        if member.id in differing and not self._differs:
            MemberInternals(member).status_changed.notify()
        self._differs = member.id in differing
        known = {each: digest for each, digest in digests.items() if digest}
        if any(self._latest.get(each, digest) != digest for each, digest in known.items()):
            self._quiet_until = trio.current_time() + RELOAD_S
            MemberInternals(member).status_changed.notify()
        self._latest = {each: digest for each, digest in (self._latest | known).items() if each in digests}
        if trio.current_time() < self._quiet_until:
            return
        names = {each.id: each.name for each in member.members if each.is_connected or each.id == member.id}
        for each in sorted(differing & names.keys()):
            difference = each, digests[each], hosted
            is_known = difference in self._reported or (self._host, hosted, digests[each]) in self._reported
            if not is_known and self._host in names:
                self._reported.add(difference)
                self._notifier.announce(RulesDiffer(names[each], names[self._host]))
