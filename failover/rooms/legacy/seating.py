"""The seating rules of release 0.2.0. They repeat parts of `RoomState` on purpose, so that those can change."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from failover.rooms.game import NO_SEAT, Game, Player
from failover.rooms.protocol.state import RoomState


def seated(room: RoomState, players: Sequence[Player], spectators: Sequence[Player]) -> RoomState:
    """Return the room with these players and spectators. This numbers the seats and picks the owner."""
    people = [each for each in (*players, *spectators) if not each.is_bot and not each.has_left]
    owner = min(people, key=lambda each: not each.is_connected, default=None)
    return replace(
        room,
        players=tuple(replace(each, seat=seat, is_owner=each is owner) for seat, each in enumerate(players)),
        spectators=tuple(replace(each, seat=NO_SEAT, is_owner=each is owner) for each in spectators),
    )


def updated(room: RoomState, player: Player) -> RoomState:
    """Return the room with new values for one player or spectator."""
    players = [player if each.id == player.id and not each.has_left else each for each in room.players]
    spectators = [player if each.id == player.id else each for each in room.spectators]
    return seated(room, players, spectators)


def with_spectator(room: RoomState, newcomer: Player) -> RoomState:
    """Return the room with a person or a bot at the end of the spectators."""
    return seated(room, room.players, [*room.spectators, newcomer])


def without(room: RoomState, player: Player) -> RoomState:
    """Return the room after `player` has left. Once a match has started, the seat is kept but marked."""
    if player.seat != NO_SEAT and room.phase != "lobby":
        return updated(room, replace(player, has_left=True, is_connected=False, is_ready=False))
    return seated(room, _others(room.players, player), _others(room.spectators, player))


def with_seat_for(room: RoomState, player: Player, game: Game[Any]) -> RoomState | None:
    """Return the room after a spectator has taken a free seat, or None if no seat can be taken now."""
    if room.phase == "over" or (room.phase == "playing" and not game.join_in_progress):
        return None
    players = list(room.players)
    vacated = [each for each in players if each.has_left]
    if len(players) - len(vacated) >= game.max_players:
        return None
    own = [each for each in vacated if each.id == player.id]
    if own:
        players[own[0].seat] = player
    elif len(players) < game.max_players:
        players.append(player)
    else:
        players[vacated[0].seat] = player
    return seated(room, players, _others(room.spectators, player))


def lineup(room: RoomState, game: Game[Any]) -> list[Player]:
    """Return who would play if a match started now: the connected players, then the connected spectators."""
    connected = [each for each in (*room.players, *room.spectators) if each.is_connected]
    return connected[: game.max_players]


def _others(people: Sequence[Player], player: Player) -> list[Player]:
    return [each for each in people if each.id != player.id]
