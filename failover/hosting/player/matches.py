"""Where one player stands between the matches of a game, as a state machine that does no I/O.

    playing --> receiving the last data --> Result --play_again--> Lobby --> playing
                                               +--- the next match has started ---^

The log decides which match is running. The result belongs to the player, who keeps it until they choose, even if
the others start without them. A player who opens the game during a match, or joins the other side of a split,
goes straight in. One whose match has ended during an outage first learns that.
"""

from dataclasses import dataclass

from failover.hosting.ending import EndFacts, WindDown
from failover.rooms.own_server import PEOPLE_MAX, RoomState

MISSED = "The others have played on without you. Their latest result: "


@dataclass(frozen=True)
class Result:
    """The player has yet to choose whether to play again."""

    next_match: int
    text: str


@dataclass(frozen=True)
class Lobby:
    """The player is waiting for a match to start."""

    match: int
    text: str
    """A sentence or two on what the match is waiting for."""
    names: tuple[str, ...]
    """The players who are connected."""
    undecided: frozenset[str]
    """The `player_id` of each one who is still at the result."""
    can_start: bool


class Matches:
    """Outlives a member that is reopened. Any thread may read `intermission`."""

    def __init__(self) -> None:
        self.intermission: Result | Lobby | None = None
        self._agreed: int | None = None
        """The latest match that the player has agreed to play, or None until the game has connected."""
        self._wind_down = WindDown()

    def on_copy_discarded(self) -> None:
        """Forget the player's match, which belonged to their side of a split. A result stays on the screen."""
        if not isinstance(self.intermission, Result):
            self._agreed = None

    def may_connect(self, room: RoomState) -> bool:
        """Return whether the client may reach the server that the room names."""
        return self._agreed == room.match and not room.is_gathering

    def has_ended(self, room: RoomState) -> bool:
        """Return whether the player's match is over, even if its result is still waiting for the last data."""
        return self._agreed is not None and room.match > self._agreed

    def must_report_choice(self, room: RoomState, me: bytes) -> bool:
        """Return whether the log has yet to record that the player wants to play again."""
        return self._agreed == room.match and room.is_undecided(me)

    def step(self, step_s: float, room: RoomState) -> None:
        """Advance the wait for the server's last data."""
        self._wind_down.step(step_s, has_ended=self.has_ended(room))

    def play_again(self, result: Result, room: RoomState) -> None:
        """Agree to the latest match, unless the choice is for an earlier result."""
        if result == self.intermission:
            self._agreed = room.match
            self._wind_down = WindDown()

    def advance(self, room: RoomState, me: bytes, max_players: int, facts: EndFacts) -> None:
        """Update `intermission`. The room must be up to date."""
        if isinstance(self.intermission, Result) and room.match < self.intermission.next_match:
            self.intermission = None  # the player has given up the copy of a split game that had this result
            self.on_copy_discarded()
        if self._agreed is None:
            self._agreed = room.match - 1 if room.is_undecided(me) else room.match
        self._agreed = min(self._agreed, room.match)  # the other side of a split may have played fewer matches
        if room.script is None:
            self._agreed = 1  # the host has yet to open the game, or has 0.7.0
            self.intermission = None
        elif not self.has_ended(room) and not room.is_undecided(me):
            self.intermission = _describe_lobby(room, me, max_players) if room.is_gathering else None
        elif not isinstance(self.intermission, Result) and not self._wind_down.is_receiving(facts):
            absence = MISSED if room.match > self._agreed + 1 else ""
            self.intermission = Result(room.match, absence + room.script.result)


def _describe_lobby(room: RoomState, me: bytes, max_players: int) -> Lobby:
    connected = [each for each in room.people if each.is_connected]
    owner = next((each for each in connected if each.is_owner), None)
    can_start = owner is not None and owner.id == me
    if owner is None or can_start:
        text = "You can start the match at any time."
    else:
        text = f"Waiting for {owner.name} to start the match."
    if max_players < PEOPLE_MAX:
        text += f" It starts by itself when {max_players} players are ready."
    return Lobby(
        match=room.match,
        text=text,
        names=tuple(each.name for each in connected),
        undecided=frozenset(room.player_id_of(each.id) for each in connected if room.is_undecided(each.id)),
        can_start=can_start,
    )
