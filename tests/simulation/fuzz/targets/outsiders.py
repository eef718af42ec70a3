"""Fuzz targets for non-members that can still open a channel: a ticket holder and a removed member.

Their messages must not reach the log, apart from what an invite permits. All of the simulator's checkers therefore
stay active, and the cluster must work normally afterward.
"""

from collections.abc import Sequence

from failover.errors import MalformedBytes
from failover.ids import MemberId
from failover.messages import JOINER_KINDS, WIRE, JoinAccepted, JoinPending, JoinRefused
from failover.net import frames
from failover.net.secrets import Credentials
from failover.net.tickets import Ticket
from failover.net.transfers.protocol import MemorySource
from failover.node.bootstrap.join_client import joiner_secrets
from failover.raft.membership import Membership
from failover.raft.messages import Heartbeat, InstallSnapshot
from failover.state.log_records import VERSION_MAX
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.fuzz.support.feed import Feed
from tests.simulation.fuzz.support.outsider import Outsider, check_members, check_still_works, parts_of
from tests.simulation.fuzz.targets.cluster import BODIES, only_what_ends_a_process
from tests.simulation.fuzz.targets.raft_core import NUMBERS, Known, message_of
from tests.simulation.support.scenarios import ask, host_of, log_of, quiet

STEPS_MAX = 60
WAITS_S = (0.0, 0.0, 0.001, 0.05, 0.3, 2.0)
KEY = b"\x77" * 32
GUEST_WORDS = sorted(JOINER_KINDS, key=lambda kind: kind.__name__)
NEXT_TERM = 6
"""The index of `term + 1` among the numbers that `known_to` returns."""
ANSWERS = (JoinAccepted, JoinPending, JoinRefused)
UNUSABLE = MemberId(bytes(32))
"""A member ID that is not a usable public key, so no handshake with it can succeed."""


def met(world: SimulatedCluster, players: int) -> list[Computer]:
    """Start a cluster, and return as soon as it has its voters. This is faster than waiting a fixed time."""
    computers = [world.add_computer() for _ in range(players)]
    world.create_cluster()
    world.join_computers(computers[1:])
    world.run_until(lambda: len(log_of(computers[0]).membership.voters) >= min(players, 3), 20.0)
    world.run_until(lambda: not log_of(computers[0]).membership.is_joint, 20.0)
    world.run(0.2)
    return computers


def known_to(players: list[Computer], me: MemberId, bodies: Sequence[bytes]) -> Known:
    """Return pools of field values for an attacker that knows the members, the term and the last log index."""
    ids = [player.member for player in players if player.member is not None]
    core = parts_of(players[0]).engine._core
    last, term = core.log.last_index, core.term
    generation = parts_of(players[0]).engine._peers.generation
    return Known(
        [*ids, me, UNUSABLE],
        (Membership(frozenset(ids)), Membership(frozenset({me})), Membership(frozenset({me}), frozenset(ids))),
        (1, 1, 1, last, last + 1, term, term + 1, VERSION_MAX, *NUMBERS),  # see NEXT_TERM
        bodies,
        (generation, b"n" * 16, b"s" * 32),
    )


def guests(data: bytes) -> None:
    """Fuzz every message that a joiner may send, against a cluster either with or without a host."""
    feed = Feed(data)
    has_host = feed.byte() % 2 == 0
    with SimulatedCluster("a guest", quiet()) as world:
        players = met(world, 2)
        tickets = ask(players[0], lambda member: member.invite(uses=2))
        world.run_until(lambda: bool(tickets), 5.0)
        world.run(0.1)  # let every member learn of the invite
        generation, ticket = parts_of(players[0]).engine._peers.generation, Ticket.parse(tickets[0])
        here = players if has_host else players[1:]
        if not has_host:
            players[0].crash()
        guest = Outsider(world, private_key=KEY, cluster=ticket.cluster, secrets=(joiner_secrets(ticket),))
        tenures = world.observer.one_host_session.tenures
        untaken = talk_as_guest(world, feed, guest, here, ticket)
        check_members(here, generation)
        assert world.observer.one_host_session.tenures == tenures, "the joiner caused a host migration"
        assert dropped(here, "guest: message not allowed") >= untaken, "dropped messages must be counted"
        guest.check_traffic(len(here))
        if not has_host:
            players[0].start()
        check_still_works(world, players, generation)


def talk_as_guest(
    world: SimulatedCluster, feed: Feed, guest: Outsider, members: list[Computer], ticket: Ticket
) -> int:
    """Send fuzzed messages as a joiner, and return how many were of a kind that members must drop."""
    known = known_to(members, guest.peers.member, (ticket.invite_id, ticket.invite_id, b"", b"i" * 16))
    invite = Credentials(ticket.invite_id, ticket.invite_secret, ticket.entry_key)
    for each in members:
        guest.does(lambda now, each=each: guest.peers.connect_as_joiner(each.member, (each.address,), invite, now))
    world.run(0.05)
    untaken = 0
    for _ in range(STEPS_MAX):
        if feed.is_over:
            break
        to, kind = feed.choice(members), feed.choice(GUEST_WORDS)
        try:
            message = message_of(feed, known, kind)
            WIRE.decode_untrusted(WIRE.encode(message))
            guest.does(lambda now, to=to, message=message: guest.peers.send_as_joiner(to.member, message, now))
        except AssertionError, ValueError, MalformedBytes:  # rejected by the class, codec or size limit
            continue
        untaken += kind in ANSWERS and guest.peers.is_connected(to.member)
        world.run(feed.choice(WAITS_S))
    world.run(1.0)
    return untaken


def dropped(members: list[Computer], reason: str) -> int:
    """Return the total number of messages that the members dropped for this reason."""
    return sum(parts_of(each).dropped().get(reason, 0) for each in members)


def guest_seeds() -> list[bytes]:
    """Return seeds that send each kind of message to each member, with small numbers and the ticket's invite."""
    tour = b"".join(
        bytes([to, kind]) + bytes([0, 1, 1, 1, 0, 0, 0, 0]) for to in range(2) for kind in range(len(GUEST_WORDS))
    )
    # The kinds consume different numbers of bytes, so the tour need not reach one that members must drop.
    forbidden = bytes([0, 0, GUEST_WORDS.index(JoinPending)]) + bytes(8)
    return [forbidden, *(bytes([quorum]) + tour for quorum in range(2))]


# A removed member.

MESSAGE_KINDS = [WIRE.kinds[kind] for kind in sorted(WIRE.kinds)]
RESTARTS_MAX = 2


def removed(data: bytes) -> None:
    """Fuzz messages from a removed member. In one variant, a member was suspended and missed the removal."""
    feed = Feed(data)
    has_sleeper = feed.byte() % 2 == 1
    with SimulatedCluster("a former member", quiet()) as world:
        players = met(world, 4)
        voters = log_of(players[0]).membership.voters
        # The remaining members must form a quorum without the removed member and the suspended one.
        goes = next(each for each in players[1:] if (each.member in voters) != has_sleeper)
        players.remove(goes)
        former = impersonate(world, goes, players)
        if not has_sleeper:
            dismiss(world, players, goes)
            generation = parts_of(players[0]).engine._peers.generation
            tenures = world.observer.one_host_session.tenures
            restarts = talk_as_former(world, feed, former, players)
            check_members(players, generation)
            assert restarts or world.observer.one_host_session.tenures == tenures, (
                "the removed member caused a host migration"
            )
            former.check_traffic(len(players))
            check_still_works(world, players, generation)
            return
        sleeper = players[-1].process
        assert sleeper is not None
        sleeper.suspend(1e6)
        dismiss(world, players, goes)
        sleeper.wake()
        with only_what_ends_a_process():  # the suspended member trusts the sender until it catches up
            talk_as_former(world, feed, former, players[::-1])


def impersonate(world: SimulatedCluster, goes: Computer, others: list[Computer]) -> Outsider:
    """Replace a member's process with an `Outsider` that has the same key, and connect it to the others."""
    peers = parts_of(goes).engine._peers
    secrets, generation = peers.secrets, peers.generation
    goes.crash()
    storage = goes.disk.mount()
    identity, runs = storage.identity(), storage.begin_incarnation(0)
    goes.disk.unmount()
    assert identity is not None
    former = Outsider(
        world, private_key=identity.private_key, cluster=identity.cluster, secrets=secrets, runs=runs
    )
    former.peers.set_generation(generation)
    former.peers.set_members({each.member: (each.address,) for each in others if each.member is not None})
    connect(world, former, others)
    return former


def connect(world: SimulatedCluster, former: Outsider, members: list[Computer]) -> None:
    """Open channels to all members that still respond."""
    for each in members:
        former.does(lambda now, each=each: former.peers.connect(each.member, now))
    world.run(0.05)


def dismiss(world: SimulatedCluster, players: list[Computer], goes: Computer) -> None:
    """Remove a member, and wait until all running members know of the removal."""
    done = ask(host_of(world), lambda member: member.remove(goes.member))
    world.run_until(lambda: bool(done), 10.0)
    assert done == [None], repr(done)
    world.run(0.2)


def talk_as_former(world: SimulatedCluster, feed: Feed, former: Outsider, members: list[Computer]) -> int:
    """Send fuzzed messages as a removed member, and return the number of member restarts.

    Restarts are included because a restarted member must learn of the removal from its storage.
    """
    known, restarts = known_to(members, former.peers.member, BODIES), 0
    for _ in range(STEPS_MAX):
        if feed.is_over:
            break
        what, to = feed.byte() % 16, feed.choice(members)
        if what == 0 and restarts < RESTARTS_MAX:
            restarts += 1
            to.crash()
            to.start()
            world.run_until(lambda to=to: to.is_open, 10.0)
            connect(world, former, [to])
        else:
            say(feed, former, to.member, known, what)
        world.run(feed.choice(WAITS_S))
    world.run(1.0)
    return restarts


def say(feed: Feed, former: Outsider, to: MemberId | None, known: Known, what: int) -> None:
    """Send a snapshot, or an unreliable, joiner or ordinary message. Messages that cannot be encoded are
    skipped.
    """
    assert to is not None
    peers = former.peers
    kind = InstallSnapshot if what == 1 else feed.choice(MESSAGE_KINDS)
    try:
        message = message_of(feed, known, kind)
        if what == 1:
            source = MemorySource(feed.choice(known.bodies))
            former.does(lambda now: peers.send_snapshot(to, message, source, now))
        elif what == 2:
            frame = frames.unreliable(frames.Direction.MEMBER, peers.generation, 1, WIRE.encode(message)[:1_000])
            former.does(lambda now: peers.send_unreliable([to], frame, now))
        elif what == 3:
            former.does(lambda now: peers.send_to_joiner(to, message, now))
        else:
            former.does(lambda now: peers.send(to, message, now))
    except AssertionError, ValueError:
        return


def removed_seeds() -> list[bytes]:
    """Return seeds with each kind of message and each way of sending, with and without a suspended member."""
    kinds = range(len(MESSAGE_KINDS))
    tour = b"".join(bytes([4, 0, kind]) + bytes([1, 1, 1, 2] * 4) + b"\0" for kind in kinds)
    ways = b"".join(bytes([what, 1]) + bytes([1, 1, 1, 2] * 5) + b"\0" for what in (1, 2, 3, 0, 4))
    heartbeat = bytes([MESSAGE_KINDS.index(Heartbeat), NEXT_TERM, 0, 1, 0, 0, 0])
    leads = b"".join(bytes([4, to]) + heartbeat for to in (0, 1, 2) * 3)
    return [bytes([sleeper]) + each for sleeper in range(2) for each in (tour, ways, leads)]
