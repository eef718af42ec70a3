"""Applies the application's own rules to a new member: its id, its initial state, `refuse_join` and the limit.

Each refusal is a complete sentence, because the joiner's program shows it to the player.
"""

import logging

from failover.node.runtime.context import NodeContext
from failover.state.application import Application, max_members_of, member_with_key
from failover.state.log_records import MemberInfo
from failover.state.replica import Replica

log = logging.getLogger("failover")

REASON_SIZE_MAX = 200
DEPARTED = "this member has been permanently removed; join with a new storage file to become a new member"
"""Part of the protocol: a refusal carries only text, and a witness acts on this one."""
DIFFERENT_START = (
    "The two copies of the game start from different states: they are different builds, or the state machine's "
    "constructor is not deterministic (draw random numbers in `apply`, with `context.random`)."
)


def application_mismatch(replica: Replica, addresses: tuple[str, ...]) -> str | None:
    """Return the reason to refuse a joiner that runs another application, given its request's address list.

    A witness does not describe its application, and is never refused here.
    """
    claimed = Application.claimed_in(addresses)
    if claimed is None or claimed.id_hash == replica.application.id_hash:
        return None
    which = f" ({replica.application_id})" if replica.application_id else ""
    return f"This invitation is for a different game{which}."


def refusal_reason(context: NodeContext, joiner: MemberInfo, wrong_version: str | None) -> str | None:
    """Return the reason why the host's state machine refuses a new member, or None if it may join.

    `wrong_version` is the library's own objection to the joiner's versions, if it has one.

    A bug in the state machine's methods refuses the joiner and is logged. Stopping the member instead would let
    the joiner's retries stop one host after another.
    """
    replica, name, versions = context.replica, joiner.sanitized().name, joiner.versions
    try:
        reason = (
            _ask(replica.machine, "refuse_joiner", name, versions.oldest, versions.newest)
            or wrong_version
            or (DIFFERENT_START if _starts_differently(replica, joiner) else None)
        )
        if reason or _replaces_member(replica, joiner):
            return reason
        return _ask(replica.machine, "refuse_join") or _lack_of_space(context)
    except Exception:
        log.exception("refusing %s because refuse_join or max_members failed", name)
        return "The game could not admit you because of an error on the host."


def _replaces_member(replica: Replica, joiner: MemberInfo) -> bool:
    """Return whether the joiner has the private key of a member, and so needs no place of its own."""
    claimed = Application.claimed_in(joiner.addresses)
    if claimed is None or not claimed.former_key or not hasattr(replica.machine, "_former_key"):
        return False
    assert replica.cluster_info is not None
    return member_with_key(claimed.former_key) in {
        *replica.cluster_info.members,
        *replica.cluster_info.former,
    }


def _starts_differently(replica: Replica, joiner: MemberInfo) -> bool:
    """Return whether the joiner's initial state is known to differ from this member's.

    Programs that support different versions of the rules may compute their digests differently, so their initial
    states cannot be compared.
    """
    ours, theirs = replica.application, Application.claimed_in(joiner.addresses)
    if (joiner.versions.oldest, joiner.versions.newest) != (replica.versions.oldest, replica.versions.newest):
        return False
    return (
        theirs is not None and bool(ours.state_hash and theirs.state_hash) and ours.state_hash != theirs.state_hash
    )


def _ask(machine: object, method: str, *arguments: object) -> str | None:
    refuse = getattr(machine, method, None)
    if refuse is None or (reason := refuse(*arguments)) is None:
        return None
    if not isinstance(reason, str):
        raise TypeError(f"{method} must return a string or None, got {reason!r:.80}")
    return reason[:REASON_SIZE_MAX].encode(errors="replace").decode() or "The game is not accepting players."


def _lack_of_space(context: NodeContext) -> str | None:
    machine, cluster_info = context.replica.machine, context.replica.cluster_info
    limit, membership = max_members_of(machine), context.loop.engine.view.membership
    assert cluster_info is not None and membership is not None
    if limit is not None and len(cluster_info.members.keys() - membership.witnesses) >= limit:
        return f"The game is full ({limit} {'player' if limit == 1 else 'players'})."
    return None
