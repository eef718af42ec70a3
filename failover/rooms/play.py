"""Decides which commands are play, which a player must agree to give up when two copies of a room meet.

Each member judges a command by its outcome, so the answer does not depend on the library version of the host.
"""

from __future__ import annotations

from contextlib import suppress

from failover import MalformedBytes
from failover.rooms.conversion import decode_untrusted
from failover.rooms.guest_referee import is_guest_move
from failover.rooms.state import RoomState


def count_accepted(moves: object, reply: bytes) -> int:
    """Return how many moves the rules accepted, given a change's record of its moves and its reply."""
    if not moves:
        return 0
    with suppress(MalformedBytes):
        match moves, decode_untrusted(reply):
            case _, [_, str(), _]:
                return 0
            case list(), [_, None, list(outcomes)]:
                return sum(map(_is_accepted, outcomes))
            case bytes(command), [_, None, last_call] if is_guest_move(command):
                return int(_is_guest_call_accepted(last_call))
    return 1


def _is_accepted(outcome: object) -> bool:
    match outcome:
        case [str(), _]:
            return False
    return True


def _is_guest_call_accepted(last_call: object) -> bool:
    match last_call:
        case [_, _, bytes(reply)]:
            match decode_untrusted(reply):
                case [_, str(), _]:
                    return False
    return last_call is not None


def is_play(before: RoomState, after: RoomState, *, is_requested: bool) -> bool:
    """Return whether a command that holds no accepted move is play all the same.

    Timers, bots and presence are play only if they end a match. Readiness never is, because many programs declare
    it without asking the player.
    """
    if before.phase == "playing" and (after.phase, after.match) != ("playing", before.match):
        return True
    if before.guests.keys() != after.guests.keys():
        return True
    return is_requested and _choices(before) != _choices(after)


def _choices(room: RoomState) -> object:
    """Return what players decide without making a move."""
    bots = [each.id for each in (*room.players, *room.spectators) if each.is_bot and not each.has_left]
    guest_tokens = [each.token_hash for each in room.guests.values()]
    return room.match, bots, guest_tokens, room.watchers, room.banned
