"""Formats a counterexample as a readable trace: each action, its time, and the member states that it changed."""

import math
from collections.abc import Iterator

from failover.ids import MemberId
from tests.simulation.model_checker.support.abstractions import abstracted
from tests.simulation.model_checker.support.cluster import Cluster, StateParts
from tests.simulation.model_checker.support.member import NOW, Do, Member, Receive
from tests.simulation.model_checker.support.model import EXACT, TICK_S
from tests.simulation.model_checker.support.search import Found

WORDS = {
    "tick": "handles its expired timer",
    "write": "completes its oldest write",
    "unwind": "reports that its server function has stopped",
    "crash": "crashes and restarts from its disk",
    "propose": "appends a command",
    "resign": "resigns",
    "forge": "receives a forged exit notice",
}


def format_trace(cluster: Cluster, found: Found) -> Iterator[str]:
    """Yield the lines of the counterexample trace."""
    parts, ticks = cluster.apart(found.first), 0
    yield f"Initial state (times are in ticks of true time, {1000 * TICK_S:.0f} ms each):"
    yield from _members(cluster, parts, None)
    for number, (place, action) in enumerate(found.way, 1):
        with abstracted():
            result = cluster.after(parts, place, action)
        assert result is not None
        before, parts = parts, result[0]
        ticks += place < 0
        yield f"{number}. at {ticks}: {_happening(cluster, place, action)}"
        yield from _members(cluster, parts, before)
    yield f"Violation: {found.broken}."


def _happening(cluster: Cluster, place: int, number: int) -> str:
    action = cluster.actions[number]
    if place < 0:
        return "time advances by one tick"
    name = cluster.names[place].decode()
    if isinstance(action, Receive):
        return f"{name} receives from {action.sender.decode()}: {' and '.join(map(_short, action.messages))}"
    return f"{name} {_doing(action)}"


def _doing(action: Do) -> str:
    match action.what, action.arguments:
        case "hand over", (bytes() as to,):
            return f"starts a leadership transfer to {to.decode()}"
        case "change", (frozenset() as voters, frozenset() as learners):
            return f"changes the voters to {_names(voters)}, the learners to {_names(learners)}"
        case "ask", (float() as value,):
            return f"requests {'long' if value else 'short'} promises from now on"
    return WORDS[action.what]


def _names(members: frozenset[MemberId]) -> str:
    return "{" + ", ".join(name.decode() for name in sorted(members)) + "}"


def _short(message: object) -> str:
    text = repr(message)
    kind, _, fields = text.partition("(")
    left_out = ("hint_", "is_leaving=False", "release=None", "retry_after_s=0.0")
    kept = [field for field in fields[:-1].split(", ") if not field.startswith(left_out)]
    return f"{kind}({', '.join(kept)})"


def _members(cluster: Cluster, parts: StateParts, before: StateParts | None) -> Iterator[str]:
    for place in range(len(cluster.names)):
        if before is None or before[2 * place] != parts[2 * place]:
            yield f"      {_standing(cluster.member(parts[2 * place]))}"


def _standing(member: Member) -> str:
    core, rate = member.core, member.tick_s / TICK_S
    said = [
        f"{member.me.decode()} ({_clock(rate)}): {core.role.value} in term {core.term}",
        f"log {_terms([entry.term for entry in core.log.between(core.log.base_index, core.log.last_index)])}",
        f"commit {core.commit_index}",
    ]
    if core._state.voted_for is not None:
        said.append(f"voted for {core._state.voted_for.decode()}")
    if core.host_term is not None:
        said.append("is host")
    if member.function_until > NOW:
        said.append(f"may act for {_ticks(member.function_until, member)}")
    said += [
        f"promised {holder.leader.decode()} (term {holder.term}) for {_ticks(until, member)}"
        for holder, until in member.promised.items()
        if until > NOW
    ]
    if member.pending:
        said.append(f"{len(member.pending)} pending writes")
    return ", ".join(said)


def _clock(rate: float) -> str:
    return "exact clock" if rate == EXACT else f"clock 10 % {'fast' if rate > EXACT else 'slow'}"


def _terms(terms: list[int]) -> str:
    return "with terms " + " ".join(map(str, terms)) if terms else "empty"


def _ticks(until: float, member: Member) -> str:
    return "unlimited time" if until == math.inf else f"{until / member.tick_s:.2f} ticks"
