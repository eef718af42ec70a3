"""The replicated state of a room, and the rules for seating players.

`RoomState.seat_holders` is the one answer to the question of who has a seat. Admission, bots and the lineup of the
next match all derive from it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Any, Literal

from failover.rooms.conversion import Converter, Plain, encode
from failover.rooms.game import Game, Player

NO_SEAT = -1
"""The seat number of a spectator. It never reaches the game's code."""


@dataclass(frozen=True)
class Timer:
    """A running timer. The method's name and the encoded arguments together identify it."""

    name: str
    arguments: bytes
    deadline: float


@dataclass(frozen=True)
class RoomState:
    """An immutable value that holds everything about a room, so any thread can read it.

    Saved rooms store this class, `Player` and `Timer` by field name. Changing their fields needs a new protocol.
    """

    phase: Literal["lobby", "playing", "over"] = "lobby"
    match: int = 0
    """How many matches have started. A move carries this number, so that it cannot land in a later match."""
    players: tuple[Player, ...] = ()
    """The players in the lobby, or those of the latest match. The game's state refers to them by seat."""
    spectators: tuple[Player, ...] = ()
    """Everyone else, in the order in which they get a seat."""
    game: bytes = encode(None)
    """The game's own state, encoded. See `Schema.load`."""
    result: Plain = Plain(None)
    timers: tuple[Timer, ...] = ()
    """The running timers, earliest deadline first."""
    is_listed: bool = False
    time: float = 0.0
    """The cluster time of the last command."""
    revision: int = 0
    """Increases with every command that changes anything other than `time`."""
    version: int = 0
    """The `Game.version` of the state, or 0 until the room's first change; see `is_legacy`."""
    shape: str = ""
    """The `Converter.shape` of the annotations under which `game` was written, or "" if that is unknown."""
    refusals: dict[bytes, str] = field(default_factory=dict)
    """Why `Game.on_join` gave these spectators no seat in this match, by id."""
    banned: tuple[str, ...] = ()
    """The names of the people who were kicked from a listed room."""

    @property
    def is_legacy(self) -> bool:
        """Whether the room uses protocol 1, in which the log holds moves instead of changes."""
        return not self.version

    @property
    def people(self) -> list[Player]:
        """The players and spectators who are in the room, connected or not. Bots are not included."""
        return [each for each in (*self.players, *self.spectators) if not each.is_bot and not each.has_left]

    def find(self, player_id: bytes | None) -> Player | None:
        """Return the player, bot or spectator with this id, unless they have left."""
        everyone = (*self.players, *self.spectators)
        return next((each for each in everyone if each.id == player_id and not each.has_left), None)

    def seated(self, players: Iterable[Player], spectators: Iterable[Player]) -> RoomState:
        """Return the room with these players and spectators. This numbers the seats and picks the owner."""
        players, spectators = list(players), list(spectators)
        people = [each for each in (*players, *spectators) if not each.is_bot and not each.has_left]
        owner = min(people, key=lambda each: not each.is_connected, default=None)
        return replace(
            self,
            players=tuple(replace(each, seat=seat, is_owner=each is owner) for seat, each in enumerate(players)),
            spectators=tuple(replace(each, seat=NO_SEAT, is_owner=each is owner) for each in spectators),
        )

    def updated(self, player: Player) -> RoomState:
        """Return the room with new values for one player or spectator."""
        return self.seated(
            (player if each.id == player.id and not each.has_left else each for each in self.players),
            (player if each.id == player.id else each for each in self.spectators),
        )

    def without(self, player: Player) -> RoomState:
        """Return the room after `player` has left. Once a match has started, the seat is kept but marked."""
        if player.seat != NO_SEAT and self.phase != "lobby":
            return self.updated(replace(player, has_left=True, is_connected=False, is_ready=False))
        return self.seated(
            (each for each in self.players if each.id != player.id),
            (each for each in self.spectators if each.id != player.id),
        )

    def with_seat_for(self, player: Player, game: Game[Any]) -> RoomState | None:
        """Return the room after a spectator has entered `players`, or None if that is not possible now.

        After a match, `players` must stay as it is, because the game's state and views are indexed by seat.
        """
        players = list(self.players)
        vacated = [each for each in players if each.has_left]
        own = [each for each in vacated if each.id == player.id]
        if self.phase == "over" or not self.free_seats(game):
            return None
        if len(players) < game.max_players and not own:
            players.append(player)
        else:
            players[(own or vacated)[0].seat] = player
        return self.seated(players, (each for each in self.spectators if each.id != player.id))

    def seat_holders(self, game: Game[Any]) -> list[Player]:
        """Return the people and bots who have a seat.

        A player keeps a seat while disconnected, until the next match starts. After a match, the free seats belong
        to the connected spectators. A disconnected spectator may never return, and therefore holds nothing.
        """
        players = [each for each in self.players if not each.has_left]
        waiting = [each for each in self.spectators if each.is_connected and self.phase == "over"]
        return players + waiting[: max(0, game.max_players - len(players))]

    def free_seats(self, game: Game[Any]) -> int:
        """Return how many more people or bots could get a seat right now."""
        if self.phase == "playing" and not game.join_in_progress:
            return 0
        return max(0, game.max_players - len(self.seat_holders(game)))

    def lineup(self, game: Game[Any]) -> list[Player]:
        """Return who would play if a match started now. Spectators replace the disconnected seat holders."""
        return [each for each in (*self.players, *self.spectators) if each.is_connected][: game.max_players]

    def capacity(self, game: Game[Any]) -> int:
        """Return how many people the room can hold right now."""
        holders = self.seat_holders(game)
        watching = sum(each.is_connected and each not in holders for each in self.spectators)
        return len(self.people) + max(0, self.free_seats(game) + game.max_spectators - watching)


ROOM = Converter(RoomState, "room")
