"""Wording for host migrations, quorum loss and splits, shared by the window and the terminal."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import failover

CAUSE_VERBS = {"handed over": "handed over", "crashed": "crashed", "silent": "became unreachable"}
"""Maps the cause of a host migration to a verb for display, such as "crashed" in "Ada crashed".

The keys are the values of `failover.HostChanged.cause`. "silent" can also result from this computer's outage.
"""

WHY_WAIT = "The game cannot resume yet, because the missing players may have moves that this computer lacks."
"""Explains to a player who opens a saved game why it does not start."""

OFFLINE = "This computer is offline. Check its Wi-Fi or network cable."

NO_REROLL = "No dice were rerolled."
"""Tells the players that a host migration has changed no roll, past or upcoming."""

NOT_SPLIT = "The game is no longer split."
OTHER_IS_PAUSED = (
    "Their game is paused. They can give it up and join you, or continue it so that you can join them."
)


def list_names(names: Sequence[str], conjunction: str = "and") -> str:
    """Join names into a phrase, such as "Ada, Ben and Cyn"."""
    return f"{', '.join(names[:-1])} {conjunction} {names[-1]}" if len(names) > 1 else "".join(names)


def players_needed(lost: failover.QuorumLost) -> int:
    """Return how many of the missing voters must reconnect for the game to continue."""
    return max(1, lost.voters // 2 + 1 - lost.reachable)


def awaited_players(lost: failover.QuorumLost) -> str:
    """Return who must reconnect, as in "{} or {}", with a placeholder for each name in `lost.missing`."""
    needed, names = players_needed(lost), ["{}"] * len(lost.missing)
    if needed >= len(names):
        return list_names(names) or "the others"
    return list_names(names, "or") if needed == 1 else f"any {needed} of {list_names(names)}"


def undone_removals(kicked: Sequence[str]) -> str:
    """Return a sentence on the players in `GenerationMet.kicked`, or "" if it names none."""
    names = [name for name in kicked if name]
    return f"Joining them undoes the removal of {list_names(names)}." if names else ""
