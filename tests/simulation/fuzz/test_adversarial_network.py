"""A stateful Hypothesis test of three network stacks on an adversarial network.

Each datagram stays in flight until a rule delivers, duplicates, corrupts, misdirects or drops it. Members restart,
change addresses, and learn new secrets at different times. Every delivered message must really come from its
claimed sender, and every table must stay bounded. Once the network heals, all members must reconnect within
`HEALING_S`.
"""

import random

from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule, run_state_machine_as_test

from failover.ids import MemberId
from failover.messages import JOINER_KINDS, WIRE
from failover.net.addresses import Address
from failover.net.peers import Peers
from failover.net.secrets import Secrets
from failover.net.transfers.protocol import MemorySource
from failover.raft.membership import Membership
from failover.raft.messages import AppendEntries, CommitNotice, Entry, InstallSnapshot
from tests.simulation.fuzz.support.world import CLUSTER, check_tables

FLIGHT_MAX = 120
"""Maximum number of datagrams in flight. Beyond it, the oldest are dropped."""
MEMBERS = 3
HEALING_S = 40.0
"""Time allowed for recovery. Backed-off retries, key changes and route changes each take several seconds."""
members = st.integers(0, MEMBERS - 1)
picks = st.integers(0, 2**16)


def secrets(version: int) -> Secrets:
    """Return the test secrets with this version number."""
    return Secrets(version, bytes([version]) * 32, bytes([version + 100]) * 32)


class Player:
    """One member, whose identity persists across restarts."""

    def __init__(self, number: int, world: ThreeMembers) -> None:
        self.number, self.world = number, world
        self.key = bytes([number + 1]) * 32
        self.incarnation = 0
        self.address = Address(f"10.0.0.{number + 1}", 7000)
        self.moves = 0
        self.version = 1
        self.dice = random.Random(number)
        self.start()

    def start(self) -> None:
        """Start a new incarnation, as a new process with the same storage would."""
        previous, self.incarnation = self.incarnation, self.incarnation + 10
        self.peers = Peers(
            private_key=self.key, cluster=CLUSTER, secrets=self.secrets(), name=f"player {self.number}",
            incarnation=self.incarnation, previous_incarnation=previous, codec=WIRE, transmit=self.transmit,
            entropy=self.dice.randbytes, join_kinds=JOINER_KINDS, addresses=(self.address,),
        )  # fmt: skip
        self.peers.set_members(self.world.hints)

    def secrets(self) -> list[Secrets]:
        """Return the secrets that this member knows, newest first."""
        return [secrets(version) for version in range(self.version, max(0, self.version - 4), -1)]

    @property
    def member(self) -> MemberId:
        return self.peers.member

    def transmit(self, data: bytes, target: Address) -> None:
        """Put a datagram in flight."""
        assert len(data) <= 1200
        self.world.flight.append((data, self.address, target))
        del self.world.flight[:-FLIGHT_MAX]


class ThreeMembers(RuleBasedStateMachine):
    """The Hypothesis state machine, whose rules control both the members and the network."""

    def __init__(self) -> None:
        super().__init__()
        self.now = 1000.0
        self.flight: list[tuple[bytes, Address, Address]] = []
        self.hints: dict[MemberId, tuple[Address, ...]] = {}
        self.sent: set[tuple[int, int, bytes]] = set()
        """(sender, receiver, encoded message) for every message sent."""
        self.number = 0
        self.players = [Player(number, self) for number in range(MEMBERS)]

    @initialize()
    def meet(self) -> None:
        """Give every member the current addresses of all members."""
        self.hints = {player.member: (player.address,) for player in self.players}
        for player in self.players:
            player.peers.set_members(self.hints)

    def at(self, address: Address) -> Player | None:
        """Return the member that currently has this address, if any."""
        return next((player for player in self.players if player.address == address), None)

    def arrive(self, data: bytes, source: Address, target: Address) -> None:
        """Deliver a datagram to the member at `target`, if there is one."""
        player = self.at(target)
        if player is not None:
            player.peers.datagram_received(data, source, self.now)

    # Actions of the members.

    @rule(one=members, other=members, size=st.sampled_from([1, 1, 1, 3_000, 30_000]))
    def send(self, one: int, other: int, size: int) -> None:
        """Send a message that either fits in one datagram or needs a chunked transfer."""
        if one != other:
            self.number += 1
            message = AppendEntries(1, 0, 1, (Entry(self.number, 1, b"x" * size),), 0)  # type: ignore[arg-type]
            self.sent.add((one, other, WIRE.encode(message)))
            self.players[one].peers.send(self.players[other].member, message, self.now)

    @rule(one=members, other=members, size=st.sampled_from([0, 1, 5_000]))
    def send_snapshot(self, one: int, other: int, size: int) -> None:
        """Send a snapshot whose content the receiver can verify from its sender and header."""
        if one != other:
            membership = Membership(frozenset(player.member for player in self.players))
            header = InstallSnapshot(1, size, 1, membership, 0, size)  # type: ignore[arg-type]
            source = MemorySource(bytes([one]) * size)
            self.players[one].peers.send_snapshot(self.players[other].member, header, source, self.now)

    @rule(one=members)
    def restart(self, one: int) -> None:
        """Restart a member, losing its unsent messages."""
        self.players[one].start()

    @rule(one=members)
    def move(self, one: int) -> None:
        """Move a member to an address that the others do not know."""
        player = self.players[one]
        player.moves += 1
        player.address = Address(f"10.{player.moves % 250}.0.{one + 1}", 7000)
        player.peers.set_addresses((player.address,), self.now)

    @rule(one=members)
    def learn_secrets(self, one: int) -> None:
        """Give one member the next secrets, keeping it at most three versions ahead so that they overlap."""
        player = self.players[one]
        if player.version < min(each.version for each in self.players) + 3:
            player.version += 1
            player.peers.set_secrets(player.secrets())

    @rule(seconds=st.sampled_from([0.001, 0.02, 0.3, 2.5, 30.0, 130.0]))
    def wait(self, seconds: float) -> None:
        """Advance time without delivering any datagrams."""
        self.pass_time(seconds)

    def pass_time(self, seconds: float, *, delivers: bool = False) -> None:
        """Advance time and run the members' timers. If `delivers` is set, also deliver all datagrams in order."""
        end, steps = self.now + seconds, 0
        while True:
            steps += 1
            assert steps < 20_000 + 1_000 * seconds, "timers or datagrams are in a busy loop"
            if delivers and self.flight:
                self.arrive(*self.flight.pop(0))
                continue
            due = min(player.peers.deadline for player in self.players)
            if due > end:
                break
            self.now = max(self.now, due)
            for player in self.players:
                if player.peers.deadline <= self.now:
                    player.peers.tick(self.now)
        self.now = end

    # Actions of the network.

    @rule(pick=picks)
    def deliver(self, pick: int) -> None:
        """Deliver any one of the datagrams in flight."""
        if self.flight:
            self.arrive(*self.flight.pop(pick % len(self.flight)))

    @rule()
    def deliver_all(self) -> None:
        """Deliver up to 200 datagrams in order, including the responses that they trigger."""
        for _ in range(200):
            if self.flight:
                self.arrive(*self.flight.pop(0))

    @rule(pick=picks)
    def double(self, pick: int) -> None:
        """Deliver a datagram and also leave it in flight."""
        if self.flight:
            self.arrive(*self.flight[pick % len(self.flight)])

    @rule(pick=picks, at=picks, flip=st.integers(1, 255))
    def damage(self, pick: int, at: int, flip: int) -> None:
        """Deliver a copy of a datagram with one byte corrupted."""
        if self.flight:
            data, source, target = self.flight[pick % len(self.flight)]
            at %= len(data)
            self.arrive(data[:at] + bytes([data[at] ^ flip]) + data[at + 1 :], source, target)

    @rule(pick=picks, other=picks)
    def misdirect(self, pick: int, other: int) -> None:
        """Deliver a datagram to every member, with the source address of another datagram."""
        if self.flight:
            data, source, target = self.flight[pick % len(self.flight)]
            _, source, _ = self.flight[other % len(self.flight)]
            self.arrive(data, source, target)
            for player in self.players:
                if player.address != target:
                    player.peers.datagram_received(data, source, self.now)

    @rule()
    def lose_all(self) -> None:
        """Drop all datagrams in flight."""
        self.flight.clear()

    # Invariants.

    @invariant()
    def tables_are_bounded(self) -> None:
        for player in self.players:
            check_tables(player.peers)

    @invariant()
    def what_arrives_was_sent(self) -> None:
        """Check that each received message was sent unchanged by its claimed sender to this receiver."""
        numbers = {player.member: player.number for player in self.players}
        for player in self.players:
            for sender, message in player.peers.inbox:
                assert (numbers[sender], player.number, WIRE.encode(message)) in self.sent
            for sender, header, content in player.peers.snapshot_inbox:
                assert content == bytes([numbers[sender]]) * header.size
            assert not player.peers.join_inbox
            for box in (player.peers.inbox, player.peers.snapshot_inbox, player.peers.snapshots_done):
                box.clear()

    def teardown(self) -> None:
        """Heal the network, share the current addresses and secrets, and check that all members can
        communicate.
        """
        newest = max(player.version for player in self.players)
        for player in self.players:
            player.version = newest
            player.peers.set_secrets(player.secrets())
        self.meet()
        self.pass_time(HEALING_S, delivers=True)
        self.what_arrives_was_sent()
        for one in self.players:
            for other in self.players:
                if one is not other:
                    one.peers.send(other.member, CommitNotice(9, one.number), self.now)  # type: ignore[arg-type]
        self.pass_time(1.0, delivers=True)
        for player in self.players:
            heard = {sender for sender, message in player.peers.inbox if isinstance(message, CommitNotice)}
            others = {other.member for other in self.players if other is not player}
            assert heard == others, (
                f"player {player.number} received messages from {len(heard)} of {len(others)} peers"
            )
            assert not player.peers._context.rolled_back


def test_three_members_survive_an_adversarial_network_and_reconnect():
    run_state_machine_as_test(
        ThreeMembers, settings=settings(max_examples=30, stateful_step_count=40, deadline=None)
    )
