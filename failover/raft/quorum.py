"""The arithmetic of majorities."""

from collections.abc import Collection, Iterable

from failover.ids import MemberId


def majority(size: int) -> int:
    """Return the size of the smallest majority. Any two majorities share a voter."""
    return size // 2 + 1


def is_majority(voters: Collection[MemberId], agreeing: Collection[MemberId]) -> bool:
    """Return whether `agreeing` includes a majority of `voters`. An empty set has no majority."""
    return sum(voter in agreeing for voter in voters) >= majority(len(voters))


def survivable(voters: Collection[MemberId], present: Collection[MemberId]) -> int:
    """Return how many more voters can fail without losing the majority, if only `present` are up."""
    return sum(voter in present for voter in voters) - majority(len(voters))


def majority_value[Value: float](values: Iterable[Value]) -> Value:
    """Given one index or time per voter, return the largest value that a majority has reached."""
    descending = sorted(values, reverse=True)
    return descending[len(descending) // 2]
