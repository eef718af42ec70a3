"""The state machine of a room: applies the changes that the host has computed, without running the game's code.

A change is the CBOR array `[base, delta, reply, move]`. The delta applies to the encoded room of revision `base`,
or to no bytes if `base` is None. `move` is the player's move that caused the change, if any, or the list of a
batch's moves. It only serves as a record, for `play` and for a file of discarded moves. A change can be larger
than a command, so it is sent in parts:

    kind (1 byte)       PART for every part but the last; then MOVE for a player's move, or else CHANGE
    offset (4 bytes)    the part's position in the change; 0 discards the parts that an earlier host left
    data

The change takes effect with its last part. Any other command only advances the clock. Saved rooms contain these
commands, so their meaning must never change.

This is protocol 3; `legacy` has protocol 1. The members agree on the protocol through the cluster's version, which
the library raises only when every member supports the new one. It is `Game.version` under protocol 1. From
protocol 2 on, it is `GAME_VERSION_MAX` plus the protocol, and `Game.version` is part of the room's state instead.

Protocol 3 adds the commands "absent", "batch", "enter" and "watch", those of `guest_referee`, and the room's
fields in `_OPTIONAL`. A field is left out while it has its default, so a room that uses none of them is encoded as
under protocol 2.
"""

from __future__ import annotations

import base64
import hashlib
import json
from collections import deque
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import trio

from failover import Context, MalformedBytes, WrongVersion
from failover.rooms import legacy, saved_types
from failover.rooms.codes import is_same_name
from failover.rooms.conversion import Mismatch, decode_untrusted, encode
from failover.rooms.delta import diff, patch_untrusted
from failover.rooms.event_log import EventLog
from failover.rooms.play import count_accepted, is_play
from failover.rooms.referee import MOVE_PREFIX, OnBug, log_bug
from failover.rooms.schema import GAME_VERSION_MAX, STATE_MAX, Schema
from failover.rooms.state import ROOM, RoomState

CHANGES_VERSION = GAME_VERSION_MAX + 2
"""The first cluster version whose log holds changes."""
PROTOCOL_VERSION = GAME_VERSION_MAX + 3
PART, CHANGE, MOVE = b"P", b"C", b"M"
TICK, TICK_AS_WATCHER = encode(["tick"]), encode(["tick", "watch"])
"""A member sends one of these as its first request, depending on whether its player wants a seat."""
NOT_APPLIED = b"\x00"
"""The reply to a change that did not apply to the current revision. The sender must send its command again."""
CHUNK_SIZE = 60_000
ROOM_SIZE_MAX = 4 * STATE_MAX
"""A bound on the encoded room, which also holds the timers' arguments and the result."""
REJECTED_KEPT = 4096
_OPTIONAL = {
    "watchers": [],
    "absent_members": 0,
    "lobby": b"",
    "lobby_shape": "",
    "start_refusal": "",
    "event_count": 0,
    "events": [],
    "guests": {},
    "gateways": {},
    "public_id": "",
    "guest_code": "",
    "types": "",
}


def encode_room(room: RoomState) -> bytes:
    """Encode everything about a room except its clock, which every log entry carries anyway."""
    # Members with failover 0.3.0 reject a new field, but they keep a banned name, even while they are the host.
    banned = (*room.banned, room.types) if room.types else room.banned
    plain: Any = ROOM.dump(replace(room, time=0.0, banned=banned, types=""))
    return encode({name: value for name, value in plain.items() if value or name not in _OPTIONAL})


def _decode_room_untrusted(encoded: bytes) -> RoomState:
    plain = decode_untrusted(encoded)
    room: RoomState = ROOM.load(_OPTIONAL | plain if type(plain) is dict else plain)
    for entry in room.banned:
        if entry.startswith(saved_types.PREFIX):
            return replace(room, types=entry, banned=tuple(name for name in room.banned if name != entry))
    return room


def encode_change(base: int | None, old: bytes, new: bytes, reply: bytes, move: object = b"") -> list[bytes]:
    """Return the commands that turn the encoded room `old`, of revision `base`, into `new`."""
    data = encode([base, diff(old, new), reply, move])
    offsets = range(0, len(data), CHUNK_SIZE)
    kinds = [PART] * (len(offsets) - 1) + [MOVE if move else CHANGE]
    return [kind + at.to_bytes(4) + data[at : at + CHUNK_SIZE] for kind, at in zip(kinds, offsets, strict=True)]


def is_change(command: bytes) -> bool:
    """Return whether a command is a part of a change."""
    return command[:1] in (PART, CHANGE, MOVE)


def count_discarded(path: str, entries: int) -> int:
    """Return how many moves a file of discarded log entries holds. That is more than `entries` with batches."""
    with suppress(OSError, ValueError), Path(path).open(encoding="utf-8") as lines:
        for line in lines:
            command = base64.b64decode(json.loads(line).get("command", ""))
            entries += _count_moves(command) - 1
    return entries


def _count_moves(command: bytes) -> int:
    """Return how many accepted moves a command holds, or 1 if the command alone does not show that."""
    if command.startswith(MOVE + bytes(4)):
        with suppress(MalformedBytes):
            match decode_untrusted(command[5:]):
                case [_, _, bytes(reply), moves]:
                    return count_accepted(moves, reply)
    return 1


def version_refusal(room_version: int, joiner_version: int) -> str:
    """Return the sentence for a joiner who has another `Game.version` than the room."""
    who = "You" if joiner_version < room_version else "The other players"
    return f"The room uses version {room_version} of the game, and you have {joiner_version}. {who} must update."


class Signal:
    """Wakes the trio tasks that are waiting for the next change."""

    def __init__(self) -> None:
        self._event = trio.Event()

    def notify(self) -> None:
        """Wake the tasks that are waiting now."""
        self._event.set()
        self._event = trio.Event()

    async def wait(self) -> None:
        """Wait for the next call to `notify`."""
        await self._event.wait()


@dataclass(frozen=True)
class RoomView:
    """The value of `Member.state` in a room."""

    room: RoomState
    encoded: bytes
    """The bytes to which the next change applies. They are empty under protocol 1."""
    index: int
    """The log index of the last command."""
    rejected: Container[int]
    """The log indexes of the latest changes that this member answered with `NOT_APPLIED`."""
    last_rejected: int
    changed: Signal
    """Notified after every batch of commands."""
    rescheduled: Signal
    """Notified only when the phase or the timers change, so that other moves do not wake the host's tasks."""
    events: EventLog
    is_current: bool
    """Whether the members have agreed on this library's protocol, so that all commands can be used."""
    generation: bytes
    """The generation of the last command."""
    last_revisions: Mapping[bytes, int]
    """For each generation whose commands this member has applied, the last revision that this history includes."""

    def includes(self, generation: bytes, revision: int) -> bool:
        """Return whether this history is known to have passed through a state that a generation had."""
        if generation == self.generation:
            return revision <= self.room.revision
        return revision <= self.last_revisions.get(generation, -1)


class RoomMachine:
    """The `StateMachine` of a room."""

    version = PROTOCOL_VERSION
    waits_for_former_members = True

    def __init__(self, schema: Schema, on_bug: OnBug = log_bug) -> None:
        self._game = schema.game
        self._changed, self._rescheduled = Signal(), Signal()
        self._schedule: object = None
        self._index, self._rejected = 0, deque([0], maxlen=REJECTED_KEPT)
        self._encoded, self._parts = b"", bytearray()
        self._events, self._cluster_version = EventLog(), 0
        self._schema = schema
        self._generation = b""
        self._last_revisions: dict[bytes, int] = {}
        self._was_move = False
        self.room = RoomState()
        self.legacy = legacy.LegacyReferee(schema, on_bug)
        self.application_id, self.oldest_version = self._game.id, self._game.version

    # --- admission ---

    @property
    def max_members(self) -> int:
        """How many computers the room can hold right now, plus the members that do not count as people."""
        room, game = self.room, self._game
        return max(1, room.capacity(game) - len(room.guests) + room.free_screens(game)) + room.absent_members

    def refuse_joiner(self, name: str, oldest_version: int, version: int) -> str | None:
        """Return why this newcomer cannot join, or None. `oldest_version` is the joiner's `Game.version`."""
        ours = self.room.version or self._game.version
        if oldest_version != ours:
            return version_refusal(ours, oldest_version)
        if version < PROTOCOL_VERSION and not self.room.is_legacy:
            return "Your copy of the game has an older failover library than this room. You must update."
        if any(is_same_name(name, each) for each in self.room.banned):
            return "A player with your name was removed from this room."
        return None

    def refuse_join(self) -> str | None:
        """Return why no newcomer can join now, or None."""
        if self.room.free_screens(self._game) and not self.room.is_legacy:
            return None  # the newcomer may be a screen, so the referee decides
        # `max_members` alone would miss the players that `continue_alone` left behind, who keep their seats.
        return self.room.refuse_player(self._game)

    # --- the StateMachine interface ---

    def apply(self, command: bytes, context: Context) -> bytes:
        """Apply a command, and return its reply."""
        self._index, self._cluster_version, reply = context.index, context.version, NOT_APPLIED
        before = self.room
        self._was_move = False
        if is_change(command) and context.version >= CHANGES_VERSION:
            with suppress(MalformedBytes, Mismatch):
                reply = self._apply_part(command)
            if reply == NOT_APPLIED:
                self._rejected.append(context.index)
        elif self.room.is_legacy:
            self.room, reply = self.legacy.apply(self.room, command, context)
            self._was_move = command.startswith(MOVE_PREFIX) and count_accepted(command, reply) > 0
        self._was_move = self._was_move or is_play(before, self.room, is_requested=context.sender is not None)
        self.room = replace(self.room, time=context.time)
        self._generation = context.epoch.generation
        self._last_revisions[self._generation] = self.room.revision
        return reply

    def _apply_part(self, command: bytes) -> bytes:
        offset = int.from_bytes(command[1:5])
        if offset not in (0, len(self._parts)) or offset > ROOM_SIZE_MAX:
            return NOT_APPLIED
        self._parts[offset:] = command[5:]
        if command.startswith(PART):
            return b""
        data, self._parts = bytes(self._parts), bytearray()
        match decode_untrusted(data):
            case [base, list(delta), bytes(reply), moves] if (
                base in (None, self.room.revision) and len(reply) < 2**16
            ):
                encoded = patch_untrusted(b"" if base is None else self._encoded, delta, ROOM_SIZE_MAX)
                before, self.room, self._encoded = self.room, _decode_room_untrusted(encoded), encoded
                self._events.on_change(before, self.room, self._index)
                self._was_move = count_accepted(moves, reply) > 0
                return reply
        return NOT_APPLIED

    def is_move(self, command: bytes, sender: bytes | None) -> bool:
        """Return whether a command belongs in a file of discarded moves."""
        return sender is not None and command.startswith((MOVE, MOVE_PREFIX)) and _count_moves(command) > 0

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
        if (schedule := (self.room.phase, self.room.match, self.room.timers)) != self._schedule:
            self._schedule = schedule
            self._rescheduled.notify()
        rejected = self._rejected
        is_current = self._cluster_version >= PROTOCOL_VERSION and not self.room.is_legacy
        return RoomView(
            self.room,
            self._encoded,
            self._index,
            rejected,
            rejected[-1],
            self._changed,
            self._rescheduled,
            self._events,
            is_current,
            self._generation,
            self._last_revisions,
        )

    def snapshot(self) -> Iterator[bytes]:
        """Yield the encoded state in chunks."""
        data = self._dump(self._events.dump()) if self.room.event_count else self._dump()
        return (data[at : at + CHUNK_SIZE] for at in range(0, len(data), CHUNK_SIZE))

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with a snapshot."""
        match decode_untrusted(b"".join(chunks)):
            case [legacy.SNAPSHOT_FORMAT, dict(plain)]:
                self.room, self._encoded, self._parts = legacy.load_snapshot(plain), b"", bytearray()
            case [2, bytes(encoded), float(time), bytes(parts), *events] if len(events) <= 1:
                self.room = replace(_decode_room_untrusted(encoded), time=time)
                self._encoded, self._parts = encoded, bytearray(parts)
                self._events.restore(events[0] if events else [])
            case _:
                raise WrongVersion("The room was saved by a newer version of the game. Update the game.")

    def digest(self) -> bytes:
        """Return a hash of the encoded state."""
        return hashlib.blake2b(self._dump(), digest_size=16).digest()

    def _dump(self, *events: object) -> bytes:
        room = self.room
        if room.is_legacy and not self._parts:
            return legacy.dump_snapshot(room)
        encoded = encode_room(replace(room, shape="")) if room.is_legacy else self._encoded
        return encode([2, encoded, float(room.time), bytes(self._parts), *events])
