"""The safety invariants that must hold in every reachable state, regardless of the faults that led to it."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from failover.ids import MemberId, Term
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from tests.simulation.model_checker.support.member import NOW, Member

if TYPE_CHECKING:
    from tests.simulation.model_checker.support.cluster import Cluster, StateParts


class History(NamedTuple):
    """The facts about the past that the invariants refer to, and the remaining action budget."""

    leaders: tuple[tuple[Term, int], ...]
    """(term, member index) for every leader so far."""
    hosted: tuple[Term, ...]
    """The terms in which a host session started."""
    committed: tuple[tuple[Entry, Term], ...]
    """Every entry that a leader has committed, with the term in which it was committed."""
    budget: tuple[int, ...]
    """How many more times each kind of budgeted action may occur."""
    ticks: int

    def spent(self, kind: int) -> History:
        """Return a copy in which the budget for this kind of action is reduced by one."""
        left = tuple(count - (place == kind) for place, count in enumerate(self.budget))
        return self._replace(budget=left)


@dataclass(frozen=True, slots=True)
class MemberView:
    """The parts of a member's state that the checks and the selection of actions need."""

    term: Term
    durable_term: Term
    leads: Term | None
    is_host: bool
    """True if the core considers itself host, which it may still do after its lease has expired."""
    is_acting: bool
    """True if the server function may act at this instant: it has not stopped, and the lease has not expired."""
    log: tuple[Entry, ...]
    disk: tuple[Entry, ...]
    commit_index: int
    rounds: int
    membership: Membership | None
    own: tuple[str, ...]
    """Actions that the member can take without receiving a message: "tick", "write" or "unwind"."""

    @classmethod
    def of(cls, member: Member) -> MemberView:
        """Extract the view from a live member."""
        core = member.core
        own = []
        if core._state.deadline <= NOW:
            own.append("tick")
        if member.pending:
            own.append("write")
        if not core._state.host_is_stopped and core.host_term is None:
            own.append("unwind")
        return cls(
            term=core.term,
            durable_term=member.hard_state.term,
            leads=core.term if core._leader_role is not None else None,
            is_host=core.host_term is not None,
            is_acting=member.function_until > NOW,
            log=tuple(core.log.between(core.log.base_index, core.log.last_index)),
            disk=member.entries,
            commit_index=core.commit_index,
            rounds=core._leader_role.lease.round if core._leader_role is not None else 0,
            membership=core.log.membership,
            own=tuple(own),
        )


def check(
    cluster: Cluster, parts: StateParts, place: int, was: MemberView, began: Term | None, history: History
) -> tuple[History, str | None]:
    """Check the state after the member at index `place` has acted.

    Returns the updated history, and a description of the violated guarantee or None.
    """
    now = cluster.seen[parts[2 * place]]
    if now is was:
        return history, None
    views = [cluster.seen[parts[2 * other]] for other in range(len(cluster.names))]
    name = [one.decode() for one in cluster.names]
    broken: str | None = None
    if now.is_acting:
        others = [name[other] for other, seen in enumerate(views) if seen.is_acting and other != place]
        if others:
            broken = f"{name[place]} and {others[0]} are both hosts at the same instant"
    if now.log != was.log:
        broken = broken or _logs_match(views, place, name)
    if now.leads is not None and now.leads != was.leads:
        history, failed = _leads(history, now, place, name)
        broken = broken or failed
    if now.commit_index > was.commit_index or (now.log != was.log and now.commit_index > 1):
        history, failed = _commits(history, views, place, cluster)
        broken = broken or failed
    if began is not None:
        broken = broken or _begins(history, now, began, cluster.names[place])
        history = history._replace(hosted=tuple(sorted({*history.hosted, began})))
    return history, broken


def _logs_match(views: list[MemberView], place: int, name: list[str]) -> str | None:
    """Check log matching (Raft, figure 3): logs with the same term at an index are identical up to that index."""
    mine = views[place].log
    for other, seen in enumerate(views):
        if seen.log is mine:
            continue
        for index in range(min(len(mine), len(seen.log)) - 1, -1, -1):
            if mine[index].term == seen.log[index].term:
                if mine[: index + 1] != seen.log[: index + 1]:
                    return (
                        f"the logs of {name[place]} and {name[other]} match at index {index + 1} but differ "
                        "before it"
                    )
                break
    return None


def _leads(history: History, now: MemberView, place: int, name: list[str]) -> tuple[History, str | None]:
    """Check election safety and leader completeness (Raft, figure 3)."""
    assert now.leads is not None
    known = dict(history.leaders)
    if now.leads in known and known[now.leads] != place:
        return history, f"{name[known[now.leads]]} and {name[place]} are both leaders of term {now.leads}"
    if now.leads in known:
        return history, f"{name[place]} became leader of term {now.leads} a second time"
    for entry, term in history.committed:
        if term < now.leads and (len(now.log) < entry.index or now.log[entry.index - 1] != entry):
            return (
                history,
                f"{name[place]} became leader of term {now.leads} without committed entry {entry.index}",
            )
    return history._replace(leaders=tuple(sorted([*history.leaders, (now.leads, place)]))), None


def _commits(
    history: History, views: list[MemberView], place: int, cluster: Cluster
) -> tuple[History, str | None]:
    """Check that members agree on committed entries, and that each is durable on a quorum when it is committed."""
    now, name = views[place], cluster.names[place].decode()
    known = history.committed
    for entry, (agreed, _) in zip(now.log[: now.commit_index], known, strict=False):
        if entry != agreed:
            return history, f"{name} committed a different entry at index {entry.index} than other members did"
    if now.commit_index <= len(known):
        return history, None
    newest = now.log[now.commit_index - 1]
    holders = {
        member
        for member, seen in zip(cluster.names, views, strict=True)
        if len(seen.disk) >= newest.index and seen.disk[newest.index - 1] == newest
    }
    memberships = [entry.membership for entry in now.log if entry.membership is not None]
    # A membership change appended in this same step took effect only afterward, so the previous membership counts
    # too.
    if not any(membership.has_quorum(holders) for membership in memberships[-2:]):
        return history, f"{name} committed entry {newest.index}, which is durable on only {len(holders)} disks"
    news = tuple((entry, now.term) for entry in now.log[len(known) : now.commit_index])
    return history._replace(committed=known + news), None


def _begins(history: History, now: MemberView, term: Term, me: MemberId) -> str | None:
    """Check a new host session: it is the term's first, is not on a witness, and has all earlier commits."""
    name = me.decode()
    if now.membership is not None and me in now.membership.witnesses:
        return f"{name} is a witness but became host"
    if term in history.hosted:
        return f"a second host session started in term {term}"
    if any(entry.index > now.commit_index for entry, committed in history.committed if committed < term):
        return f"{name} became host without having applied all committed entries"
    return None
