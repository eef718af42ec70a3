"""Helpers that wait for worker processes and compare their states."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster

_load_rounds = count()


def events_of(child: Child, *kinds: str) -> list[dict[str, Any]]:
    """Return the member's events, oldest first. If `kinds` are given, return only events of those kinds."""
    return [event for event in child.ask("look")["events"] if not kinds or event["kind"] in kinds]


def wait_for_event(child: Child, kind: str, after: int = 0) -> dict[str, Any]:
    """Wait until the member has received more than `after` events of this kind; return the newest."""
    return wait_for(lambda: events_of(child, kind)[after:], lambda: f"{kind} at {child.name}: {events_of(child)}")[
        -1
    ]


def wait_for_commits(child: Child, entries: int) -> None:
    """Wait until the member has applied this many more entries."""
    wanted = child.ask("status")["applied"] + entries
    wait_for(lambda: child.ask("status")["applied"] >= wanted, f"{entries} commits at {child.name}")


@contextmanager
def under_load(*members: Child) -> Iterator[None]:
    """Make the members send one request after another during the block. Every outcome must be known."""
    round_ = next(_load_rounds)
    loads = {member: member.send("load", prefix=f"{member.name} round {round_}") for member in members}
    yield
    for member, question in loads.items():
        member.ask("unload")
        assert member.wait(question)["unknown"] == 0


def wait_until_equal(cluster: Cluster) -> None:
    """Wait until all members have the same applied index, and assert that their digests match.

    Index and digest come from the same status reply, because a canceled request may still be in flight.
    """
    seen: list[dict[str, Any]] = []

    def look() -> bool:
        seen[:] = [child.ask("status") for child in cluster.members]
        return len({each["applied"] for each in seen}) == 1

    cluster.wait_for(look, "the members' applied indexes differ")
    assert len({each["digest"] for each in seen}) == 1, f"the same log produced different states: {seen}"


def check_exactly_once(cluster: Cluster, folder: Path) -> int:
    """Assert that every member applied every acknowledged request exactly once. Return the number of requests."""
    wait_until_equal(cluster)
    accepted = Counter(line for path in folder.glob("*.journal") for line in path.read_text().splitlines())
    twice = {body for body, times in accepted.items() if times != 1}
    assert not twice, f"acknowledged twice: {twice}"
    for child in cluster.members:
        counts = child.ask("counts")["counts"]
        wrong = {body: counts.get(body) for body in accepted if counts.get(body) != 1}
        assert not wrong, f"lost or duplicated at {child.name}: {wrong}"
        twice = {body for body, times in counts.items() if times != 1}
        assert not twice, f"applied twice at {child.name}: {twice}"
    return len(accepted)
