"""Fuzz target for a simulated three-member cluster in which one member sends arbitrary messages.

Members trust each other, so a malicious one can prevent the others from hosting or make their states diverge, and
checker violations are ignored. However, no message may crash another member, except through the core's deliberate
assertions (`CONTRADICTIONS`).
"""

from collections.abc import Iterator
from contextlib import contextmanager

from failover.ids import MemberId
from failover.messages import WIRE
from failover.raft.membership import Membership
from failover.state.log_records import ACTIONS, RECORDS, AppCommand, SystemCommand
from failover.testing.checkers import NoProgress, Violation
from failover.testing.simulation.cluster import SimulatedCluster
from failover.testing.simulation.computer import Computer
from tests.simulation.fuzz.support.feed import Feed
from tests.simulation.fuzz.support.values import one_of_each
from tests.simulation.fuzz.targets.raft_core import CONTRADICTIONS, NUMBERS, Known, message_of
from tests.simulation.support.scenarios import play, quiet

STEPS_MAX = 80
WAITS_S = (0.0, 0.0, 0.0, 0.001, 0.05, 0.3)
KINDS = [WIRE.kinds[kind] for kind in sorted(WIRE.kinds)]
STRANGER = MemberId(b"z" * 32)
BODIES = (
    b"", b"c",
    RECORDS.encode(AppCommand(5, None, b"not a command of this game")),
    RECORDS.encode(SystemCommand(5, None, b"no action")),
    *(RECORDS.encode(SystemCommand(5, None, ACTIONS.encode(action))) for action in one_of_each(ACTIONS)),
    *(ACTIONS.encode(action) for action in one_of_each(ACTIONS)),
    *(RECORDS.encode(record) for record in one_of_each(RECORDS)),
)  # fmt: skip


def lies(data: bytes) -> None:
    """Send fuzzed messages of all kinds from one member, with indexes and terms that may or may not fit the
    log.
    """
    feed = Feed(data)
    with SimulatedCluster("a liar", quiet()) as world:
        *others, liar = play(world, 3)
        lied_to = [each.process.node.lifecycle for each in others]
        with only_what_ends_a_process():
            for _ in range(STEPS_MAX):
                if feed.is_over or liar.process is None or not liar.process.is_running:
                    break
                say(feed, others, liar)
                world.run(feed.choice(WAITS_S))
            world.run(1.0)
        for lifetime in lied_to:
            check_end(lifetime.error)


def say(feed: Feed, others: list[Computer], liar: Computer) -> None:
    """Send one fuzzed message, unless its class or the codec rejects it, as the receiver's decoder would."""
    process = liar.process
    assert process is not None and process.node is not None
    log, members = process.node.engine._core.log, [each.member for each in (*others, liar)] + [STRANGER]
    last, term = log.last_index, process.node.engine._core.term
    known = Known(
        members,
        (Membership(frozenset(members[:3])), Membership(frozenset(members[:2])), Membership(frozenset(members))),
        (*NUMBERS, last, last, last + 1, last - 1, term, term, term + 1),
        BODIES,
    )
    to = feed.choice(others)
    try:
        encoded = WIRE.encode(message_of(feed, known, feed.choice(KINDS)))
    except AssertionError, ValueError:
        return
    with process._run.inside():
        process.node.engine._peers.send_encoded(to.member, encoded, process.node.loop.clock())
    process.step()


def check_end(error: BaseException | None) -> None:
    """Re-raise the error that stopped a member, unless it is one of the core's deliberate assertions."""
    if error is not None and not (isinstance(error, AssertionError) and str(error).startswith(CONTRADICTIONS)):
        raise error


@contextmanager
def only_what_ends_a_process() -> Iterator[None]:
    """Suppress checker violations, which a malicious member can cause, but let crashes and `NoProgress`
    through.
    """
    try:
        yield
    except NoProgress:
        raise
    except Violation as found:
        check_end(found.__cause__)


def seeds() -> list[bytes]:
    """Return seeds that send every kind of message to each of the other members, with varying field values."""
    return [
        b"".join(bytes([to, kind]) + bytes([start, 1, 1, 2] * 6) + b"\0" for kind in range(len(KINDS)))
        for to, start in ((0, 1), (1, 11), (0, 14))
    ]
