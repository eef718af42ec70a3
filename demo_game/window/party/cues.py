"""Decides when the screen plays a sound and starts an animation. A sound also reminds players to unlock."""

from demo_game.party.opening import PartyRoom
from demo_game.party.view import View

HURRY_S = 10
FRAME_MAX_S = 0.1
"""A slower frame counts as this long. Loading a new font size can otherwise use up a whole animation."""


class Cues:
    """Follows a room. Sounds are named as in `demo_game.window.drawing.sound_waves`."""

    def __init__(self) -> None:
        self.age_s = 0.0
        """The time since the step began, or since the latest answer was revealed."""
        self._updated_at = 0.0
        self._moment: object = None
        self._has_hurried = False

    def update(self, room: PartyRoom, seconds_left: float, now: float) -> str:
        """Return the sound to play now, or "" for none."""
        self.age_s += min(now - self._updated_at, FRAME_MAX_S)
        self._updated_at = now
        view = room.view
        if view is None or room.lobby.dismissed_match == room.match:
            return ""
        moment = room.match, room.phase, view.round, view.step, view.unrevealed
        if moment != self._moment:
            self._moment = moment
            self.age_s = 0.0
            self._has_hurried = seconds_left <= HURRY_S
            return "over" if room.phase == "over" else _sound_of(view)
        if not self._has_hurried and seconds_left <= HURRY_S and view.step != "reveal":
            self._has_hurried = True
            return "hurry"
        return ""


def _sound_of(view: View) -> str:
    if view.step == "writing":
        return "final" if view.points_per_vote > 1 else "start"
    if view.step == "voting":
        return "turn"
    return "reveal" if view.unrevealed else "best"
