"""The connection to one peer, which can be a member or a joiner.

This module sends messages to the peer, and passes each frame that the peer sends to the right handler.
"""

from collections import deque
from collections.abc import Hashable
from functools import partial

from failover.encoding.codec import UnknownKind
from failover.errors import MalformedBytes
from failover.ids import MemberId
from failover.net import frames, message_log
from failover.net.addresses import (
    ADDRESSES_MAX,
    Address,
    AnyAddress,
    RelayedAddress,
    has_wrong_relay_sender,
    ip_of,
)
from failover.net.crypto.channel import Channel
from failover.net.crypto.copy_detection import SealedIncarnation
from failover.net.crypto.handshake import InitiationPayload, ResponsePayload
from failover.net.crypto.handshake_replay import HandshakeReplayFilter
from failover.net.peer.channels import Channels
from failover.net.peer.context import INBOX_MAX, NetContext, PeerRole
from failover.net.peer.initiator import HandshakeInitiator
from failover.net.peer.paths import Paths, PeerAddresses
from failover.net.rate_limit import TokenBucket
from failover.net.transfers.congestion import RoundTripTime
from failover.net.transfers.protocol import BATCH_SIZE_MAX, SnapshotSink, SnapshotSource
from failover.net.transfers.receiver import Receiver
from failover.net.transfers.sender import Sender

QUEUE_MAX = 16
"""How many small messages may be queued until a handshake completes. The oldest are dropped first."""
RECENT_ROUND_TRIPS = 4
"""How many recent round-trip time samples are kept.

Even on an idle connection, keepalive PINGs replace all the samples in about half a minute.
"""
ADDRESS_REPORTS_PER_S, ADDRESS_REPORTS_BURST = 1 / 30, 4.0
"""Limits how often one peer can report a new public address for this member.

This member advertises each newly reported address to all its peers, and they all probe it. Without the limit, one
peer could therefore cause a flood of probes.
"""
OUTAGE_S = 0.15
"""A reply that takes longer than this may mark the end of an outage."""
INFINITE = float("inf")

_ONCE_PER_DATAGRAM = (frames.Ping, frames.Relay)
_BATCH_FRAMES = frozenset({frames.Open, frames.Chunk, frames.Ack})
PATH_SETTLES_S = 8.0
"""For this long after a switch, both members also probe other addresses, which would look like packet loss."""


class Peer:
    """Manages the connection to one peer: its handshakes, encrypted channels, paths, transfers and keepalives."""

    def __init__(
        self, context: NetContext, member: MemberId, role: PeerRole, known_addresses: tuple[Address, ...]
    ) -> None:
        self.context = context
        self.member = member
        self.role = role
        self.is_foreign = False
        """Whether the peer is on a different branch of the cluster's history than this member.

        If so, this member accepts only JOIN frames from the peer, regardless of `role`.
        """
        self.name = ""
        self.replay_filter = HandshakeReplayFilter(context.copy_detector.of(member))
        self.asked_at = INFINITE
        """When the peer last asked to join. A joiner that stops asking is dropped."""
        self.invites: set[bytes] = set()
        """The IDs of the invites that the peer holds, if the peer is a joiner.

        An ID is added once the peer has proved that it knows the invite's secret.
        """
        self.last_received_at: float | None = None
        self.deadline = INFINITE
        """The time at which `tick` must next be called.

        Change this field only through `_wake_at` or `_reset_deadline`. Those methods also invalidate
        `NetContext.deadline`, which caches the earliest deadline of all peers.
        """
        self.round_trip = RoundTripTime()
        self.recent_round_trips_s: deque[float] = deque(maxlen=RECENT_ROUND_TRIPS)
        self._queue: deque[bytes] = deque(maxlen=QUEUE_MAX)
        self._unanswered_since = self._probe_at = self._keepalive_at = INFINITE
        self._probe_every_s = context.timings.probe_s
        self._address_reports: TokenBucket | None = None
        self.addresses = PeerAddresses(known_addresses)
        self.channels = Channels(context, member, on_data=self._on_data)
        self.paths = Paths(
            context,
            member,
            self.channels,
            self.addresses,
            relay_routes=partial(context.relayer.routes_to, self),
            is_member=lambda: self.role is PeerRole.MEMBER and not self.is_foreign,
            announce=self._send_addresses,
            on_switch=self._on_path_switch,
            wake_at=self._wake_at,
        )
        self.initiator = HandshakeInitiator(
            context, member, self.paths, accept=self._accept_response, on_channel=self.adopt, wake_at=self._wake_at
        )
        self.sender = Sender(
            emit=self.emit,
            snapshot_done=lambda done: context.snapshots_done.append((member, done)),
            counters=context.counters,
            drains=context.drains,
        )
        self.receiver = Receiver(
            emit=self.emit,
            open_sink=self._open_sink,
            batch_received=self._on_message,
            snapshot_received=lambda header, result: context.snapshot_inbox.append((member, header, result)),
            budget=context.budget,
            unfinished=context.unfinished,
            counters=context.counters,
        )

    @property
    def is_connected(self) -> bool:
        """Whether an encrypted channel to the peer exists and the peer is still responding."""
        is_unresponsive = self.initiator.is_retrying and self._unanswered_since != INFINITE
        return self.channels.sending is not None and not is_unresponsive

    @property
    def is_direct(self) -> bool:
        """Whether the peer is reached without a relay."""
        return self.paths.is_direct

    @property
    def may_relay(self) -> bool:
        """Whether the peer is reached directly, or probably will be after the first handshake."""
        if self.paths.active is None:
            return bool(self.addresses.open_to_all())
        return self.is_direct and self.is_connected

    @property
    def _exchanges_messages(self) -> bool:
        """Whether messages to and from this peer use MESSAGE frames. If not, they use JOIN frames."""
        return self.role in (PeerRole.MEMBER, PeerRole.DEPARTED) and not self.is_foreign

    # Sending.

    def emit(
        self,
        content: bytes,
        now: float,
        *,
        is_critical: bool = False,
        is_relaying: bool = False,
        is_one_way: bool = False,
    ) -> bool:
        """Encrypt frames and send them as one datagram. Return False if there is no channel or no path.

        If `is_critical` is true and replies on the active path are overdue, the datagram is also sent over a
        second path.
        """
        channel, paths = self.channels.sending, self.paths
        if channel is None or paths.active is None:
            return False
        if now >= channel.created + self.context.timings.channel_age_max_s:
            self.channels.choose(now)
            channel = self.channels.sending
            if channel is None:
                return False
        paths.send(channel.seal(content), now, is_critical, is_relaying, is_one_way)
        if self._unanswered_since == INFINITE:
            self._expect_reply(now)
        return True

    def _expect_reply(self, now: float) -> None:
        """Start the timers that run while this member waits for a reply.

        If no reply arrives, the timers trigger a PING and later a new handshake. They are not started for a
        joiner, because a joiner reconnects by itself.
        """
        if self._unanswered_since == INFINITE and self.role is not PeerRole.JOINER:
            self._unanswered_since = now
            self._probe_at = now + self._probe_every_s
            self._wake_at(self._probe_at)

    def send_encoded(self, encoded: bytes, now: float, is_one_way: bool, label: Hashable = None) -> None:
        """Send an encoded message. A message that does not fit in one datagram is sent in chunks.

        If there is no channel to the peer yet, this starts a handshake. A message that fits in one datagram is
        then queued until the handshake completes. A larger message is dropped.
        """
        if self.is_foreign:
            self.context.counters["send: to another generation"] += 1
            return
        self.initiator.wanted_at = now
        if self.channels.sending is None:
            self._enqueue(encoded)
            self.initiator.start(now)
        elif len(encoded) <= frames.MESSAGE_SIZE_MAX:
            if not self.emit(frames.message(encoded), now, is_critical=True, is_one_way=is_one_way):
                self._enqueue(encoded)
                self.initiator.start(now)
        elif len(encoded) <= BATCH_SIZE_MAX:
            self.sender.send_batch(encoded, now, label)
            self._wake_at(self.sender.deadline)
        else:
            raise ValueError(f"a message must be at most {BATCH_SIZE_MAX} bytes, got {len(encoded)} bytes")

    def cancel_labeled(self, now: float) -> None:
        """Abort the large messages that have a label."""
        self.sender.cancel_labeled(now)
        self._wake_at(self.sender.deadline)

    def _enqueue(self, encoded: bytes) -> None:
        if len(encoded) > frames.MESSAGE_SIZE_MAX or len(self._queue) == QUEUE_MAX:
            self.context.counters["send: no channel"] += 1
        if len(encoded) <= frames.MESSAGE_SIZE_MAX:
            self._queue.append(encoded)

    def _flush(self, now: float) -> None:
        wrap = frames.message if self._exchanges_messages else frames.join
        while self._queue:
            if not self.emit(wrap(self._queue.popleft()), now):
                self.context.counters["send: no channel"] += 1

    def send_join(self, encoded: bytes, now: float) -> None:
        """Send a message in a JOIN frame, either from a joiner to a member or from a member to a joiner.

        If there is no channel to the peer yet, the message is queued.
        """
        if len(encoded) > frames.MESSAGE_SIZE_MAX:
            raise ValueError(f"a join message must be at most {frames.MESSAGE_SIZE_MAX} bytes, got {len(encoded)}")
        self.initiator.wanted_at = now
        if not self.emit(frames.join(encoded), now):
            self._enqueue(encoded)
            if self.role is not PeerRole.JOINER:
                self.initiator.start(now)

    def send_unreliable(self, frame: bytes, now: float) -> bool:
        """Send an UNRELIABLE frame and return True.

        If the peer is not connected, drop the frame, start connecting and return False.
        """
        if self.is_connected and self.emit(frame, now):
            return True
        self.context.counters["lane: not connected"] += 1
        self.initiator.wanted_at = now
        if self.channels.sending is None:
            self.initiator.start(now)
        return False

    def send_snapshot(self, header: bytes, source: SnapshotSource, now: float) -> None:
        """Start a snapshot transfer."""
        self.sender.send_snapshot(header, source, now)
        self._wake_at(self.sender.deadline)

    def advertise_addresses(self, now: float) -> None:
        """Send this member's addresses to the peer.

        If no direct path is working, also send PINGs to the peer's addresses. NAT hole punching succeeds only if
        both sides send.
        """
        if self.is_foreign or self.role is PeerRole.FORMER:
            return
        self._send_addresses(now)
        if not self.paths.is_direct or self.paths.is_suspect(now):
            self.paths.start_search(now)
        if not self.paths.is_direct:
            self.paths.puncher.start(now)

    def _send_addresses(self, now: float) -> None:
        self.emit(frames.candidate_addresses(self.context.candidates()), now, is_critical=True)

    def ping(self, now: float, channel: Channel | None = None) -> None:
        """Send a PING to check that the peer is reachable and to measure the round-trip time."""
        self.paths.ping(now, channel=channel)
        self._expect_reply(now)

    # Receiving.

    def _on_data(self, channel: Channel, datagram: bytes, source: AnyAddress, now: float) -> None:
        """Authenticate a DATA datagram that is addressed to `channel`, and handle its frames."""
        if type(source) is RelayedAddress and has_wrong_relay_sender(source, self.member):
            self.context.counters["relay: in another's name"] += 1
            return
        if not self.channels.keep_receiving(channel, now):
            self.context.counters["data: channel too old"] += 1
            return
        try:
            content = channel.open_untrusted(datagram)
        except MalformedBytes as error:
            self.context.counters[str(error)] += 1
            return
        if now - self._unanswered_since > OUTAGE_S:
            self.sender.on_outage_ended(now)
            self._wake_at(self.sender.deadline)
        self.last_received_at = now
        self._unanswered_since = self._probe_at = INFINITE
        self._probe_every_s = self.context.timings.probe_s
        if channel.confirmed:
            self.paths.on_datagram(source, len(datagram), now)
        else:
            self.channels.confirm(channel)
            if channel.claims is not None:
                self._accept_claims(channel.claims)
            self.adopt(channel, source, now, len(datagram), is_proved=source == channel.address)
        # Nearly every datagram holds a single message from a member, so that case bypasses the frame parser.
        body = frames.sole_message(content)
        if body is not None and self.role is PeerRole.MEMBER and not self.is_foreign:
            self._on_message(body)
        else:
            self._on_frames(content, source, now)

    def _on_frames(self, content: bytes, source: AnyAddress, now: float) -> None:
        try:
            found, unknown = frames.parse_untrusted(content)
        except MalformedBytes as error:
            self._report_unreadable("data: malformed frame", error)
            return
        if unknown is not None:
            self._report_unreadable("data: unknown frame", unknown)
        if self.role is PeerRole.MEMBER and not self.is_foreign and _BATCH_FRAMES.issuperset(map(type, found)):
            self._on_transfer_frames(found, now)  # under load, nearly all datagrams take this fast path
            return
        if len(found) > 1:
            found = self._drop_repeated_requests(found)
        for frame in found:
            self._on_frame(frame, source, now)

    def _drop_repeated_requests(self, found: list[frames.Frame]) -> list[frames.Frame]:
        """Return the frames of one datagram, keeping at most one PING frame and one RELAY frame.

        Every PING or RELAY frame makes this member send a datagram. Without this filter, a single datagram packed
        with such frames could trigger a flood.
        """
        kept: list[frames.Frame] = []
        seen: set[type] = set()
        for frame in found:
            if type(frame) in _ONCE_PER_DATAGRAM and type(frame) in seen:
                self.context.counters["data: second question"] += 1
            else:
                seen.add(type(frame))
                kept.append(frame)
        return kept

    def _on_frame(self, frame: frames.Frame, source: AnyAddress, now: float) -> None:
        match frame:
            case frames.Message(body) if self._exchanges_messages:
                self._on_message(body)
            case frames.Unreliable() if self.role is PeerRole.MEMBER and not self.is_foreign:
                self.context.unreliable.received(self.member, frame)
            case frames.Ping(token):
                self.paths.on_ping(token, source, now)
            case frames.Pong():
                self._on_pong(frame, source, now)
            case frames.Join(body) if not self._exchanges_messages:
                self._on_join(body, now)
            case _ if self.is_foreign:
                self.context.counters["generation: frame not allowed"] += 1
            case _ if self.role is PeerRole.DEPARTED:
                self.context.counters["departed: frame not allowed"] += 1
            case _ if self.role is not PeerRole.MEMBER:
                self.context.counters["guest: frame not allowed"] += 1
            case frames.Relay():
                self.context.relayer.on_relay(self, frame, source, now)
            case frames.RelayRefused():
                self.context.relayer.on_refused(self.member, frame, now)
            case frames.Addresses(candidates):
                self.paths.on_addresses(candidates, now)
                self._predict_public_address(now)
            case _:
                self._on_transfer_frames([frame], now)

    def _on_transfer_frames(self, found: list[frames.Frame], now: float) -> None:
        for frame in found:
            match frame:
                case frames.Chunk():
                    self.receiver.on_chunk(frame, now)
                case frames.Ack():
                    self.sender.on_ack(frame, now)
                case frames.Open():
                    self.receiver.on_open(frame, now)
                case frames.Accept():
                    self.sender.on_accept(frame, now)
                case frames.End(by_sender=True):
                    self.receiver.on_end(frame)
                case frames.End():
                    self.sender.on_end(frame)
                case _:
                    self.context.counters["data: frame not allowed"] += 1
        self._wake_at(min(self.sender.deadline, self.receiver.deadline))

    def _on_message(self, body: bytes) -> None:
        """Decode a member's message and put it in the inbox."""
        context = self.context
        try:
            message = context.codec.decode_untrusted(body)
        except UnknownKind as error:
            self._report_unreadable("message: unknown kind", error)
            return
        except MalformedBytes as error:
            self._report_unreadable("message: malformed", error)
            return
        if len(context.inbox) >= INBOX_MAX:
            context.counters["message: inbox full"] += 1
            return
        message_log.received(self.member, message)
        context.inbox.append((self.member, message))

    def _on_join(self, body: bytes, now: float) -> None:
        """Decode a message from a JOIN frame and put it in the inbox for join messages."""
        context = self.context
        try:
            message = context.codec.decode_untrusted(body)
        except MalformedBytes as error:
            self._report_unreadable("guest: malformed", error)
            return
        if type(message) not in context.join_kinds or len(context.join_inbox) >= INBOX_MAX:
            context.counters["guest: message not allowed"] += 1
            return
        self.asked_at = now
        message_log.received(self.member, message)
        context.join_inbox.append((self.member, message))

    def _open_sink(self, header: bytes, size: int) -> tuple[object, SnapshotSink] | None:
        """Prepare to receive a snapshot. Return None if the snapshot is refused.

        Otherwise, return the snapshot's decoded header and the `SnapshotSink` that will store its chunks.
        """
        try:
            message = self.context.codec.decode_untrusted(header)
        except MalformedBytes as error:
            self._report_unreadable("message: malformed", error)
            return None
        sink = self.context.open_sink(self.member, message, size)
        return None if sink is None else (message, sink)

    def _report_unreadable(self, reason: str, detail: object) -> None:
        """Count and log input that is authentic but cannot be parsed."""
        self.context.counters[reason] += 1
        self.context.unreadable_log.warn(self.member, self.last_received_at or 0.0, f"{reason}: {detail}")

    # Paths.

    def _on_pong(self, frame: frames.Pong, source: AnyAddress, now: float) -> None:
        if not isinstance(source, RelayedAddress) and self.paths.awaits(frame.token):
            self._record_observed(frame.observed, now)
        round_trip_s = self.paths.on_pong(frame, source, now)
        if round_trip_s is not None:
            self.round_trip.sample(round_trip_s)
            self.recent_round_trips_s.append(round_trip_s)
            self.sender.round_trip.sample(round_trip_s)

    def _record_observed(self, address: Address | None, now: float) -> None:
        """Record the source address that the peer reports seeing on this member's datagrams.

        A member behind a NAT learns its public address from these reports.
        """
        context = self.context
        if address is None or self.role not in (PeerRole.MEMBER, PeerRole.CONTACT):
            return
        if address == context.observed.get(self.member):
            return
        if not self._may_report_address(now):
            return
        is_new = address not in context.observed.values() and address not in context.addresses
        context.observed[self.member] = address
        if is_new:
            context.on_new_address(now)

    def _predict_public_address(self, now: float) -> None:
        """If the peer is on this member's LAN, assume that both are behind the same NAT."""
        context, active = self.context, self.paths.active
        if type(active) is not Address or not ip_of(active).is_private:
            return
        theirs = (each for each in (*self.addresses.claimed, *self.addresses.known) if ":" not in each.ip)
        public = next((each for each in theirs if ip_of(each).is_global), None)
        local = next((each for each in context.addresses if ip_of(each).is_private), None)
        if public is None or local is None:
            return
        predicted = Address(public.ip, local.port)
        if predicted != context.predicted and self._may_report_address(now):
            before, context.predicted = context.candidates(), predicted
            if context.candidates() != before:
                context.on_new_address(now)

    def _may_report_address(self, now: float) -> bool:
        if self._address_reports is None:
            self._address_reports = TokenBucket(ADDRESS_REPORTS_PER_S, ADDRESS_REPORTS_BURST, now)
        is_allowed = self._address_reports.take(now)
        if not is_allowed:
            self.context.counters["pong: sees us elsewhere too often"] += 1
        return is_allowed

    def _on_path_switch(self) -> None:
        """Discard the measurements of the previous path."""
        self.round_trip = RoundTripTime()
        self.recent_round_trips_s.clear()
        self.sender.controller.on_path_change()

    # Handshakes.

    def detect_rollback(self, payload: InitiationPayload | ResponsePayload) -> bool:
        """Return whether a handshake shows that the peer runs from a copy or an old backup of its storage.

        If so, and if the peer is a member, add the peer to `NetContext.rolled_back`.
        """
        if not self.replay_filter.is_rolled_back(payload.run, payload.previous_incarnation):
            return False
        # Record only members, not joiners. A joiner can generate any number of IDs, so recording joiners would let
        # `rolled_back` grow without bound.
        if self.role is PeerRole.MEMBER:
            self.context.rolled_back.add(self.member)
        self.context.counters["handshake: storage rolled back or copied"] += 1
        return True

    def _accept_response(self, payload: ResponsePayload, source: AnyAddress, now: float) -> bool:
        """Return whether an authentic RESPONSE is acceptable. If it is, record the details that it carries.

        A RESPONSE is rejected if the peer has restarted since sending it. It is also rejected if the peer was
        started from a copy or an old backup of its storage.
        """
        if payload.incarnation < self.replay_filter.incarnation or self.detect_rollback(payload):
            return False
        self._record_incarnation(payload.run)
        if not isinstance(source, RelayedAddress):
            self._record_observed(payload.observed, now)
        return True

    def _accept_claims(self, claims: InitiationPayload) -> None:
        """Record the details that the peer sent in its INITIATION, such as its name and addresses.

        Call this only after the peer has proved that it has the keys of the new channel.
        """
        self.invites.add(claims.invite_id)
        self._record_incarnation(claims.run, claims.attempt)
        self.name = claims.name
        if self.role is PeerRole.MEMBER:
            self.addresses.claimed = claims.addresses

    def _record_incarnation(self, sealed: SealedIncarnation, attempt: int = 0) -> None:
        self.replay_filter.record_authenticated(sealed, attempt)
        if self.role is PeerRole.MEMBER:
            self.context.copy_detector.record_incarnation(self.member, sealed)
        self.context.copy_detector.record_seen_by(self.member, self.context.incarnation)

    def add_provisional(self, channel: Channel) -> None:
        """Add the channel from a handshake that the peer started.

        Nothing is sent on the channel until the peer confirms it by sending a valid DATA datagram.
        """
        self.channels.add_provisional(channel)
        # A peer that takes this member for a backup ignores the RESPONSE. It can explain that only as a
        # responder, so this member must be able to reach it.
        may_be_refused = self.context.copy_detector.has_missed_previous(self.member)
        source, addresses = channel.address, self.addresses
        if may_be_refused and type(source) is Address and source not in (*addresses.claimed, *addresses.known):
            addresses.claimed = (source, *addresses.claimed)[:ADDRESSES_MAX]
        self._reset_deadline()

    def adopt(self, channel: Channel, source: AnyAddress, now: float, size: int, is_proved: bool) -> None:
        """Start using the channel of a completed handshake.

        `source` and `size` describe the last datagram of the handshake. Pass `is_proved=True` if the peer is known
        to receive datagrams at `source`. That is the case if this member sent a datagram to `source` and the peer
        answered it.
        """
        is_new_process = self.channels.adopt(channel, now)
        has_generation = self.role in (PeerRole.MEMBER, PeerRole.FORMER)
        self.is_foreign = has_generation and channel.generation != self.context.generation
        if self.is_foreign:
            # The handshake showed that the peer is on another branch of the cluster's history. The queued messages
            # are valid only on this member's branch, so drop them.
            self._queue.clear()
        if self.is_foreign or is_new_process:
            self._reset_transfers()
        self.paths.on_handshake(source, now, size=size, is_new_process=is_new_process, is_proved=is_proved)
        self.last_received_at = now
        self._unanswered_since = self._probe_at = INFINITE
        self.initiator.cancel()
        self._keepalive_at = self._next_keepalive(now)
        # The responder cannot use the new channel until a datagram arrives on it. Send a PING on that channel, and
        # retry quickly in case the PING is lost.
        self._probe_every_s = self.context.timings.handshake_retry_s * 2
        self.ping(now, channel=channel)
        if is_new_process and self.role is PeerRole.MEMBER:
            self.context.restarted.append(self.member)
            self.advertise_addresses(now)
        self._flush(now)
        self._reset_deadline()

    # Membership changes.

    def leave_generation(self) -> None:
        """Drop all channels and queued messages, because this member has moved to another generation.

        A generation is one branch of the cluster's history. A channel is valid only in the generation in which its
        handshake took place.
        """
        self.close()
        if self.is_foreign:  # its datagrams must not now count as signs of life in this generation
            self.last_received_at = None
        self.is_foreign = False
        self._queue.clear()
        self._unanswered_since = self._probe_at = INFINITE
        self._reset_deadline()

    def set_role(self, role: PeerRole) -> None:
        """Change the peer's role.

        This aborts handshakes and chunked transfers, but keeps the encrypted channels.
        """
        if role is not self.role:
            self.role, self.addresses.claimed = role, ()
            self.initiator.cancel()
            self._reset_transfers()
            self.context.unreliable.forget(self.member)
            self.context.observed.pop(self.member, None)
            if role is PeerRole.MEMBER and self.channels.confirmed:
                self.context.restarted.append(self.member)  # it may have restarted while it was not a member
            self._reset_deadline()

    def close(self) -> None:
        """Drop all channels, handshakes and transfers. Call this whenever a peer is discarded."""
        self.channels.close()
        self.initiator.cancel()
        self._reset_transfers()
        self.context.deadline = None

    def _reset_transfers(self) -> None:
        self.sender.reset()
        self.receiver.reset()

    # Timers.

    def tick(self, now: float) -> None:
        """Run the timers that are due, and compute the next `deadline`."""
        self.channels.expire(now)
        if now >= self._handshake_due():
            self.initiator.start(now)
        elif now >= self._probe_at:
            self._probe_at = INFINITE if self.initiator.is_running else now + self._probe_every_s
            self.ping(now)
        if now >= self._keepalive_at and self.role is PeerRole.MEMBER:
            self._keepalive_at = self._next_keepalive(now)
            self.ping(now)
        self.paths.tick(now)
        if now < self.paths.active_since + PATH_SETTLES_S:
            for channel in self.channels.confirmed:
                channel.restart_counts()
        self.initiator.tick(now)
        self.sender.tick(now)
        self.receiver.tick(now)
        self._reset_deadline()

    @property
    def idle_at(self) -> float:
        """When this joiner will be dropped if it sends no further join request.

        The value is infinity if the peer is not a joiner.
        """
        return self.asked_at + self.context.timings.guest_idle_s if self.role is PeerRole.JOINER else INFINITE

    def _handshake_due(self) -> float:
        """Return when this member should start its next handshake with the peer.

        A handshake is needed when the peer has stopped responding, or when the keys are due to be replaced.

        The result is infinity if the peer is a joiner or a removed member. Such peers must start all handshakes
        themselves.
        """
        if self.role in (PeerRole.JOINER, PeerRole.DEPARTED) or self.initiator.is_running:
            return INFINITE
        return min(self._unanswered_since + self.context.timings.silence_s, self.channels.rekey_at())

    def _next_keepalive(self, now: float) -> float:
        return now + self.context.timings.keepalive_s * (1 - self.context.jitter() / 4)

    def _wake_at(self, at: float) -> None:
        if at < self.deadline:
            self.deadline = at
            self.context.deadline = None

    def _reset_deadline(self) -> None:
        has_keepalive = self.role is PeerRole.MEMBER and self.channels.sending is not None
        self.deadline = min(
            self._handshake_due(),
            self._probe_at,
            self._keepalive_at if has_keepalive else INFINITE,
            self.idle_at,
            self.channels.deadline,
            self.paths.deadline,
            self.paths.puncher.deadline,
            self.initiator.deadline,
            self.sender.deadline,
            self.receiver.deadline,
        )
        self.context.deadline = None
