"""The state machine of a room: applies the changes that the host has computed, without running the game's code.

Until a room's first change, its log entries are commands of protocol 1, which go to `LegacyReferee` instead.
"""

import hashlib
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace

from failover import Context, MalformedBytes, WrongVersion
from failover.rooms.codes import is_same_name
from failover.rooms.game import Player
from failover.rooms.legacy import snapshots as legacy_snapshots
from failover.rooms.legacy.referee import LegacyReferee
from failover.rooms.protocol.changes import (
    CHUNK_SIZE,
    NOT_APPLIED,
    Part,
    RoomConverter,
    decode_room_untrusted,
    encode_room,
    parse_change_untrusted,
    parse_part_untrusted,
)
from failover.rooms.protocol.commands import Move, parse_command_untrusted
from failover.rooms.protocol.delta import patch_untrusted
from failover.rooms.protocol.event_log import EventLog
from failover.rooms.protocol.play import count_accepted, holds_move, is_play
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.versions import CHANGES_VERSION, PROTOCOL_VERSION, SCRIPT_LEVEL
from failover.rooms.protocol.view import Drop, RoomView
from failover.rooms.rules.calls import OnBug, log_bug
from failover.rooms.rules.migration import dropped_by_host
from failover.rooms.rules.schema import Schema
from failover.util.signals import Signal
from failover.worlds import STATE_MAX
from failover.worlds.annotated.conversion import Mismatch, decode_untrusted, encode

ROOM_SIZE_MAX = 4 * STATE_MAX
"""A bound on the encoded room, which also holds the timers' arguments and the result."""
KICKED_KEPT = 16
REJECTED_KEPT = 4096


class RoomMachine:
    """The `StateMachine` of a room."""

    version = PROTOCOL_VERSION
    cluster_version_min = PROTOCOL_VERSION
    searches_for_game = True
    storage_page_size = 512
    """Most changes are small, and SQLite's log needs two disk blocks for a page of 4 KiB and its header."""

    def __init__(self, schema: Schema, on_bug: OnBug = log_bug, *, former_key: bytes = b"") -> None:
        self._former_key = former_key
        """See `Application.former_key`."""
        self._schema = schema
        self._game = schema.game
        self.application_id = self._game.id
        self.oldest_version = self._game.version
        self.cluster_level_min = SCRIPT_LEVEL if schema.has_script else 0
        self._converter = RoomConverter()
        self.legacy = LegacyReferee(schema, on_bug)

        # The replicated state, which snapshots contain.
        self.room = RoomState()
        self._encoded = b""
        self._parts = bytearray()
        """The data of a change whose last part has not been applied yet."""
        self._events = EventLog()

        # What this member has observed; see `RoomView`.
        self._index = 0
        self._generation = b""
        self._last_revisions: dict[bytes, int] = {}
        self._rejected = deque([0], maxlen=REJECTED_KEPT)
        self._kicked_guests: deque[tuple[int, Player]] = deque(maxlen=KICKED_KEPT)
        self._last_drop: Drop | None = None
        self._was_move = False
        self._changed = Signal()
        self._rescheduled = Signal()
        self._schedule: object = None
        """The phase, the match and the ending when `_rescheduled` was last notified."""

    # --- admission ---

    @property
    def max_members(self) -> int:
        """How many computers the room can hold right now, plus the members that do not count as people."""
        room = self.room
        computers = room.capacity(self._game) - len(room.guests) + room.free_screens(self._game)
        return max(1, computers) + room.absent_members

    def refuse_joiner(self, name: str, oldest_version: int, version: int) -> str | None:
        """Return why this newcomer cannot join, or None. `oldest_version` is the joiner's `Game.version`."""
        if self.room.ending:
            return "This game has ended."
        ours = self.room.version or self._game.version
        if oldest_version != ours:
            who = "You" if oldest_version < ours else "The other players"
            return f"{self._schema.describe_version(ours)}, and you have {oldest_version}. {who} must update."
        noun = self._schema.noun
        if version < PROTOCOL_VERSION:
            return f"Your copy of the game has an older failover library than this {noun}. You must update."
        if any(is_same_name(name, each) for each in self.room.banned):
            return f"A player with your name was removed from this {noun}."
        return None

    def refuse_join(self) -> str | None:
        """Return why no newcomer can join now, or None."""
        if self.room.free_screens(self._game):
            return None  # the newcomer may be a screen, so the referee decides
        # `max_members` alone would miss the players that `continue_alone` left behind, who keep their seats.
        return self.room.refuse_player(self._game, self._schema.noun)

    # --- the StateMachine interface ---

    def apply(self, command: bytes, context: Context) -> bytes:
        """Apply a log entry, and return its reply."""
        self._index = context.index
        self._was_move = False
        before = self.room
        reply = NOT_APPLIED
        part = parse_part_untrusted(command)
        if part is not None and context.version >= CHANGES_VERSION:
            with suppress(MalformedBytes, Mismatch):
                reply = self._apply_part(part)
            if reply == NOT_APPLIED:
                self._rejected.append(context.index)
        elif self.room.is_legacy:
            reply = self._apply_legacy(command, context)
        if not self._was_move:
            self._was_move = is_play(before, self.room, is_requested=context.sender is not None)
        self.room = self.room.with_fields(time=context.time)
        self._generation = context.epoch.generation
        self._last_revisions[self._generation] = self.room.revision
        return reply

    def _apply_part(self, part: Part) -> bytes:
        if part.offset not in (0, len(self._parts)) or part.offset > ROOM_SIZE_MAX:
            return NOT_APPLIED
        self._parts[part.offset :] = part.data
        if not part.is_last:
            return b""
        data = bytes(self._parts)
        self._parts = bytearray()
        change = parse_change_untrusted(data)
        before = self.room
        if change.base is None:
            base = b""
        elif change.base == before.revision:
            base = self._encoded
        else:  # the change builds on one that the cluster has skipped
            return NOT_APPLIED
        encoded = patch_untrusted(base, change.delta, ROOM_SIZE_MAX)
        self.room = decode_room_untrusted(encoded, self._converter)
        self._encoded = encoded
        self._events.on_change(before, self.room, self._index)
        if paths := dropped_by_host(self._schema, before, self.room):
            self._last_drop = Drop(self._index, paths, {each.id for each in before.people})
        if before.guests and not self.room.guest_code:  # a kick clears the code
            kicked = [each for each in before.people if each.is_guest and self.room.find(each.id) is None]
            self._kicked_guests.extend((self._index, each) for each in kicked)
        self._was_move = count_accepted(change) > 0
        return change.reply

    def _apply_legacy(self, entry: bytes, context: Context) -> bytes:
        command = parse_command_untrusted(entry)
        self.room, answer = self.legacy.apply(self.room, command, context)
        self._was_move = isinstance(command, Move) and answer.outcome.error is None
        return answer.encode()

    def is_move(self, command: bytes, sender: bytes | None) -> bool:
        """Return whether a log entry belongs in a file of discarded moves."""
        return sender is not None and holds_move(command)

    def was_move(self) -> bool:
        """Return whether the last command was play."""
        return self._was_move

    def scratch_copy(self) -> RoomMachine:
        """Return a state machine with the same room, whose changes nothing observes."""
        scratch = RoomMachine(self._schema, on_bug=lambda name, error: None)
        scratch.room = self.room
        scratch._encoded = self._encoded
        scratch._parts = self._parts.copy()
        return scratch

    def view(self) -> RoomView:
        """Return the current state. The library calls this after each batch of commands."""
        self._changed.notify()
        schedule = self.room.phase, self.room.match, self.room.ending
        if schedule != self._schedule:
            self._schedule = schedule
            self._rescheduled.notify()
        return RoomView(
            room=self.room,
            encoded=self._encoded,
            index=self._index,
            rejected=self._rejected,
            last_rejected=self._rejected[-1],
            changed=self._changed,
            rescheduled=self._rescheduled,
            events=self._events,
            generation=self._generation,
            last_revisions=self._last_revisions,
            kicked_guests=self._kicked_guests,
            last_drop=self._last_drop,
        )

    def snapshot(self) -> Iterator[bytes]:
        """Yield the encoded state in chunks."""
        data = self._dump(with_events=self.room.event_count > 0)
        return (data[at : at + CHUNK_SIZE] for at in range(0, len(data), CHUNK_SIZE))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with a snapshot."""
        match decode_untrusted(b"".join(chunks)):
            case [legacy_snapshots.SNAPSHOT_FORMAT, dict(fields)]:
                self.room = legacy_snapshots.load_snapshot(fields)
                self._encoded = b""
                self._parts = bytearray()
            case [2, bytes(encoded), float(time), bytes(parts), *events] if len(events) <= 1:
                self.room = replace(decode_room_untrusted(encoded), time=time)
                self._encoded = encoded
                self._parts = bytearray(parts)
                self._events.restore(events[0] if events else [])
            case _:
                noun = self._schema.noun
                raise WrongVersion(f"The {noun} was saved by a newer version of the game. Update the game.")

    def digest(self) -> bytes:
        """Return a hash of the encoded state."""
        return hashlib.blake2b(self._dump(with_events=False), digest_size=16).digest()

    def _dump(self, *, with_events: bool) -> bytes:
        room = self.room
        encoded = self._encoded
        if room.is_legacy:
            if not self._parts:
                return legacy_snapshots.dump_snapshot(room)
            encoded = encode_room(replace(room, shape=""))  # only format 2 can hold a partial first change
        fields: list[object] = [2, encoded, float(room.time), bytes(self._parts)]
        if with_events:
            fields.append(self._events.dump())
        return encode(fields)
