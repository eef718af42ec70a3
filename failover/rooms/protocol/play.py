"""Decides which commands are play, which a player must agree to give up when two copies of a room meet.

Each member judges a command by its outcome, so the answer does not depend on the library version of the host.
"""

import base64
import json
from contextlib import suppress
from pathlib import Path

from failover import MalformedBytes
from failover.rooms.protocol import answers, commands
from failover.rooms.protocol.answers import Answer, Outcome
from failover.rooms.protocol.changes import Change, parse_change_untrusted, parse_part_untrusted
from failover.rooms.protocol.commands import Command, is_guest_move, parse_command_untrusted
from failover.rooms.protocol.state import RoomState
from failover.worlds.annotated.conversion import encode

SAVE_RECORD = encode(["save", b""])
"""The `Change.moves` of a save by a game's own server. The delta holds the world."""


def record_of(command: Command, answer: Answer) -> object:
    """Return `Change.moves`: the encoding of a move, the list of a batch's moves that ran, or b""."""
    if isinstance(command, commands.Move) or is_guest_move(command):
        return commands.encode_command(command)
    if isinstance(command, commands.Batch) and answer.outcome.error is None:
        count = len(answers.batch_outcomes(answer.outcome))
        return commands.plain_moves(command)[:count]
    return b""


def count_accepted(change: Change) -> int:
    """Return how many of a change's moves the rules accepted."""
    if not change.moves:
        return 0
    if change.moves == SAVE_RECORD:
        return 1
    try:
        return sum(each.error is None for each in _move_outcomes(change))
    except MalformedBytes:
        return 1  # when in doubt, the player is asked before the change is given up


def _move_outcomes(change: Change) -> list[Outcome]:
    outcome = answers.parse_answer_untrusted(change.reply).outcome
    if outcome.error is not None:
        return [outcome]
    if isinstance(change.moves, list):
        return answers.batch_outcomes(outcome)
    if isinstance(change.moves, bytes) and is_guest_move(parse_command_untrusted(change.moves)):
        last_call = answers.last_call_in(outcome)
        if last_call is None:
            return []
        return [answers.parse_guest_answer_untrusted(last_call.reply).outcome]
    return [outcome]


def holds_move(entry: bytes) -> bool:
    """Return whether a log entry holds a move that is not known to have been rejected."""
    part = parse_part_untrusted(entry)
    if part is None:
        return isinstance(parse_command_untrusted(entry), commands.Move)
    return part.is_move and _count_moves(entry) > 0


def count_discarded(path: str, entries: int) -> int:
    """Return how many moves a file of discarded log entries holds. That is more than `entries` with batches."""
    count = entries
    with suppress(OSError, ValueError), Path(path).open(encoding="utf-8") as lines:
        for line in lines:
            entry = base64.b64decode(json.loads(line).get("command", ""))
            count += _count_moves(entry) - 1
    return count


def _count_moves(entry: bytes) -> int:
    """Return how many accepted moves a log entry holds, or 1 if the entry alone does not show that."""
    part = parse_part_untrusted(entry)
    if part is not None and part.is_move and part.offset == 0:
        with suppress(MalformedBytes):
            return count_accepted(parse_change_untrusted(part.data))
    return 1


def is_play(before: RoomState, after: RoomState, *, is_requested: bool) -> bool:
    """Return whether a command that holds no accepted move is play all the same.

    Ticks, timers, bots and presence are play only if they end a match, or act on a new live value. Readiness never
    is, because many programs declare it without asking the player.
    """
    if before.phase == "playing" and (after.phase, after.match) != ("playing", before.match):
        return True
    if before.guests.keys() != after.guests.keys() or before.inputs != after.inputs:
        return True
    if after.input_revision > before.input_revision:
        return True
    return is_requested and _choices(before) != _choices(after)


def _choices(room: RoomState) -> object:
    """Return what players decide without making a move."""
    bots = [each.id for each in (*room.players, *room.spectators) if each.is_bot and not each.has_left]
    guest_tokens = [each.token_hash for each in room.guests.values()]
    return room.match, bots, guest_tokens, room.watchers, room.banned
