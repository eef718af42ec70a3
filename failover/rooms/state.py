"""The replicated state of a room, and the rules for seating players."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any, Literal

from failover.rooms.conversion import Plain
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

    Snapshots store this class, `Player` and `Timer` by field name. Changing their fields needs a migration.
    """

    phase: Literal["lobby", "playing", "over"] = "lobby"
    match: int = 0
    """How many matches have started. A move carries this number, so that it cannot land in a later match."""
    players: tuple[Player, ...] = ()
    spectators: tuple[Player, ...] = ()
    """The people without a seat, in the order in which they get one when a match starts."""
    game: Plain = Plain(None)
    """The game's own state, or None in the lobby."""
    result: Plain = Plain(None)
    timers: tuple[Timer, ...] = ()
    """The running timers, earliest deadline first."""
    is_listed: bool = False
    time: float = 0.0
    """The cluster time of the last command."""
    revision: int = 0
    """Increases with every command that changes anything other than `time`."""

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
        """Return the room after a spectator has taken a free seat, or None if no seat can be taken now."""
        players = list(self.players)
        vacated = [each for each in players if each.has_left]
        own = [each for each in vacated if each.id == player.id]
        if self.phase == "over" or (self.phase == "playing" and not game.join_in_progress):
            return None
        if len(players) < game.max_players and not own:
            players.append(player)
        elif vacated:
            players[(own or vacated)[0].seat] = player
        else:
            return None
        return self.seated(players, (each for each in self.spectators if each.id != player.id))

    def lineup(self, game: Game[Any]) -> list[Player]:
        """Return who would play if a match started now: the connected players, then the connected spectators."""
        return [each for each in (*self.players, *self.spectators) if each.is_connected][: game.max_players]

    def capacity(self, game: Game[Any]) -> int:
        """Return how many people the room can hold right now."""
        seated = [each for each in self.players if not each.has_left]
        is_closed = self.phase == "playing" and not game.join_in_progress
        seats = len(seated) if is_closed else game.max_players
        # People who missed the start of a match may never return, so they must not block newcomers.
        absent = sum(not each.is_connected for each in self.spectators)
        return seats - sum(each.is_bot for each in seated) + game.max_spectators + absent
