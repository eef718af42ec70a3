"""Fuzz targets for corrupted snapshots, which a joiner receives from the host or a member loads from storage.

The fuzzer mutates values in a valid snapshot. A malformed snapshot must not be stored, and a valid one that
arrives later must be accepted. A well-formed snapshot with false contents is accepted, because members trust the
host. The member may then stop, but only with an error that an application can show to its user.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import cbor2

from failover.encoding.bounds import INT_MAX
from failover.errors import FailoverError
from failover.ids import MemberId, Term
from failover.net.transfers.protocol import MemorySource
from failover.raft.effects import SnapshotMeta
from failover.raft.membership import Membership
from failover.raft.messages import InstallSnapshot
from failover.state.snapshot_format import LENGTH_SIZE
from failover.testing.checkers import Violation
from failover.testing.simulation import computer as computers
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.fuzz.support.feed import Feed, Row
from tests.simulation.fuzz.support.outsider import GOES_ON_WITHIN_S, check_network, parts_of
from tests.simulation.fuzz.targets.cluster import check_end
from tests.simulation.fuzz.targets.raft_core import NUMBERS, TEXTS
from tests.simulation.support.scenarios import ask, host_of, log_of, quiet

CHANGES_MAX = 12
REQUESTS = 12
ODD: tuple[object, ...] = (None, True, -1, 1.5, [], [[]], b"", "", b"k" * 32, INT_MAX + 1, 2**64, [0] * 70)
"""Values that have the wrong type or are out of range in almost any field."""
IDS = (bytes(32), b"k" * 32, b"\xff" * 32)
BY_TYPE: dict[type, tuple[object, ...]] = {int: NUMBERS, str: TEXTS, bool: (False, True)}


class Unseen:
    """A `Watcher` that checks nothing, for a member whose state may come from a falsified snapshot."""

    def begins(self, process: object, node: object) -> None:
        """See `Watcher.begins`."""

    def stepped(self, process: object) -> None:
        """See `Watcher.stepped`."""

    def ends(self, process: object) -> None:
        """See `Watcher.ends`."""


@contextmanager
def any_named_error() -> Iterator[None]:
    """Allow members to stop with any `FailoverError`, or with one of the core's deliberate assertions."""
    with patch.object(computers, "EXPECTED_ERRORS", FailoverError):
        try:
            yield
        except Violation as found:
            if found.__cause__ is None:
                raise
            check_end(found.__cause__)


def changed(feed: Feed, honest: bytes) -> bytes:
    """Return the snapshot with mutated tables, and possibly a different application state or length prefix."""
    end = LENGTH_SIZE + int.from_bytes(honest[:LENGTH_SIZE], "little")
    tables, machine = cbor2.loads(honest[LENGTH_SIZE:end]), honest[end:]
    for _ in range(feed.byte() % CHANGES_MAX):
        change(feed, tables)
    if feed.byte() % 4 == 1:
        machine = feed.piece(100)
    coded = cbor2.dumps(tables)
    size = feed.choice((0, 1, len(coded) + 1, 2**32 - 1)) if feed.byte() % 8 == 1 else len(coded)
    return size.to_bytes(LENGTH_SIZE, "little") + coded + machine


def change(feed: Feed, within: list[Any]) -> None:
    """Descend to one value in the nested lists, and replace, delete or duplicate it."""
    while within:
        at = feed.byte() % len(within)
        if not (isinstance(within[at], list) and within[at] and feed.byte() % 8):
            break
        within = within[at]
    else:
        within.append(feed.choice(ODD))
        return
    how = feed.byte() % 8
    if how == 0:
        within[at] = feed.choice(ODD)
    elif how == 1:
        del within[at]
    elif how == 2:
        within.append(within[at])
    else:
        within[at] = alike(feed, within[at])


def alike(feed: Feed, value: object) -> object:
    """Choose another value of the same type. A bytes value keeps its length, up to 32 bytes."""
    if isinstance(value, bytes):
        return feed.choice(IDS)[: len(value)]
    return feed.choice(BY_TYPE[type(value)]) if type(value) in BY_TYPE else value


def header(feed: Feed, meta: SnapshotMeta, term: int, size: int) -> InstallSnapshot:
    """Build the snapshot's `InstallSnapshot` message, either accurate or with fuzzed indexes and membership."""
    numbers = (meta.last_index, meta.last_index, meta.last_term, term, *NUMBERS)
    if feed.byte() % 2 == 0:
        return InstallSnapshot(term, meta.last_index, meta.last_term, meta.membership, meta.membership_index, size)  # type: ignore[arg-type]
    last_index, last_term, membership_index = (feed.choice(numbers) for _ in range(3))
    alone = Membership(frozenset({MemberId(b"k" * 32)}))
    membership = feed.choice((meta.membership, alone))
    return InstallSnapshot(term, last_index, last_term, membership, membership_index, size)  # type: ignore[arg-type]


def table(world: SimulatedCluster) -> Computer:
    """Start a one-member cluster, and run it until it has taken a snapshot and compacted its log."""
    host = world.add_computer()
    world.create_cluster()
    for _ in range(REQUESTS):
        ask(host, lambda member: member.request(b"a move"))
        world.run(0.02)
    world.run_until(lambda: log_of(host).base_index > 0, 5.0)
    return host


StoredSnapshot = tuple[SnapshotMeta, bytes]


def joined(data: bytes) -> None:
    """Send mutated snapshots to a joiner, followed by the host's real snapshot."""
    feed = Feed(data)
    with SimulatedCluster("a snapshot", quiet(snapshot_entries=8, kept_entries=0)) as world, any_named_error():
        host, newcomer = table(world), world.add_computer()
        newcomer.watcher = Unseen()
        lies = send_changed(feed, host)
        tickets = ask(host, lambda member: member.invite())
        world.run_until(lambda: bool(tickets), 5.0)
        newcomer.ticket, newcomer.is_kept_running = tickets[0], True
        newcomer.start()
        world.run(4.0)
        feed.rest()  # exhaust the input, so that the host sends its real snapshot from now on
        check_network(world)
        if held(newcomer) in lies:  # the joiner accepted a falsified snapshot; check that its storage reopens
            newcomer.crash()
            world.run(1.5)
            return
        world.run_until(lambda: newcomer.is_open, GOES_ON_WITHIN_S)
        replies = ask(host_of(world), lambda member: member.request(b"after all that"))
        world.run_until(lambda: bool(replies), GOES_ON_WITHIN_S)
        assert isinstance(replies[0], bytes)


def held(computer: Computer) -> StoredSnapshot | None:
    """Return the metadata and content of the snapshot on the computer's disk, or None if there is none."""
    storage = computer.disk._memory
    assert storage is not None
    meta = storage.snapshot_meta()
    return None if meta is None else (meta, b"".join(storage.read_snapshot()))


def send_changed(feed: Feed, host: Computer) -> list[StoredSnapshot]:
    """Make the host send mutated snapshots until the input is exhausted. The returned list collects them."""
    node, lies = parts_of(host), list[StoredSnapshot]()
    send = node.snapshots.send

    def lie(member: MemberId, term: Term) -> None:
        honest = held(host)
        if feed.is_over or honest is None:
            send(member, term)
            return
        content = changed(feed, honest[1])
        said = header(feed, honest[0], term, len(content))
        meta = SnapshotMeta(said.last_index, said.last_term, said.membership, said.membership_index)
        if (meta, content) != honest:
            lies.append((meta, content))
        node.engine._peers.send_snapshot(member, said, MemorySource(content), node.loop.clock())

    node.snapshots.send = lie  # type: ignore[method-assign]
    return lies


def stored(data: bytes) -> None:
    """Start a member whose storage holds a mutated snapshot, such as one that an older version accepted."""
    feed = Feed(data)
    with SimulatedCluster("a stored one", quiet(snapshot_entries=8, kept_entries=0)) as world, any_named_error():
        host = table(world)
        host.watcher = Unseen()
        host.crash()
        storage = host.disk.mount()
        meta = storage.snapshot_meta()
        assert meta is not None
        content = changed(feed, b"".join(storage.read_snapshot()))
        storage.save_snapshot(meta, [content], replaces_log=False)
        host.disk.unmount()
        host.start()
        world.run(1.0)


def seeds() -> list[bytes]:
    """Return seeds for a valid snapshot, and for changes to each table, the state, the length and the header."""
    rows = [Row().choices(0, 0, 0, 0), Row().choices(0, 1).piece(b"other").choices(0, 0)]
    rows.append(Row().choices(0, 0, 1, 2, 0))
    for within in range(4):
        for place, how in ((0, 0), (2, 3), (9, 3)):
            rows.append(Row().choices(1, within, 1, place, 0, how, 1, 0, 0, 0))
    rows += [Row().choices(0, 0, 0, 1, number, 2, 2, member) for number, member in ((0, 0), (1, 1), (13, 0))]
    return [row.done() for row in rows]
