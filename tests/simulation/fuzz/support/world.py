"""The network stack of one member, Bob, with fake peers, and the invariants that it must keep under any input.

Channels are installed without a handshake, so that one input takes only a millisecond or two. Everything that Bob
sends is recorded and checked: it must parse as valid frames, and must not go to addresses that did not solicit it.
"""

import ipaddress
import random
from collections import Counter
from collections.abc import Callable, Iterator
from typing import NamedTuple

from failover.ids import ClusterId, LogIndex, MemberId, Term
from failover.messages import JOINER_KINDS, WIRE
from failover.net import frames
from failover.net.addresses import Address, short_id
from failover.net.crypto import handshake_limits as limits
from failover.net.crypto import noise
from failover.net.crypto.channel import Channel
from failover.net.crypto.cookies import KEPT_MAX
from failover.net.datagram import HEADER_SIZE, TYPE_DATA
from failover.net.peer import initiator, relay, responder
from failover.net.peer.channels import CHANNELS_MAX, PROVISIONAL_MAX
from failover.net.peer.context import INBOX_MAX, PeerRole
from failover.net.peer.paths import PATHS_MAX, PINGS_MAX
from failover.net.peer.peer import QUEUE_MAX, Peer
from failover.net.peer.rate_limited_log import PEERS_MAX
from failover.net.peers import Peers
from failover.net.secrets import Credentials, Secrets
from failover.net.transfers import receiver as receiving
from failover.net.transfers.incoming import IncomingBatch, IncomingSnapshot
from failover.net.transfers.protocol import CONCURRENT_BATCHES_MAX, CONCURRENT_SNAPSHOTS_MAX, MemorySink
from failover.raft.messages import CommitNotice

CLUSTER = ClusterId(b"c" * 16)
SECRETS = Secrets(1, b"p" * 32, b"g" * 32)
INVITE, INVITE_SECRET = b"i" * 16, b"s" * 32
NOW = 1000.0
HOME = {
    name: Address(f"10.0.0.{number}", 7000) for number, name in enumerate(("alice", "bob", "carol", "dave"), 1)
}
KEYS = {name: bytes([number]) * 32 for number, name in enumerate(HOME, 1)}
IDS = {name: MemberId(noise.public_key(key)) for name, key in KEYS.items()}
ELSEWHERE = (Address("192.0.2.9", 9000), Address("2001:db8::9", 9000), Address("10.0.0.3", 7000))
"""Other source addresses for Alice's datagrams: two unknown addresses, and that of another member."""
COUNTERS_MAX = 150
"""Limit on distinct drop reasons. The reasons are fixed strings, and must never include untrusted input."""
UNVALIDATED_FACTOR = 3
"""Maximum ratio of bytes sent to an unvalidated address to bytes received from it (RFC 9000, 8.1)."""
TRIED_BYTES, TRIED_BYTES_PER_S = 6_000, 6_000
"""Allowance for probing an advertised address: ten PINGs per second and an occasional INITIATION."""
DATAGRAMS_PER_DATAGRAM_MAX = 200
TICKS_PER_S_MAX = 2_000
WAIT_S_MAX = 100.0
TICKS_AT_ONCE_MAX = 5
"""Maximum number of consecutive ticks that may leave a deadline already due."""


class Sent(NamedTuple):
    """A datagram that Bob sent."""

    data: bytes
    target: Address


class World:
    """Bob's network stack, and the remote ends of his channels.

    Args:
        role: Alice's relationship to Bob. Carol and Dave are members, unless Bob is a joiner and Alice is his
            contact.
    """

    def __init__(self, role: PeerRole = PeerRole.MEMBER) -> None:
        self.now = NOW
        self.role = role
        self.sent: list[Sent] = []
        self.bytes_in: Counter[Address] = Counter()
        self.bytes_out: Counter[Address] = Counter()
        self.proved: set[Address] = set()
        self.claimed: set[Address] = set()
        """Addresses that a peer has advertised, which Bob may therefore probe."""
        self.unreliable: list[object] = []
        self._dice = random.Random(1)
        self.bob = Peers(
            private_key=KEYS["bob"], cluster=CLUSTER, secrets=SECRETS, name="bob", incarnation=20,
            previous_incarnation=10, codec=WIRE, transmit=self._transmit, entropy=self._dice.randbytes,
            addresses=(HOME["bob"],), join_kinds=JOINER_KINDS,
            open_sink=lambda member, header, size: MemorySink(),
        )  # fmt: skip
        self.bob.unreliable.received = lambda member, item: self.unreliable.append(item)
        self.bob.set_invites({INVITE: INVITE_SECRET})
        self.ends: dict[str, Channel] = {}
        """The remote end of each of Bob's channels, by peer name."""
        members = [] if role is PeerRole.CONTACT else ["carol", "dave"] + ["alice"] * (role is PeerRole.MEMBER)
        self.bob.set_members({IDS[name]: (HOME[name],) for name in (*members, "bob") if members})
        if role is PeerRole.CONTACT:
            self.bob.connect_as_joiner(
                IDS["alice"],
                (HOME["alice"],),
                Credentials(INVITE, INVITE_SECRET, self.bob.secrets[0].entry_key),
                self.now,
            )
        elif role is PeerRole.JOINER:
            self.context_of_bob.joiners[IDS["alice"]] = Peer(self.bob._context, IDS["alice"], PeerRole.JOINER, ())
        for name in members if role is PeerRole.MEMBER else [*members, "alice"]:
            self.join_channel(name, self.peer(name))
        self.sent.clear()
        self.bytes_out.clear()

    @property
    def context_of_bob(self) -> responder.HandshakeResponder:
        """Bob's handshake responder, which holds his table of joiners."""
        return self.bob._responder

    def peer(self, name: str) -> Peer:
        """Return Bob's `Peer` object for the named peer."""
        tables = (self.bob._members, self.bob._contacts, self.bob._responder.joiners)
        return next(table[IDS[name]] for table in tables if IDS[name] in table)

    def join_channel(self, name: str, peer: Peer) -> None:
        """Install a channel as if a handshake had completed, and answer Bob's initial PINGs on it."""
        index, there, back = int.from_bytes(IDS[name][:4], "little"), b"1" * 32, b"2" * 32
        options = {"initiated": True, "confirmed": True, "created": self.now, "peer_incarnation": 5}
        ours = Channel(send_key=back, receive_key=there, local_index=index, remote_index=7, address=HOME[name],
                       **options)  # fmt: skip
        self.ends[name] = Channel(send_key=there, receive_key=back, local_index=7, remote_index=index,
                                  address=HOME["bob"], **options)  # fmt: skip
        peer.adopt(ours, HOME[name], self.now, size=100, is_proved=True)
        tokens = [frame.token for _, frame in self.frames_for(name) if isinstance(frame, frames.Ping)]
        for token in tokens:
            self.from_peer(name, frames.pong(token, HOME["bob"]))

    # Input to Bob.

    def arrive(self, data: bytes, source: Address) -> list[Sent]:
        """Deliver a datagram to Bob, and return the datagrams that he sent in response."""
        before = len(self.sent)
        self.bytes_in[source] += len(data)
        self.bob.datagram_received(data, source, self.now)
        caused = self.sent[before:]
        assert len(caused) <= DATAGRAMS_PER_DATAGRAM_MAX, f"one datagram triggered {len(caused)} responses"
        return caused

    def heard_at(self, place: Address) -> None:
        """Mark an address as validated, which exempts it from the amplification limit."""
        self.proved.add(place)

    def from_peer(self, name: str, content: bytes, source: Address | None = None) -> list[Sent]:
        """Encrypt frames on the named peer's channel and deliver them to Bob."""
        return self.arrive(self.ends[name].seal(content), source or HOME[name])

    def relayed(self, name: str, content: bytes, by: str = "carol") -> list[Sent]:
        """Deliver the named peer's frames to Bob through the relay `by`."""
        passed = frames.relay(frames.PASSED_ON, short_id(IDS[name]), self.ends[name].seal(content))
        return self.from_peer(by, passed)

    def wait(self, seconds: float) -> None:
        """Run Bob's timers. The total time is capped, because the fake peers never renew their channels."""
        seconds = min(seconds, max(0.3, WAIT_S_MAX - (self.now - NOW)))
        end, ticks, again = self.now + seconds, 0, 0
        while (due := self.bob.deadline) <= end:
            ticks += 1
            assert ticks < 100 + TICKS_PER_S_MAX * seconds, "timers fire too often"
            self.now = max(self.now, due)
            self.bob.tick(self.now)
            again = again + 1 if self.bob.deadline <= self.now else 0
            assert again < TICKS_AT_ONCE_MAX, "ticking does not advance an expired deadline"
        self.now = end

    def _transmit(self, data: bytes, target: Address) -> None:
        assert type(data) is bytes and 32 <= len(data) <= 1200
        self.sent.append(Sent(data, target))
        self.bytes_out[target] += len(data)

    # Invariants.

    def frames_for(self, name: str, start: int = 0) -> Iterator[tuple[Address, frames.Frame]]:
        """Decrypt and yield the frames that Bob sent to a peer, checking that all of them parse."""
        end = self.ends[name]
        index = (7).to_bytes(4, "little")
        for data, target in self.sent[start:]:
            if data[0] != TYPE_DATA or data[4:8] != index or target != HOME[name]:
                continue
            header = data[:HEADER_SIZE]
            content = end._open(bytes(4) + header[8:], data[HEADER_SIZE:], header)
            found, unknown = frames.parse_untrusted(content)
            assert unknown is None
            yield from ((target, frame) for frame in found)

    def check(self) -> None:
        """Check that Bob's tables are bounded, and that he has not sent excessive traffic to any address."""
        check_tables(self.bob)
        self._check_targets()

    def _check_targets(self) -> None:
        homes = {HOME[name] for name in self.ends}
        for place, size in self.bytes_out.items():
            if place in homes | self.proved:
                continue
            allowed = UNVALIDATED_FACTOR * self.bytes_in[place]
            if place in self.claimed:
                assert may_be_tried(place), f"{place} is not a safe address to probe"
                allowed += TRIED_BYTES + TRIED_BYTES_PER_S * (self.now - NOW)
            assert size <= allowed, f"sent {size} bytes to {place}, but received only {self.bytes_in[place]}"

    def works(self, name: str, number: int = 1) -> None:
        """Check that messages still pass in both directions between Bob and the named peer."""
        message = CommitNotice(Term(77), LogIndex(number))
        self.bob.inbox.clear()
        self.from_peer(name, frames.message(WIRE.encode(message)))
        assert (IDS[name], message) in self.bob.inbox, "the channel no longer delivers messages"
        before = len(self.sent)
        self.bob.send(IDS[name], message, self.now)
        assert frames.Message(WIRE.encode(message)) in [frame for _, frame in self.frames_for(name, before)]

    def take_all(self) -> None:
        """Empty Bob's inboxes, as the main loop does in each iteration."""
        for box in (self.bob.inbox, self.bob.join_inbox, self.bob.snapshot_inbox, self.bob.snapshots_done):
            box.clear()


def may_be_tried(claimed: Address) -> bool:
    """Reference implementation of `is_safe_target`, for a member with a LAN address and a high port."""
    ip = ipaddress.ip_address(claimed.ip)
    plain = getattr(ip, "ipv4_mapped", None) or ip
    is_special = plain.is_loopback or plain.is_multicast or plain.is_unspecified or str(plain) == "255.255.255.255"
    return claimed.port >= 1024 and not is_special


def check_tables(peers: Peers) -> None:
    """Check that every table in `peers` is within its bound, and that the tables are consistent."""
    context, answering = peers._context, peers._responder
    all_peers = [*peers._members.values(), *peers._contacts.values(), *answering.joiners.values()]
    for peer in all_peers:
        check_peer(peer)
    assert peers.deadline == min((peer.deadline for peer in all_peers), default=float("inf"))
    _at_most(responder.JOINERS_MAX, answering.joiners)
    _at_most(responder.SEEN_MAX, answering._seen)
    _at_most(limits.SOURCES_MAX, answering._limits._sources)
    _at_most(INBOX_MAX, context.inbox)
    _at_most(INBOX_MAX, context.join_inbox)
    _at_most(COUNTERS_MAX, context.counters)
    _at_most(PEERS_MAX, context.unreadable_log._peers)
    _at_most(len(all_peers), context.observed)
    _at_most(len(peers._members), context.rolled_back)
    _at_most(len(peers._members), context.unreliable._buckets)
    _at_most(len(peers._members), context.relayer._buckets)
    _at_most(relay.REFUSALS_MAX, context.relayer._refused)
    _at_most(initiator.ATTEMPTS_MAX * len(all_peers), context.attempts)
    provisional = sum(len(peer.channels.provisional) for peer in all_peers)
    assert context.provisional_count == provisional <= responder.PROVISIONAL_TOTAL_MAX
    assert len(context.channels) == provisional + sum(len(peer.channels.confirmed) for peer in all_peers)
    arriving = [each for peer in all_peers for each in peer.receiver._active.values()]
    held = sum(each.held for each in arriving if isinstance(each, IncomingBatch))
    assert context.budget.used == held <= context.budget.limit
    assert set(context.unfinished.arriving) == {each for each in arriving if isinstance(each, IncomingSnapshot)}
    _at_most(CONCURRENT_SNAPSHOTS_MAX, context.unfinished.arriving)


def check_peer(peer: Peer) -> None:
    """Check the bounds and consistency of one peer's tables."""
    _at_most(CHANNELS_MAX, peer.channels.confirmed)
    _at_most(PROVISIONAL_MAX, peer.channels.provisional)
    _at_most(PATHS_MAX, peer.paths.known)
    _at_most(PINGS_MAX, peer.paths._pings)
    _at_most(QUEUE_MAX, peer._queue)
    _at_most(KEPT_MAX, peer.initiator._cookies._kept)
    _at_most(initiator.ATTEMPTS_MAX, peer.initiator._attempts)
    _at_most(8, peer.addresses.claimed)
    sending = peer.channels.sending
    assert sending is None or sending in peer.channels.confirmed
    assert peer.paths.active is None or peer.paths.active in peer.paths.known
    active = peer.receiver._active.values()
    _at_most(CONCURRENT_BATCHES_MAX, [each for each in active if isinstance(each, IncomingBatch)])
    _at_most(1, [each for each in active if isinstance(each, IncomingSnapshot)])
    _at_most(receiving.FINISHED_MAX, peer.receiver._finished)
    for each in active:
        assert 0 <= each.below <= each.count and not each.has(each.below)
        assert each._beyond.bit_length() <= receiving.WINDOW_MAX
        if isinstance(each, IncomingBatch):
            assert each.held == sum(map(len, each._chunks.values()))
    sender = peer.sender
    assert sender._in_flight == sum(len(each.in_flight) for each in sender._active.values()) >= 0
    for out in sender._active.values():
        assert 0 <= out.below <= out.next_new <= out.count


def _at_most(bound: int, table: object) -> None:
    size = len(table)  # type: ignore[arg-type]
    assert size <= bound, f"table has {size} items, but its limit is {bound}"


Run = Callable[[bytes], None]
