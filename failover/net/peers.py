"""`Peers`: this member's connections to all other members and joiners, as one sans-IO object.

The main loop calls `datagram_received` for each datagram, `tick` when the clock reaches `deadline`, and `send` at
any time. Outgoing datagrams go to the `transmit` callback, and incoming messages are appended to the inboxes.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from types import MappingProxyType

from failover.encoding.codec import Codec
from failover.ids import ClusterId, Generation, MemberId
from failover.net import message_log
from failover.net.addresses import ADDRESSES_MAX, RELAY_SERVER, Address, AnyAddress, RelayedAddress, short_id
from failover.net.crypto import cookies, handshake, noise
from failover.net.crypto.copy_detection import (
    NONCE_SIZE,
    CopyDetector,
    RunHistory,
    SealedIncarnation,
    seal_incarnation,
)
from failover.net.datagram import (
    DATAGRAM_SIZE_MAX,
    EXIT_NOTICE_HEADER,
    EXIT_NOTICE_SIZE,
    HEADER_SIZE,
    RELAYING_SIZE_MAX,
    TAG_SIZE,
    TYPE_DATA,
    TYPE_EXIT_NOTICE,
    VERSION,
    VERSION_2,
)
from failover.net.frames import HEADER_SIZE_MAX
from failover.net.peer.context import NetContext, PeerRole
from failover.net.peer.link_status import LinkStatus, link_status
from failover.net.peer.peer import Peer
from failover.net.peer.responder import HandshakeResponder
from failover.net.peer.timings import NetTimings
from failover.net.peer.unreliable_rate import UnreliableRate
from failover.net.relay import protocol as relay_protocol
from failover.net.relay.client import RelayClient
from failover.net.relay.names import RelayName
from failover.net.secrets import SECRETS_MAX, Credentials, Secrets
from failover.net.transfers.protocol import SNAPSHOT_SIZE_MAX, MemorySink, OpenSink, SnapshotSource

__all__ = ["Peers", "Secrets"]

_DATA_SIZE_MIN = HEADER_SIZE + TAG_SIZE
_HEAD_END = bytes([VERSION, 0, 0])
_SIZES = {
    handshake.TYPE_INITIATION: handshake.HANDSHAKE_SIZE,
    handshake.TYPE_RESPONSE: handshake.HANDSHAKE_SIZE,
    cookies.TYPE_COOKIE: cookies.COOKIE_DATAGRAM_SIZE,
    TYPE_EXIT_NOTICE: EXIT_NOTICE_SIZE,
}
EXIT_NOTICES_MAX = 256
"""The maximum number of exit notices that are queued until the main loop verifies them.

An exit notice is a datagram that reports that a member's process has died.
"""


def _memory_sink(member: MemberId, header: object, size: int) -> MemorySink:
    return MemorySink()


class Peers:
    """Manages all connections of one member.

    This class is not thread-safe. Its methods never block, and never raise because of invalid network input.
    """

    def __init__(
        self,
        *,
        private_key: bytes,
        cluster: ClusterId,
        secrets: Sequence[Secrets] | Secrets,
        name: str,
        incarnation: int,
        previous_incarnation: int,
        codec: Codec,
        transmit: Callable[[bytes, Address], None],
        entropy: Callable[[int], bytes],
        timings: NetTimings | None = None,
        addresses: tuple[Address, ...] = (),
        join_kinds: frozenset[type] = frozenset(),
        open_sink: OpenSink = _memory_sink,
        log_key: Callable[[int, bytes], None] | None = None,
        met: Mapping[MemberId, SealedIncarnation] = MappingProxyType({}),
        history: RunHistory | None = None,
        relay: RelayName | None = None,
    ) -> None:
        newest = (secrets,) if isinstance(secrets, Secrets) else tuple(secrets[:SECRETS_MAX])
        assert newest and 0 <= previous_incarnation < incarnation < 2**64
        self._context = NetContext(
            private_key=private_key,
            member=MemberId(noise.public_key(private_key)),
            prologue=handshake.prologue(cluster),
            cluster=cluster,
            name=_truncate(name, handshake.NAME_SIZE_MAX),
            incarnation=incarnation,
            addresses=addresses[:ADDRESSES_MAX],
            secrets=newest,
            codec=codec,
            join_kinds=join_kinds,
            transmit=transmit,
            entropy=entropy,
            timings=timings or NetTimings(),
            open_sink=open_sink,
            log_key=log_key,
            on_relayed=self.datagram_received,
            on_new_address=self._advertise_addresses,
        )
        run = seal_incarnation(private_key, incarnation, entropy(NONCE_SIZE))
        history = history or RunHistory([previous_incarnation, incarnation], {})
        self._context.copy_detector = CopyDetector(private_key, run, history, met, self._context.counters)
        self._members: dict[MemberId, Peer] = {}
        self._contacts: dict[MemberId, Peer] = {}
        self._joined_at: dict[MemberId, Address] = {}
        """The addresses at which the contacts answered this joiner, until they are listed as members."""
        self._responder = HandshakeResponder(self._context, self._members)
        self.member = self._context.member
        """This member's ID, which is its public key."""
        self.counters = self._context.counters
        """How many datagrams and messages were dropped, by reason."""
        self.drains = self._context.drains
        """Shared by the congestion controllers of all transfers and carried connections."""
        self.relay_server: RelayClient | None = None
        """This member's registration with the relay server, or None if it uses no relay server."""
        if relay is not None:
            self.relay_server = RelayClient(relay, private_key, transmit, entropy, self.counters)
            self.relay_server.on_registered = self._on_registered
            self._context.relayer.use_server(self.relay_server)

        # The main loop reads these lists and clears them in place. It must not replace them.
        self.inbox = self._context.inbox
        """Messages from members, with their senders, in order of arrival."""
        self.join_inbox = self._context.join_inbox
        """Messages from joiners or, while this process is itself joining, from the member that it contacted."""
        self.snapshot_inbox = self._context.snapshot_inbox
        """The fully received snapshots, as (sender, header, result of storing the snapshot)."""
        self.snapshots_done = self._context.snapshots_done
        """The results of finished outgoing snapshot transfers, as `(receiver, succeeded)` pairs."""
        self.restarted = self._context.restarted
        """The members that have connected from a new process.

        A member is added to this list before any message from its new process is added to `inbox`.
        """
        self.exit_notices: list[bytes] = []
        """The secrets from received exit notices, waiting to be verified.

        An exit notice is a datagram that reports that a member's process has died. A notice could be forged, so
        the Raft core checks its secret against a hash that the host sent earlier.
        """

    @property
    def has_pending_input(self) -> bool:
        """Whether the main loop has any input to collect from this object.

        Input means received messages, received snapshots, notices that a member's process has died, and the
        results of outgoing snapshot transfers. The `restarted` list does not count as input.
        """
        return bool(
            self.inbox or self.join_inbox or self.exit_notices or self.snapshot_inbox or self.snapshots_done
        )

    @property
    def deadline(self) -> float:
        """The time at which `tick` must next be called, or infinity if no timer is running."""
        deadline = self._context.deadline
        if deadline is None:
            deadline = float("inf")
            for table in (self._members, self._responder.joiners, self._contacts):
                for peer in table.values():
                    if peer.deadline < deadline:  # noqa: PLR1730 (`min` takes three times as long)
                        deadline = peer.deadline
            self._context.deadline = deadline
        return deadline if self.relay_server is None else min(deadline, self.relay_server.deadline)

    @property
    def copy_detector(self) -> CopyDetector:
        """Detects members that run from a copy or an old backup of their storage."""
        return self._context.copy_detector

    # Membership and keys.

    def set_members(
        self,
        members: Mapping[MemberId, tuple[Address, ...]],
        departed: Mapping[MemberId, tuple[Address, ...]] = MappingProxyType({}),
        former: Mapping[MemberId, tuple[Address, ...]] = MappingProxyType({}),
    ) -> None:
        """Set the peers that are allowed to connect, and disconnect all other peers.

        Each argument maps a peer's ID to its known addresses.

        Args:
            members: The current members.
            departed: Members that have been removed. They can still exchange ordinary messages with this member,
                but their other frames are dropped.
            former: Members that were excluded when the cluster was forcibly recovered after losing its quorum.
                Only their JOIN frames are accepted, so that they can rejoin.
        """
        self._responder.record_members(members)
        roles = dict.fromkeys(former, PeerRole.FORMER) | dict.fromkeys(departed, PeerRole.DEPARTED)
        roles |= dict.fromkeys(members, PeerRole.MEMBER)
        for member in [member for member in self._members if member not in roles]:
            self._members.pop(member).close()
            self._context.unreliable.forget(member)
        for member, addresses in {**former, **departed, **members}.items():
            if member == self.member:
                continue
            peer = self._members.get(member)
            if peer is None:
                peer = self._members[member] = Peer(self._context, member, roles[member], addresses)
                if address := self._joined_at.pop(member, None):
                    peer.addresses.proved = (address,)
            else:
                peer.addresses.known = addresses
                peer.set_role(roles[member])
        for member in self._context.observed.keys() - self._members.keys() - {RELAY_SERVER}:
            del self._context.observed[member]
        self._context.relayer.set_members(p for p in self._members.values() if p.role is PeerRole.MEMBER)

    def set_generation(self, generation: Generation) -> None:
        """Set this member's generation (its branch of the cluster's history).

        If the generation changes, all channels to other members are closed.
        """
        if generation == self._context.generation:
            return
        self._context.generation = generation
        for peer in self._members.values():
            peer.leave_generation()

    @property
    def generation(self) -> Generation:
        """The generation (branch of the cluster's history) that this member is on.

        The value is all zeros while the member is still joining.
        """
        return self._context.generation

    def path_to(self, member: MemberId) -> AnyAddress | None:
        """Return the active path to a member, direct or relayed, or None if there is none."""
        peer = self._members.get(member)
        return peer.paths.active if peer is not None else None

    def connections(self) -> object:
        """Return a value that changes when a member connects, disconnects, or changes its path or generation."""
        members = self._members.values()
        return [(each.member, each.is_connected, each.paths.active, each.is_foreign) for each in members]

    def address_of(self, member: MemberId) -> Address | None:
        """Return a member's current address, or None if there is no path or the path is relayed."""
        return _direct_address(self._members.get(member))

    def address_of_joiner(self, joiner: MemberId) -> Address | None:
        """Like `address_of`, for a peer that is connected as a joiner."""
        return _direct_address(self._responder.joiners.get(joiner))

    def take_turned_away(self) -> dict[MemberId, AnyAddress]:
        """Return and forget the peers whose handshakes have been refused, with their unverified addresses."""
        turned_away = self._responder.turned_away
        self._responder.turned_away = {}
        return turned_away

    def candidate_addresses(self, member: MemberId) -> tuple[Address, ...]:
        """Return the addresses at which a member is being tried, beginning with the one that worked last."""
        peer = self._members.get(member)
        if peer is None:
            return ()
        listed = peer.addresses
        addresses = filter(None, (self.address_of(member), *listed.proved, *listed.known, *listed.claimed))
        return tuple(dict.fromkeys(addresses))[:ADDRESSES_MAX]

    def receives_exit_notice(self, member: MemberId) -> bool:
        """Return whether the path to a member can carry an exit notice: it is direct, or via the relay server."""
        path = self.path_to(member)
        return isinstance(path, Address) or (path is not None and path.relay == RELAY_SERVER)

    def prepare_exit_notices(
        self, members: Iterable[MemberId], secret: bytes
    ) -> list[tuple[list[bytes], Address]]:
        """Return how to report this process's exit to `members`: the datagrams to send in turn, and where."""
        notice, prepared = EXIT_NOTICE_HEADER + secret, []
        for member in filter(self.receives_exit_notice, members):
            if (address := self.address_of(member)) is not None:
                prepared.append(([notice], address))
            elif self.relay_server and (relayed := self.relay_server.prepare_last(notice, short_id(member))):
                prepared.append(relayed)
        return prepared

    @property
    def of_other_generations(self) -> tuple[MemberId, ...]:
        """The connected peers whose generation differs from this member's.

        A generation is one branch of the cluster's history. The result can include peers that are no longer
        members.
        """
        return tuple(peer.member for peer in self._members.values() if peer.is_foreign and peer.is_connected)

    @property
    def entry_key(self) -> bytes:
        """The entry key of the cluster's newest secrets."""
        return self._context.secrets[0].entry_key

    def set_secrets(self, secrets: Sequence[Secrets]) -> None:
        """Set the cluster's secrets, newest first. At most 4 versions are kept."""
        assert secrets
        self._context.secrets = tuple(secrets[:SECRETS_MAX])
        self._responder.set_secrets()

    @property
    def secrets(self) -> tuple[Secrets, ...]:
        """The cluster secrets that are currently accepted, newest first."""
        return self._context.secrets

    def set_invites(self, invites: Mapping[bytes, bytes]) -> None:
        """Set the open invites, as a mapping from each 16-byte invite ID to its 32-byte secret.

        A joiner stays connected when its invite is removed, so that it can still receive the reply to its join
        request.
        """
        self._responder.invites = dict(invites)

    def set_retired_entry_keys(self, keys: Iterable[bytes]) -> None:
        """Also accept these entry keys. Like any entry key, they admit no peer by themselves."""
        self._responder.set_retired_entry_keys(keys)

    def set_known_keys(self, members: Iterable[MemberId]) -> None:
        """Set the peers that may connect as joiners without an invite."""
        self._responder.known_keys = frozenset(members)

    def set_open_sink(self, open_sink: OpenSink) -> None:
        """Set the callback that creates a `SnapshotSink` to store each incoming snapshot."""
        self._context.open_sink = open_sink

    def set_addresses(self, addresses: tuple[Address, ...], now: float) -> None:
        """Set this member's local addresses, and advertise them to the connected peers."""
        self._context.addresses = addresses[:ADDRESSES_MAX]
        self._advertise_addresses(now)

    def _advertise_addresses(self, now: float) -> None:
        for peer in self._members.values():
            peer.advertise_addresses(now)

    # The relay server.

    @property
    def has_relay_server(self) -> bool:
        """Whether this member is currently registered with a relay server."""
        return self.relay_server is not None and self.relay_server.is_registered

    def is_absent_from_relay(self, member: MemberId, now: float) -> bool:
        """Return whether the relay server has recently reported that a member is not registered."""
        return self._context.relayer.was_refused(RelayedAddress(RELAY_SERVER, short_id(member)), now)

    def _on_registered(self, now: float) -> None:
        """Advertise the public address that the relay server has seen, and try the new route to missing peers."""
        assert self.relay_server is not None
        context, observed = self._context, self.relay_server.public_address
        if observed is not None and observed != context.observed.get(RELAY_SERVER):
            context.observed[RELAY_SERVER] = observed
            self._advertise_addresses(now)
        for peer in (*self._members.values(), *self._contacts.values()):
            peer.initiator.retry_now(now)

    # Receiving and timers.

    def datagram_received(self, data: bytes, source: AnyAddress, now: float) -> None:
        """Dispatch an untrusted datagram. An invalid one is counted and gets no reply; this never raises."""
        size = len(data)
        if size < _DATA_SIZE_MIN or size > (
            DATAGRAM_SIZE_MAX if type(source) is RelayedAddress else RELAYING_SIZE_MAX
        ):
            self.counters["datagram: size"] += 1
        elif data[0] == TYPE_DATA:
            handler = self._context.channels.get(int.from_bytes(data[4:8], "little"))
            if handler is None:
                self.counters["data: unknown channel"] += 1
            else:
                handler(data, source, now)
        elif data[0] in relay_protocol.TYPES and self.relay_server is not None and type(source) is Address:
            self.relay_server.datagram_received(data, source, now)
        elif data[1:4] != _HEAD_END or size != _SIZES.get(data[0], size):
            self.counters["datagram: size or version"] += 1
        elif data[0] == handshake.TYPE_INITIATION:
            self._responder.initiation_received(data, source, now)
        elif data[0] == handshake.TYPE_RESPONSE:
            self._on_handshake_reply(data[8:12], data, source, now, "response: to nothing")
        elif data[0] == cookies.TYPE_COOKIE:
            self._on_handshake_reply(data[4:8], data, source, now, "cookie: to nothing")
        elif data[0] != TYPE_EXIT_NOTICE:
            self.counters["datagram: unknown type"] += 1
        elif len(self.exit_notices) < EXIT_NOTICES_MAX:
            self.exit_notices.append(data[len(EXIT_NOTICE_HEADER) :])
        else:
            self.counters["exit: too many"] += 1

    def _on_handshake_reply(self, index: bytes, data: bytes, source: AnyAddress, now: float, unknown: str) -> None:
        """Pass a RESPONSE or COOKIE to the handshake attempt that `index` identifies.

        If there is no such attempt, increment the drop counter whose name is given by `unknown`.
        """
        handler = self._context.attempts.get(int.from_bytes(index, "little"))
        if handler is None:
            self.counters[unknown] += 1
        else:
            handler(data, source, now)

    def tick(self, now: float) -> None:
        """Run all timers that are due: retransmissions, keepalives, acknowledgments and expiries."""
        if self.relay_server is not None:
            self.relay_server.tick(now)
        for table in (self._members, self._contacts):
            for peer in table.values():
                if now >= peer.deadline:
                    peer.tick(now)
        if any(now >= joiner.deadline for joiner in self._responder.joiners.values()):
            self._responder.tick(now)

    # Sending.

    def connect(self, member: MemberId, now: float, *, is_wanted: bool = True) -> None:
        """Start a handshake with a member, unless a channel to that member already exists.

        Pass `is_wanted=False` if there is nothing to send yet. The handshake is then retried less often.
        """
        peer = self._members.get(member)
        if peer is not None and peer.channels.sending is None:
            if is_wanted:
                peer.initiator.wanted_at = now
            peer.initiator.start(now)

    def hurry(self, member: MemberId, now: float) -> None:
        """Retry the handshake with a disconnected member immediately, because it may have a new address.

        If either side is connected to the other as a joiner, the handshake also tries that connection's address.
        """
        peer = self._members.get(member)
        if peer is not None and (peer.initiator.is_running or peer.channels.sending is None):
            if address := _direct_address(self._contacts.get(member)) or self.address_of_joiner(member):
                peer.addresses.proved = (address,)
            peer.initiator.hurry(now)

    def send(self, member: MemberId, message: object, now: float, is_one_way: bool = False) -> None:
        """Encode and send a message.

        A message that fits in one datagram is sent best effort. A larger one, up to 1 MiB, is split into chunks,
        and lost chunks are retransmitted. Pass `is_one_way=True` if the member will not reply to it.
        """
        message_log.sent(member, message)
        self.send_encoded(member, self._context.codec.encode(message), now, is_one_way)

    def send_encoded(
        self, member: MemberId, encoded: bytes, now: float, is_one_way: bool = False, label: Hashable = None
    ) -> None:
        """Send an already encoded message, so that one encoding can be reused for several members.

        If the message needs several datagrams, `held_labels` lists its `label` until it has arrived or is dropped.
        """
        peer = self._members.get(member)
        if peer is None:
            self.counters["send: not a member"] += 1
            return
        peer.send_encoded(encoded, now, is_one_way, label)

    def held_labels(self) -> dict[MemberId, set[Hashable]]:
        """Return the labels of the messages that are still being delivered, for each member with a transfer."""
        return {member: peer.sender.held_labels() for member, peer in self._members.items() if peer.sender.active}

    def acked_chunks(self) -> dict[MemberId, int]:
        """Return `Sender.acked_chunks` for each member."""
        return {member: peer.sender.acked_chunks for member, peer in self._members.items()}

    def cancel_labeled(self, member: MemberId, now: float) -> None:
        """Stop delivering the messages that `held_labels` lists for a member."""
        if (peer := self._members.get(member)) is not None:
            peer.cancel_labeled(now)

    def send_snapshot(self, member: MemberId, header: object, source: SnapshotSource, now: float) -> None:
        """Start sending a snapshot to a member.

        `header` is a message that describes the snapshot to the receiver. When the transfer ends, its result is
        added to `snapshots_done`.
        """
        encoded = self._context.codec.encode(header)
        if len(encoded) > HEADER_SIZE_MAX or source.size > SNAPSHOT_SIZE_MAX:
            raise ValueError(
                f"the snapshot is too large: its data is {source.size} bytes (limit {SNAPSHOT_SIZE_MAX}) "
                f"and its header is {len(encoded)} bytes (limit {HEADER_SIZE_MAX})"
            )
        peer = self._members.get(member)
        if peer is None:
            self.snapshots_done.append((member, False))
            return
        peer.send_snapshot(encoded, source, now)

    # Unreliable messages.

    @property
    def unreliable(self) -> UnreliableRate:
        """The object that rate limits outgoing unreliable messages and holds the handler for incoming ones."""
        return self._context.unreliable

    def send_unreliable(self, to: Iterable[MemberId], frame: bytes, now: float) -> None:
        """Send an UNRELIABLE frame to each member in `to`, skipping any ID that is not a member's.

        The frame is never queued. It is either sent at once or dropped.
        """
        members = self._members
        targets = [member for member in to if member in members and not members[member].is_foreign]
        self._context.unreliable.send(
            targets, len(frame), now, lambda each: members[each].send_unreliable(frame, now)
        )

    def send_stream(self, batch: Iterable[tuple[MemberId, bytes]], now: float) -> None:
        """Send UNRELIABLE frames without the rate limit. The caller is responsible for congestion control."""
        for member, frame in batch:
            peer = self._members.get(member)
            if peer is not None and not peer.is_foreign:
                peer.send_unreliable(frame, now)

    # Joining.

    def connect_as_joiner(
        self, contact: MemberId, addresses: tuple[Address, ...], credentials: Credentials | None, now: float
    ) -> None:
        """Start a handshake with `contact`, a member of the cluster that this process wants to join.

        Without `credentials`, the handshake uses this member's own secrets, as for a move to another generation.
        """
        peer = self._contacts.get(contact)
        if peer is None:
            peer = self._contacts[contact] = Peer(self._context, contact, PeerRole.CONTACT, addresses)
        peer.initiator.credentials = credentials
        peer.initiator.wanted_at = now
        peer.initiator.start(now)

    def is_contact_connected(self, contact: MemberId) -> bool:
        return contact in self._contacts and self._contacts[contact].is_connected

    def disconnect_contact(self, contact: MemberId) -> None:
        """Close this member's connection to `contact` as a joiner, if it has one."""
        if (peer := self._contacts.pop(contact, None)) is not None:
            peer.close()

    def send_as_joiner(self, contact: MemberId, message: object, now: float) -> None:
        """Send a message from this joiner to the member that it contacted. It must fit in one datagram."""
        peer = self._contacts.get(contact)
        if peer is None:
            self.counters["send: no such contact"] += 1
            return
        peer.send_join(self._context.codec.encode(message), now)

    def send_to_joiner(self, joiner: MemberId, message: object, now: float) -> None:
        """Send a message to a peer that is trying to join. The message must fit in one datagram.

        The peer can be a new joiner, or a member that is on another branch of the cluster's history. Such a member
        may also have connected as a joiner. It closes either connection without notice, so both get the message.
        """
        peer, member = self._responder.joiners.get(joiner), self._members.get(joiner)
        if peer is None and member is None:
            self.counters["send: no such guest"] += 1
        encoded = self._context.codec.encode(message)
        if peer is not None:
            peer.send_join(encoded, now)
        if member is not None and (peer is None or (member.is_foreign and member.is_connected)):
            member.send_join(encoded, now)

    def disconnect_as_joiner(self) -> None:
        """Close this joiner's connections to the members it contacted, after it has joined or given up.

        Their addresses are tried first afterward, because a ticket can be newer than the replicated member list.
        """
        for peer in self._contacts.values():
            if address := _direct_address(peer):
                self._joined_at[peer.member] = address
            peer.close()
        self._contacts.clear()

    # Status.

    def public_address(self) -> Address | None:
        """Return this member's public address, as seen from outside its NAT, or None if it is not known.

        Each peer reports the source address that it sees on this member's datagrams. Reports of this member's own
        local addresses are ignored. The result is the address that a majority of the remaining reports agree on.
        Two peers can thus outvote a third that lies or that sees this member through a different NAT.
        """
        own = self._context.addresses
        seen = Counter(address for address in self._context.observed.values() if address not in own)
        return next((address for address, times in seen.items() if 2 * times > seen.total()), None)

    def is_connected(self, member: MemberId) -> bool:
        """Return whether there is a channel to the member and the member is responsive."""
        peer = self._members.get(member) or self._contacts.get(member)
        return peer is not None and peer.is_connected

    def supports_version_2(self, member: MemberId) -> bool:
        """Return whether the member's current process has offered `VERSION_2`."""
        peer = self._members.get(member)
        channel = None if peer is None else peer.channels.sending
        return channel is not None and channel.version >= VERSION_2

    def latency_s(self, member: MemberId) -> float | None:
        """Return the shortest of the last few round-trip times to a member, or None if there is no sample.

        Unlike the smoothed round-trip time, this minimum is not inflated by a brief Wi-Fi stall.
        """
        peer = self._members.get(member)
        return min(peer.recent_round_trips_s, default=None) if peer else None

    @property
    def is_receiving(self) -> bool:
        """Whether a large message or a snapshot is currently being received from any member.

        This cannot stay true forever, because a transfer times out if its sender stops responding.
        """
        return any(peer.receiver.active for peer in self._members.values())

    def holds_invite(self, joiner: MemberId, invite: bytes) -> bool:
        """Return whether a joiner has proved that it knows the secret of this invite.

        The result is always True for a former member that is rejoining, because rejoining needs no invite.
        """
        peer = self._responder.joiners.get(joiner)
        return peer is None or invite in peer.invites

    def last_received_at(self, member: MemberId) -> float | None:
        """Return when the last authenticated datagram from a member arrived, or None if none has.

        The time is on the same clock as the `now` arguments of the other methods. The result is also None for a
        member that is in another generation, because such a member takes no part in this one.
        """
        peer = self._members.get(member)
        return peer.last_received_at if peer and not peer.is_foreign else None

    def incarnation_of(self, member: MemberId) -> int:
        """Return the number of the member's latest process that has completed a handshake, or 0 if none has."""
        peer = self._members.get(member)
        return peer.replay_filter.incarnation if peer else 0

    def links(self, now: float) -> dict[MemberId, LinkStatus]:
        """Return the network statistics for each other member."""
        return {member: link_status(peer, now) for member, peer in self._members.items()}


def _direct_address(peer: Peer | None) -> Address | None:
    active = peer.paths.active if peer is not None else None
    return active if isinstance(active, Address) else None


def _truncate(text: str, size: int) -> str:
    """Truncate a string to at most `size` bytes of UTF-8, without splitting a character."""
    return text.encode("utf-8", "replace")[:size].decode("utf-8", "ignore")
