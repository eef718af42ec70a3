"""The events that `Room.poll` returns. `str(event)` is a sentence that you can show to the player."""

from dataclasses import dataclass, field, replace
from typing import Any, Literal, Self

from failover import Outage
from failover.node.recovery.interruption import NOT_SPLIT, describe_paused_copy, describe_unverified


class _WithText:
    """An event whose sentence can depend on circumstances that its fields do not show."""

    _text = ""

    def _with_text(self, text: str) -> Self:
        object.__setattr__(self, "_text", text)  # the subclasses are frozen
        return self


@dataclass(frozen=True)
class StateChanged:
    """The view, the players or the phase may have changed: redraw. A poll returns at most one."""

    def __str__(self) -> str:
        return "The game was updated."


@dataclass(frozen=True)
class PhaseChanged(_WithText):
    """A match has started or ended.

    A player who opens a room after a match has started also gets the events of that match's phases so far.
    """

    phase: str
    """The new phase: "playing" or "over". With a server script, it is "over" or "lobby"."""

    def __str__(self) -> str:
        return self._text or ("The match has started." if self.phase == "playing" else "The match is over.")


@dataclass(frozen=True)
class GameEvent:
    """The rules have called `ctx.emit`.

    A connected player gets each event once and in order, even if the host changes, and in the same poll as the
    change that caused it. Events from before the room was opened are not delivered.
    """

    value: Any
    """The value that was emitted. `str(event)` is `str(value)`."""

    def __str__(self) -> str:
        return str(self.value)


@dataclass(frozen=True)
class EventsMissed:
    """This player may have missed some `GameEvent`s at this point. The view is complete and up to date.

    This follows a return to a game that continued alone, a lost connection during which the room emitted more than
    1,024 events or 256 kB, or a backlog of more than 4,096 events or 4 MB that the program has not polled. It also
    reports a connection that is too slow for the game's changes.
    """

    is_link_slow: bool = False
    """Whether this only reports that the view lags and skips states, because of the link from the host.

    That alone loses no `GameEvent`. It is reported again only after the connection has kept up for 30 s.
    """

    def __str__(self) -> str:
        if self.is_link_slow:
            return "Your connection to the host is too slow, so the game lags and skips ahead."
        return "Some of the game's events were missed."


@dataclass(frozen=True)
class PlayerChanged(_WithText):
    """Another player or spectator has joined, disconnected, reconnected or left."""

    change: str
    """What happened: "joined", "disconnected", "reconnected" or "left"."""
    name: str
    """The player's name."""
    seat: int | None
    """The player's seat, or None for a spectator."""
    _is_earlier = False
    """Whether that player had already disconnected when this one opened the room."""

    def __str__(self) -> str:
        return self._text or f"{self.name} {self.change}."


@dataclass(frozen=True)
class PlayerRefused:
    """A player with the code or the ticket could not join, as when the game is full or has another version.

    Only the host gets this event, and only once if that player tries again with the same result.
    """

    name: str
    """The name that the player has typed."""
    reason: str
    """The message that the player got."""

    def __str__(self) -> str:
        return f'{self.name} could not join, and was told: "{self.reason}"'


@dataclass(frozen=True)
class SeatRequested:
    """A phone without the guest's token has asked for a guest's seat. Only an owner gets this event.

    Pass it to `Room.approve` or `Room.decline`, or show `str(event)`, which leads to a page on this computer that
    does the same. A phone's request expires after five minutes.
    """

    name: str
    """The name of the guest who has the seat."""
    number: int
    """The phone shows the same number. Ask to see it, because anyone can type a name."""
    is_connected: bool = field(default=False, compare=False)
    """Whether the phone that has the seat is connected, so that the request probably comes from a namesake."""
    url: str = field(default="", compare=False)
    """The page on which this computer can answer the request, or "" if it could not be opened."""
    id: bytes = field(default=b"", repr=False)
    """Identifies the request."""
    is_screen: bool = False
    """Whether this is instead the screen called `name`, which has joined a listed room and asks to be an owner."""

    def __str__(self) -> str:
        request = f"A phone asks for {self.name}'s seat (request {self.number})."
        if self.is_screen:
            request = f"The screen {self.name} asks to be an owner, who can kick players (request {self.number})."
        if not self.url:
            return request
        return f"{request} To answer, open {self.url} on this computer."


@dataclass(frozen=True)
class SeatMoved:
    """A guest's seat has moved to another phone: an owner has approved that, or a former phone took it back."""

    name: str
    """The guest's name."""

    def __str__(self) -> str:
        return f"{self.name}'s seat has moved to another phone."


@dataclass(frozen=True)
class MoveRejected:
    """One of this player's moves, or another call such as `Room.start`, has failed."""

    move: str
    """The name of the move or the call."""
    reason: str
    """The message of the `InvalidMove` exception, or a description of the error."""

    def __str__(self) -> str:
        return self.reason


@dataclass(frozen=True)
class RulesFailed:
    """A timer has raised an exception, or a tick has kept raising them for a second, so the game may be stuck.

    Only the host logs the traceback, because it could reveal hidden information.
    """

    method: str
    """The name of the method with its class, such as "Cards.out_of_time"."""

    def __str__(self) -> str:
        return f"The game has a bug: {self.method} failed. The details are in the host's log."


@dataclass(frozen=True)
class RulesDiffer:
    """A player's copy of the game has other rules than the host's, or another server script.

    Every player gets this once for each such copy. That computer becomes the host only if no other one can, or
    through `hand_over`.
    """

    name: str
    """The name of the player whose copy differs."""
    host_name: str
    """The name of the player whose computer is the host."""

    def __str__(self) -> str:
        return (
            f"{self.name}'s copy of the game differs from {self.host_name}'s, so the rules may change if the host "
            "does. Install the same release on every computer, and restart the game."
        )


@dataclass(frozen=True)
class HostMigrated(_WithText):
    """Another computer has taken over as the host. The game continues, and no action is needed."""

    name: str
    """The name of the player whose computer is now the host."""
    cause: str = field(default="", compare=False, repr=False)
    """What happened to the previous host: "crashed", "silent" or "handed over"; see `HostChanged.cause`."""

    def __str__(self) -> str:
        return self._text or f"{self.name} is now the host."


@dataclass(frozen=True)
class ReachChanged(_WithText):
    """The room's relay has been unavailable for a few seconds, or is back. See `Room.reach`.

    With `port_mapping`, it also reports that the router has opened no port.
    """

    reach: Literal["internet", "lan"]
    """Where the room's code works now."""
    problem: str
    """Why the relay or the port mapping has failed and what to do about it, or "" if the relay is back."""

    def __str__(self) -> str:
        if self.reach == "internet":
            return "The code works over the internet again."
        return self._text or f"The code works only on the local network: {self.problem}."


@dataclass(frozen=True)
class Paused:
    """No move can be confirmed, usually because players are missing. Moves and timers wait for `Resumed`.

    With two players, this follows a power cut, a freeze or a lost connection, but normally not a crash of the game
    (see `Room.survives_crash`). `Room.prompt` has the player's choices. A new offer to continue alone repeats
    this event.
    """

    missing: tuple[str, ...]
    """The names of the players that the room is waiting for. The event is repeated if any field changes."""
    is_offline: bool = field(default=False, compare=False)
    """Whether this computer has lost its own network. The others may then be playing without it."""
    continue_after_s: float | None = field(default=None, compare=False)
    """`Game.continue_after_s` if this computer will end the pause by itself, or else None."""
    why_no_countdown: str = field(default="", compare=False)
    """Why `Game.continue_after_s` does not apply, as in "this computer was asleep or frozen", or ""."""
    problem: str = field(default="", compare=False)
    """The cause of the pause if it is not lost contact, such as a full disk and whose it is, or else ""."""
    advice: str = field(default="", compare=False)
    """A sentence on what the player can try after a long wait, or ""."""

    def __str__(self) -> str:
        outage = Outage(self.missing, self.is_offline, self.continue_after_s, self.why_no_countdown, self.problem)
        return str(replace(outage, advice=self.advice))


@dataclass(frozen=True)
class Resumed:
    """The game continues after `Paused`."""

    def __str__(self) -> str:
        return "The game has resumed."


@dataclass(frozen=True)
class Split(_WithText):
    """Other players have their own copy of this game, and neither side can join the other without losing moves.

    This can follow `Room.continue_alone` or `Game.continue_after_s`, and either copy may be paused. The copies are
    never merged. Let the player keep this copy, or call `Room.rejoin` to give it up.
    """

    others: tuple[str, ...]
    """The names of the players in the other game. The event is repeated if they change."""
    can_rejoin: bool = True
    """False while the other game is paused, and so cannot admit this player. The event is repeated on a change."""
    is_verified: bool = True
    """False if the player has entered the other game's code, but nothing proves that it continues this game."""

    def __str__(self) -> str:
        if self._text:
            return self._text
        if not self.is_verified:
            return describe_unverified(self.others[0])
        if not self.can_rejoin:
            return describe_paused_copy(self.others)
        return (
            f"The game has split: {', '.join(self.others)} continued separately. To play together again, one side "
            "must give up its moves and join the other."
        )


@dataclass(frozen=True)
class SplitEnded(_WithText):
    """There is no other copy to choose: one side has joined the other, or that copy is out of reach or paused.

    `str(event)` says which. If the other copy responds again, `Split` is repeated.
    """

    def __str__(self) -> str:
        return self._text or NOT_SPLIT


@dataclass(frozen=True)
class MovesDiscarded:
    """This player has joined a copy of the game that lacks some of the moves that this computer had."""

    count: int
    """The number of moves. It omits other play and moves that only a snapshot contains, and is 0 if unknown."""
    path: str
    """The file in which the moves were saved. It is deleted with the saved room.

    To open the whole game again, use `saved_rooms(game, given_up=True)`.
    """

    def __str__(self) -> str:
        moves = {0: "Some moves were", 1: "1 move was"}.get(self.count, f"{self.count} moves were")
        return f"You joined the game that continued without you. {moves} discarded, and saved in {self.path}"


@dataclass(frozen=True)
class OutOfSync:
    """The computers disagree about the state.

    Only the host runs the rules, so this indicates a fault in the library or in a computer.
    """

    def __str__(self) -> str:
        return "The players' games differ. Every player should update the game."


@dataclass(frozen=True)
class RoomClosed(_WithText):
    """This player is no longer in the room, for example after being kicked. No further events follow."""

    reason: str
    """A sentence on why this player is no longer in the room, which may continue for the others."""
    cause: str = field(default="", compare=False, repr=False)
    """Why the room was closed, as a value that a program can test. It is one of these strings:

    - `closed`: this program has closed the room, and the saved room is kept.
    - `left`: this program has closed or left the room, and has given up the seat.
    - `removed`: this player was kicked, or has lost the seat in another way.
    - `ended`: the server script has ended the game.
    - `refused`: this player cannot enter, usually because this copy of the game does not fit the host's.
    - `error`: the library has stopped, for example because the disk has failed.
    """

    def __str__(self) -> str:
        return self._text or self.reason


RoomEvent = (
    StateChanged
    | PhaseChanged
    | GameEvent
    | EventsMissed
    | PlayerChanged
    | PlayerRefused
    | SeatRequested
    | SeatMoved
    | MoveRejected
    | RulesFailed
    | RulesDiffer
    | HostMigrated
    | ReachChanged
    | Paused
    | Resumed
    | Split
    | SplitEnded
    | MovesDiscarded
    | OutOfSync
    | RoomClosed
)
"""Any of the events that `Room.poll` returns."""
