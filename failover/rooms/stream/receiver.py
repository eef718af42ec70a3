"""Reassembles the host's streamed states, and reports what has arrived and how much the link can carry."""

import math
from collections.abc import Callable
from typing import NoReturn

import trio

from failover import Epoch, MalformedBytes, Member, Unreliable
from failover.node.member_internals import MemberInternals
from failover.rooms.protocol.delta import patch_untrusted
from failover.rooms.protocol.view import RoomView
from failover.rooms.stream.bandwidth import Bandwidth
from failover.rooms.stream.bases import Bases
from failover.rooms.stream.messages import (
    KEEP,
    REPORT_NOW,
    REPORT_S,
    REPORTED_BASES_MAX,
    UNSTREAMABLE,
    Fragment,
    Report,
    parse_delta_untrusted,
    parse_fragment_untrusted,
)
from failover.worlds import STATE_MAX

STATE_SIZE_MAX = 2 * STATE_MAX
"""A bound on the game's state together with its trailer."""
PENDING_MAX = 8
QUEUE_REPORT_S = 0.05
SLOW_SHARE = 0.25
SLOW_S = 3.0
"""A link is slow if it carries less than `SLOW_SHARE` of the states during this time."""
OUTAGE_S = 0.6


class Assembler:
    """Turns the fragments of one epoch into states, in order. A complete state makes all earlier ones obsolete."""

    def __init__(self, bases: Bases, deliver: Callable[[bytes], None]) -> None:
        self._bases = bases
        self._deliver = deliver
        self._delivered = 0
        self._pending: dict[tuple[int, int], dict[int, bytes]] = {}
        """The data of incomplete states, by number and total, and then by position."""
        self._complete: Fragment | None = None
        """A state with all of its data. It waits here if it has overtaken the commit of its base."""

    def add(self, fragment: Fragment) -> None:
        """Store a fragment, and deliver the state that it completes, if any."""
        if not fragment.total or fragment.number <= self._delivered:
            return
        key = fragment.number, fragment.total
        parts = self._pending.setdefault(key, {})
        parts[fragment.position] = fragment.data
        if len(parts) == fragment.total:
            del self._pending[key]
            self._complete = fragment._replace(data=b"".join([parts[each] for each in range(fragment.total)]))
            self.flush()
        elif len(self._pending) > PENDING_MAX:
            del self._pending[min(self._pending)]

    def flush(self) -> None:
        """Deliver the complete state, if there is one and its base is known."""
        complete = self._complete
        if complete is None:
            return
        try:
            base, delta = parse_delta_untrusted(complete.data)
            if base not in self._bases.states:
                return
            state = patch_untrusted(self._bases.states[base], delta, STATE_SIZE_MAX)
        except MalformedBytes:
            self._complete = None
            return
        self._complete = None
        self._delivered = complete.number
        if complete.flags & KEEP:
            self._bases.add(complete.number, state)
        self._deliver(state)


class Reporter:
    """Measures the link during one epoch, and decides when to report."""

    def __init__(self, bases: Bases, now: float) -> None:
        self.slow_at = -math.inf
        """When the link was last found to be slow."""
        self._bases = bases
        self._bandwidth = Bandwidth(now)
        self._reported_at = -math.inf
        self._arrived_at = -math.inf
        self._counted_since = now
        self._first_number = 0
        self._count = 0

    def answer(self, fragment: Fragment, now: float) -> Report | None:
        """Record an arrival, and return a report if one is due."""
        self._bandwidth.on_fragment(fragment, now)
        self._count_states(fragment, now)
        if fragment.is_last and (fragment.flags & (KEEP | REPORT_NOW) or not fragment.total):
            interval_s = 0.0
        elif self._bandwidth.queue_s:
            interval_s = QUEUE_REPORT_S
        else:
            interval_s = 1.5 * REPORT_S  # the fragment that should have caused a report may be lost
        if now < self._reported_at + interval_s:
            return None
        self._reported_at = now
        bases = tuple(self._bases.states)[-REPORTED_BASES_MAX:]
        return Report(fragment.sent_us, fragment.sent_bytes, self._bandwidth.rate, bases)

    def _count_states(self, fragment: Fragment, now: float) -> None:
        is_disturbed = fragment.flags & UNSTREAMABLE or now - self._arrived_at > OUTAGE_S
        self._arrived_at = now
        self._count += fragment.position == fragment.total - 1
        if is_disturbed or now >= self._counted_since + SLOW_S:
            if not is_disturbed and self._count < SLOW_SHARE * (fragment.number - self._first_number):
                self.slow_at = now
            self._counted_since = now
            self._first_number = fragment.number
            self._count = 0


class StateReceiver:
    """Passes whole states to `deliver`, and never an older one after a newer one.

    `deliver` runs within the member's main loop, so it must not block or raise.
    """

    def __init__(self, member: Member[RoomView], deliver: Callable[[bytes], None]) -> None:
        self._member = member
        self._internals = MemberInternals(member)
        self._deliver = deliver
        self._bases = Bases()
        self._begin(None)

    @property
    def slow_at(self) -> float:
        """When the link from the current host was last found to carry only a small share of the states."""
        return self._reporter.slow_at

    async def run(self) -> NoReturn:
        """Receive states until canceled."""
        with self._internals.receiving_stream(self._on_message):
            while True:
                self._bases.add_committed(self._member.state.room)
                self._assembler.flush()
                await self._member.state.changed.wait()

    def _begin(self, epoch: Epoch | None) -> None:
        self._epoch = epoch
        self._bases.drop_streamed()
        self._assembler = Assembler(self._bases, self._deliver)
        self._reporter = Reporter(self._bases, trio.current_time())

    def _on_message(self, message: Unreliable) -> None:
        if message.epoch != self._epoch:
            self._begin(message.epoch)
        now = trio.current_time()
        self._bases.add_committed(self._member.state.room)
        try:
            fragment = parse_fragment_untrusted(message.body)
        except MalformedBytes:
            return
        self._assembler.add(fragment)
        if report := self._reporter.answer(fragment, now):
            self._internals.answer_stream(message.sender, message.epoch, report.encode())
