"""Logs a member's events to the `failover.events` logger, for operators."""

import logging

from failover.errors import FoundedElsewhere, Superseded
from failover.events import (
    BecomeHost,
    Event,
    GenerationMet,
    HostChanged,
    JoinRequested,
    MemberConnected,
    MemberDisconnected,
    MemberJoined,
    MemberLeft,
    QuorumLost,
    QuorumRegained,
    Rejoined,
    StateDiverged,
    StopHost,
    Stopped,
)
from failover.logs import remembering

log = remembering(logging.getLogger("failover.events"))
"""The logger for a member's events. Events are logged at INFO rather than WARNING, because the application
receives them anyway, and warnings would appear on the terminal of a game that does not configure logging. An
unexpected error that stops the member is logged at ERROR, so that the developer sees it.
"""

_VERBS = {MemberJoined: "joined", MemberConnected: "connected", MemberDisconnected: "disconnected"}


def log_event(event: Event) -> None:  # noqa: PLR0912  # one case for each kind
    """Log an event. Events that matter to operators get a readable line, and the rest are logged at DEBUG."""
    match event:
        case BecomeHost(epoch):
            log.info("this member is now the host (epoch %d)", epoch.term)
        case StopHost(epoch, reason, error):
            log.info("this member is no longer the host (%s)%s", reason, f": {error}" if error is not None else "")
        case HostChanged():
            log.info("%s is the host%s", event.name or "an unnamed member", _describe_migration(event))
        case QuorumLost(reachable, voters, missing):
            log.info(
                "quorum lost: %d of %d voters are reachable; missing: %s", reachable, voters, ", ".join(missing)
            )
        case QuorumRegained():
            log.info("quorum regained")
        case MemberJoined(name=name) | MemberConnected(name=name) | MemberDisconnected(name=name):
            log.info("%s %s", name, _VERBS[type(event)])
        case MemberLeft(name=name, was_removed=was_removed):
            log.info("%s %s", name, "was removed" if was_removed else "left the cluster")
        case JoinRequested(name=name):
            log.info("%s requested to join", name)
        case StateDiverged(index):
            log.info("two members have different states at entry %d: `apply` is not deterministic", index)
        case Rejoined(kept_entries=count, kept_in=path) if path:
            log.warning("rejoined the cluster; discarded %d commands, and saved them in %s", count, path)
        case GenerationMet(is_split=True, name=name):
            log.warning("the cluster has split: %s has another history, and joining would discard commands", name)
        case GenerationMet():
            log.info("this cluster's history has forked: found members that are on another branch of the history")
        case Stopped(error) if error is not None:
            is_expected = isinstance(error, Superseded | FoundedElsewhere)
            log.log(logging.INFO if is_expected else logging.ERROR, "this member has stopped: %s", error)
        case _:
            log.debug("%s", event)


def _describe_migration(change: HostChanged) -> str:
    if change.reason == "founded":
        # This is the first host that this member has seen, so there is no migration to describe. Despite the
        # reason "founded", the host might have been running for days.
        return ""
    return f" ({change.cause}); {change.silence_ms + change.election_ms:.0f} ms without a host"
