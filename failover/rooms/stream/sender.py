"""Sends each streamed state to the computers whose links have room for it, as a delta from a state that they have.

Nothing is queued or retransmitted, because the next state replaces a lost one, and the log carries the last.
"""

import math
from collections.abc import Callable, Container
from typing import NoReturn

import trio

from failover import Host, MalformedBytes, MemberId, Unreliable
from failover.net.rate_limit import TokenBucket
from failover.node.member_internals import RELAY_BYTES_PER_S, HostInternals
from failover.rooms.protocol.delta import diff, diff_aligned
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView
from failover.rooms.stream.bases import Bases
from failover.rooms.stream.flow import BURST_S, Flow
from failover.rooms.stream.messages import (
    DATA_SIZE_MAX,
    FRAGMENTS_MAX,
    HEADERS_SIZE,
    UNSTREAMABLE,
    parse_report_untrusted,
    split_delta,
)

RELAYED_BYTES_PER_S = 0.75 * RELAY_BYTES_PER_S
"""For all relayed receivers together. A relay drops whatever exceeds a sender's quota, including heartbeats."""
SHARED_BASES = 3
"""A receiver can share a delta from any of this many of its newest bases. An older base makes a larger delta."""
ALIGNED_SIZE_MAX = 50_000
ALIGNED_COUNT = 15
ALIGNED_EXCESS = 1.1
"""A full search is followed by up to `ALIGNED_COUNT` aligned deltas, while they are at most this much larger."""
OVERSIZED_COUNT = 30
"""This many oversized deltas in a row cause a warning. A few are normal when a level is loaded."""
IDLE_S = 1.0
"""After this long without a state, the committed state is a better base than the reported ones."""


class StateSender:
    """Streams the states of one period as host."""

    def __init__(self, host: Host[RoomView], warn: Callable[[str], None]) -> None:
        self._warn = warn
        self._oversized = 0
        """How many deltas in a row have been too large to stream. It stops changing after the warning."""
        self._host = host
        self._internals = HostInternals(host)
        self._bases = Bases()
        self._flows: dict[MemberId, Flow] = {}
        self._room: RoomState | None = None
        self._receivers: list[MemberId] = []
        """The other computers that are connected in `_room`."""
        self._number = 0
        self._sent_at = -math.inf
        self._searched_size = 0
        self._aligned_left = 0
        self._relayed = TokenBucket(RELAYED_BYTES_PER_S, RELAYED_BYTES_PER_S * BURST_S, trio.current_time())

    async def run(self) -> NoReturn:
        """Receive reports until canceled."""
        with self._internals.receiving_stream(self._on_report):
            while True:
                self._bases.add_committed(self._host.state.room)
                await self._host.state.changed.wait()

    def send(self, state: bytes, skipped: Container[MemberId]) -> None:
        """Send a state to each receiver that can take it now. The `skipped` ones get only probes."""
        now = trio.current_time()
        room = self._host.state.room
        self._update_flows(room, now)
        self._number += 1
        self._sent_at = now
        # The receiver that has waited longest goes first, so that the relayed ones take turns.
        receivers = sorted(self._receivers, key=lambda each: self._flows[each].served_at)
        flows = [self._flows[each] for each in receivers]
        wanted = [self._flows[each] for each in receivers if each not in skipped]
        ready = [each for each in wanted if each.is_ready(len(flows), now)]
        deltas = self._make_deltas(room, state, ready)
        batch: list[tuple[MemberId, bytes]] = []
        now = trio.current_time()  # the time for the deltas must not look like a queue
        for member, flow in zip(receivers, flows, strict=True):
            if flow in deltas and self._admit(flow, deltas[flow], now):
                flags = flow.base_flag(now)
                if flags:
                    self._bases.add(self._number, state)
                batch += [(member, each) for each in flow.pack(self._number, deltas[flow], flags, now)]
            elif flow.needs_probe(now):
                flags = UNSTREAMABLE if flow.is_unstreamable else 0
                batch += [(member, each) for each in flow.pack(self._number, [], flags, now)]
        self._internals.send_stream(batch)

    def _update_flows(self, room: RoomState, now: float) -> None:
        if room is not self._room:
            self._room = room
            others = {MemberId(each.id): each for each in room.people if not each.is_guest}
            others.pop(self._host.id, None)
            self._flows = {
                member: self._flows.get(member) or Flow(self._internals.base_round_trip_s(member), now)
                for member in others
            }
            self._receivers = [member for member, player in others.items() if player.is_connected]
        if now - self._sent_at > IDLE_S:
            for flow in self._flows.values():
                flow.bases = None

    def _make_deltas(self, room: RoomState, state: bytes, flows: list[Flow]) -> dict[Flow, list[bytes]]:
        """Return the parts of a delta for each flow, or no parts if it has no base. Few deltas are computed."""
        committed = self._bases.add_committed(room)
        states = self._bases.states
        choices: dict[Flow, list[int]] = {}
        for flow in flows:
            # Assuming the committed state saves a new host a round trip.
            keys = (committed,) if flow.bases is None else flow.bases
            choices[flow] = [key for key in keys if key in states][-SHARED_BASES:]
        deltas: dict[Flow, list[bytes]] = {flow: [] for flow in flows}
        while votes := [key for keys in choices.values() for key in keys]:
            base = max(reversed(votes), key=votes.count)
            parts = self._encode(base, state)
            self._check_size(parts)
            for flow in [each for each, keys in choices.items() if base in keys]:
                deltas[flow] = parts
                del choices[flow]
        return deltas

    def _encode(self, base: int, state: bytes) -> list[bytes]:
        """Return the parts of a delta. Most ticks change values in place, which makes a search needless."""
        old = self._bases.states[base]
        # An aligned delta reads every byte, whereas the search leaps over what is unchanged.
        if self._aligned_left and len(state) <= min(ALIGNED_SIZE_MAX, 10 * self._searched_size):
            self._aligned_left -= 1
            parts = split_delta(base, diff_aligned(old, state))
            if sum(map(len, parts)) <= ALIGNED_EXCESS * self._searched_size:
                return parts
        parts = split_delta(base, diff(old, state))
        self._searched_size = sum(map(len, parts))
        self._aligned_left = ALIGNED_COUNT
        return parts

    def _check_size(self, parts: list[bytes]) -> None:
        if self._oversized == OVERSIZED_COUNT:
            return
        self._oversized = self._oversized + 1 if len(parts) > FRAGMENTS_MAX else 0
        if self._oversized == OVERSIZED_COUNT:
            self._warn(
                f"the other players see only a few ticks a second, because the ticks change "
                f"{sum(map(len, parts)):,} bytes, and at most {FRAGMENTS_MAX * DATA_SIZE_MAX:,} can be streamed; "
                "change less of the state in each tick"
            )

    def _admit(self, flow: Flow, parts: list[bytes], now: float) -> bool:
        """Return whether to send a delta, and if so, charge it to the relays' quota."""
        flow.is_unstreamable = not 0 < len(parts) <= FRAGMENTS_MAX
        if not parts:
            return False
        size = sum(map(len, parts)) + len(parts) * HEADERS_SIZE
        if flow.is_unstreamable or not flow.can_carry(size, len(self._receivers)):
            flow.postpone(now)
            return False
        return not flow.is_relayed or self._relayed.take(now, size)

    def _on_report(self, message: Unreliable) -> None:
        try:
            report = parse_report_untrusted(message.body)
        except MalformedBytes:
            return
        if flow := self._flows.get(message.sender):
            flow.on_report(report, trio.current_time())
            flow.is_relayed = self._internals.is_relayed(message.sender)
