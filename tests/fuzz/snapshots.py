"""Snapshots in which anything may stand: a member that joins gets one, or finds one in its storage.

It begins as an honest one, of which the fuzzer changes some values. What breaks a rule of the format is not
stored, and an honest one that comes later is taken. What keeps the rules may be a lie, and then the member
believes a host as all members do; but it ends with nothing that its program could not tell its player.
"""

from __future__ import annotations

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
from tests.fuzz.feed import Feed, Row
from tests.fuzz.members import NUMBERS, TEXTS
from tests.fuzz.outsider import GOES_ON_WITHIN_S, check_network, parts_of
from tests.fuzz.whole import check_end
from tests.simulation.stories import ask, host_of, log_of, quiet

CHANGES_MAX = 12
REQUESTS = 12
ODD: tuple[object, ...] = (None, True, -1, 1.5, [], [[]], b"", "", b"k" * 32, INT_MAX + 1, 2**64, [0] * 70)
"""Values that are of another type, or out of bounds, wherever they stand."""
IDS = (bytes(32), b"k" * 32, b"\xff" * 32)
BY_TYPE: dict[type, tuple[object, ...]] = {int: NUMBERS, str: TEXTS, bool: (False, True)}


class Unseen:
    """A `Watcher` that looks at nothing: what this member believes may be a lie."""

    def begins(self, process: object, node: object) -> None:
        """See `Watcher.begins`."""

    def stepped(self, process: object) -> None:
        """See `Watcher.stepped`."""

    def ends(self, process: object) -> None:
        """See `Watcher.ends`."""


@contextmanager
def any_named_error() -> Iterator[None]:
    """A member may stop with each error that this library raises on purpose; or if it is told contradictions."""
    with patch.object(computers, "EXPECTED_ERRORS", FailoverError):
        try:
            yield
        except Violation as found:
            if found.__cause__ is None:
                raise
            check_end(found.__cause__)


def changed(feed: Feed, honest: bytes) -> bytes:
    """The same snapshot with other values in its tables, or another machine's state behind them."""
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
    """Go down to one value, and put another in its place, leave it out or double it."""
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
    """Another value of this type, and of the same size where it is bytes."""
    if isinstance(value, bytes):
        return feed.choice(IDS)[: len(value)]
    return feed.choice(BY_TYPE[type(value)]) if type(value) in BY_TYPE else value


def header(feed: Feed, meta: SnapshotMeta, term: int, size: int) -> InstallSnapshot:
    """What announces it: as it is, or with other numbers and members."""
    numbers = (meta.last_index, meta.last_index, meta.last_term, term, *NUMBERS)
    if feed.byte() % 2 == 0:
        return InstallSnapshot(term, meta.last_index, meta.last_term, meta.membership, meta.membership_index, size)  # type: ignore[arg-type]
    last_index, last_term, membership_index = (feed.choice(numbers) for _ in range(3))
    alone = Membership(frozenset({MemberId(b"k" * 32)}))
    membership = feed.choice((meta.membership, alone))
    return InstallSnapshot(term, last_index, last_term, membership, membership_index, size)  # type: ignore[arg-type]


def table(world: SimulatedCluster) -> Computer:
    """One member with a snapshot, and without the log before it."""
    host = world.add_computer()
    world.create_cluster()
    for _ in range(REQUESTS):
        ask(host, lambda member: member.request(b"a move"))
        world.run(0.02)
    world.run_until(lambda: log_of(host).base_index > 0, 5.0)
    return host


Told = tuple[SnapshotMeta, bytes]


def joined(data: bytes) -> None:
    """A newcomer gets some snapshots of the fuzzer's; after them the host sends its own."""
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
        feed.rest()  # from here on the host is honest
        check_network(world)
        if held(newcomer) in lies:  # it believes the host: does its storage open again?
            newcomer.crash()
            world.run(1.5)
            return
        world.run_until(lambda: newcomer.is_open, GOES_ON_WITHIN_S)
        replies = ask(host_of(world), lambda member: member.request(b"after all that"))
        world.run_until(lambda: bool(replies), GOES_ON_WITHIN_S)
        assert isinstance(replies[0], bytes)


def held(computer: Computer) -> Told | None:
    """The snapshot on its disk."""
    storage = computer.disk._memory
    assert storage is not None
    meta = storage.snapshot_meta()
    return None if meta is None else (meta, b"".join(storage.read_snapshot()))


def send_changed(feed: Feed, host: Computer) -> list[Told]:
    """The host sends what the fuzzer makes of its snapshot, until that has no more to say; returns the lies."""
    node, lies = parts_of(host), list[Told]()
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
    """A member's storage holds such a snapshot, since an older program took it."""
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
    """Honest ones; one change in each table; another machine's state; a wrong length; other headers."""
    rows = [Row().choices(0, 0, 0, 0), Row().choices(0, 1).piece(b"other").choices(0, 0)]
    rows.append(Row().choices(0, 0, 1, 2, 0))
    for within in range(4):
        for place, how in ((0, 0), (2, 3), (9, 3)):
            rows.append(Row().choices(1, within, 1, place, 0, how, 1, 0, 0, 0))
    rows += [Row().choices(0, 0, 0, 1, number, 2, 2, member) for number, member in ((0, 0), (1, 1), (13, 0))]
    return [row.done() for row in rows]
