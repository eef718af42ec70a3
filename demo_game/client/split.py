"""Words the notices about splits and rejoining.

`Member.continue_alone` starts a second copy of the game. When two copies meet, the library usually moves one side
into the other's game by itself. The game is *split* if that would discard moves, even those of a paused copy.
One side must then give up its game with `Member.rejoin`.
"""

import failover
from demo_game.play.host_change_text import NOT_SPLIT, list_names

JOINING = "Joining the game that continued without you…"


def split_text(status: failover.Interruption) -> str:
    """Return a sentence that announces the split, or "" if there is none."""
    return f"The game has split: {list_names(status.others)} continued separately." if status.split else ""


def split_notice(before: failover.Interruption, event: failover.Event) -> str:
    """Return the notice that an event calls for, or "" if it calls for none."""
    if isinstance(event, failover.Stopped):
        return JOINING if isinstance(event.error, failover.Superseded) else ""
    if isinstance(event, failover.Rejoined):
        return f"You joined the other game. {_discarded(event)}"
    text = split_text(before.after(event))
    if text == split_text(before):
        return ""
    return text or _describe_end(event)


def _describe_end(event: failover.Event) -> str:
    match event:
        case failover.GenerationMet(ended_by="silence"):
            return f"{event.name}'s game can no longer be reached."
        case failover.GenerationMet(ended_by="", has_host=False):
            return f"{event.name}'s game is paused."
        case _:
            return NOT_SPLIT


def _discarded(event: failover.Rejoined) -> str:
    if not event.had_play:  # a move that was still pending is sent again
        return "No moves were lost."
    if event.kept_entries:
        moves = "1 move was" if event.kept_entries == 1 else f"{event.kept_entries} moves were"
        return f"{moves} discarded and saved in {event.kept_in}"
    # The count omits moves that only a snapshot contains. The library saves that snapshot next to the file.
    return f"Any discarded moves were saved next to {event.kept_in}" if event.kept_in else "No moves were lost."
