"""Tracks whether the game has split, and words the notices about splits and rejoining.

`Member.continue_alone` starts a second copy of the game. When two copies meet, the library usually moves one side
into the other's game by itself. The game is *split* if that would discard moves, even those of a paused copy.
One side must then give up its game with `Member.rejoin`.
"""

from __future__ import annotations

import failover
from demo_game.play.host_change_text import NOT_SPLIT, list_names

JOINING = "Joining the game that continued without you…"


class Split:
    """The members that are playing their own copy of the game, according to one member's events."""

    def __init__(self) -> None:
        self._met: dict[failover.MemberId, failover.GenerationMet] = {}

    @property
    def generation(self) -> failover.Generation | None:
        """The other game, or None if there is no split. If there are several, a running one comes first."""
        running_first = sorted(self._met.values(), key=lambda each: not each.has_host)
        return next((each.generation for each in running_first), None)

    @property
    def can_rejoin(self) -> bool:
        """Whether the other game is running, and so can admit this player."""
        return any(each.has_host for each in self._met.values())

    @property
    def names(self) -> str:
        """The names of the members in the other game, as in "Ada and Ben"."""
        return list_names([each.name for each in self._met.values() if each.generation == self.generation])

    @property
    def text(self) -> str:
        """A sentence that announces the split, or "" if there is none."""
        return f"The game has split: {self.names} continued separately." if self._met else ""

    def on_event(self, event: failover.Event) -> str:
        """Record an event, and return the notice that it calls for, or "" if it calls for none."""
        before = self.text
        match event:
            case failover.GenerationMet(is_split=True):
                self._met[event.member] = event
            case failover.GenerationMet():
                self._met.pop(event.member, None)
            case failover.Stopped():
                self._met.clear()
                return JOINING if isinstance(event.error, failover.Superseded) else ""
            case failover.Rejoined():
                return f"You joined the other game. {_discarded(event)}"
            case _:
                pass
        return "" if self.text == before else self.text or NOT_SPLIT


def _discarded(event: failover.Rejoined) -> str:
    if not event.had_play:  # a move that was still pending is sent again
        return "No moves were lost."
    if event.kept_entries:
        moves = "1 move was" if event.kept_entries == 1 else f"{event.kept_entries} moves were"
        return f"{moves} discarded and saved in {event.kept_in}"
    # The count omits moves that only a snapshot contains. The library saves that snapshot next to the file.
    return f"Any discarded moves were saved next to {event.kept_in}" if event.kept_in else "No moves were lost."
