"""Runs commands on the host, and proposes the changes that result.

The host does not wait for one change to be committed before it runs the next command. It works on the state as of
its last proposal, which nothing else may read: players, bots and the clock see only the committed state. The
working state ends with the host's session, and the next host runs the retried commands again.

A move is applied exactly once because its change is the log entry that answers the request. A timer fires exactly
once because the change that holds its effects also removes it.

The library skips a committed entry if its sender has been removed or has restarted meanwhile. The changes that
build on the skipped one then name the wrong revision, so every member rejects them. Their senders try again, and
the host returns to the committed state.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Sequence

import trio

from failover import Host, Overloaded, Request, WrongVersion
from failover.logs import player_logger
from failover.rooms.conversion import decode_untrusted, encode
from failover.rooms.game import RoomRandom
from failover.rooms.guest_presence import GuestPresence
from failover.rooms.guest_referee import GuestReferee, is_guest_move
from failover.rooms.machine import (
    CHANGES_VERSION,
    PROTOCOL_VERSION,
    TICK,
    TICK_AS_WATCHER,
    RoomView,
    encode_change,
    encode_room,
    is_change,
)
from failover.rooms.migration import migrated
from failover.rooms.referee import MOVE_PREFIX, OnBug, parse_reply
from failover.rooms.schema import Schema
from failover.rooms.state import RoomState

log = player_logger()

RETRY_S = 0.05
ENTRY_S = 5.0
"""How long a place is kept for a newcomer who was admitted, but is disconnected and has not entered the room."""
BATCH_SHARE, BATCH_MIN_S, BATCH_MAX_S = 0.2, 0.001, 0.02
"""A batch of moves may take this share of the time since its sender's previous request, within these limits.

A player on a slow link thus gets many moves into each round trip, while a flood on a fast link is cut into slices
that barely delay the other players.
"""
_BATCH_PREFIX = encode(["batch", 0])[:-1]


class Proposer:
    """Holds the working state for one period as host."""

    def __init__(self, schema: Schema, host: Host[RoomView], on_bug: OnBug) -> None:
        self._schema, self._host, self._referee = schema, host, GuestReferee(schema, on_bug)
        self._guests = GuestPresence(host)
        self._lock = trio.StrictFIFOLock()
        self._draws = itertools.count()
        self._working: tuple[RoomState, bytes] | None = None
        """The state as of the last proposal and its encoding, or None under protocol 1."""
        self._last_rejected = host.state.last_rejected
        self._stays_legacy = False
        self._members: object = None
        """The member list that was proposed last, or None if this host has proposed nothing yet."""
        self._served_at: dict[bytes, float] = {}
        self._absent_since: dict[bytes, float] = {}

    async def answer(self, request: Request) -> None:
        """Run a player's command, and propose its change.

        A newcomer enters the room with their first request, because only that shows whether they want a seat.
        """
        async with self._lock:
            await self._catch_up()
            if self._working is None and is_change(request.body):
                request.refuse("The command is malformed.")
            elif request.body in (TICK, TICK_AS_WATCHER) and self._is_current:
                await self._propose(self._entry(request), request)
            else:
                await self._propose(request.body, request, request.sender)

    async def commit(self, command: bytes) -> bytes:
        """Run one of the host's own commands, and return its reply once it is committed."""
        while True:
            async with self._lock:
                await self._catch_up()
                if self._working is None:
                    return await self._commit_unchanged(command)
                index, reply = await self._propose(command)
            await self._wait_for(index)
            if index not in self._host.state.rejected:
                return reply

    async def update(self) -> None:
        """Propose whatever is due that no command asks for: a migration, or a change of the member list."""
        async with self._lock:
            await self._catch_up()

    @property
    def _is_current(self) -> bool:
        return self._working is not None and self._host.version >= PROTOCOL_VERSION

    def _entry(self, request: Request) -> bytes:
        for member in self._host.members:
            if member.id == request.sender and member.is_connected:
                return encode(["enter", member.id, member.name, request.body == TICK])
        return TICK  # the member repeats its request until it is in the room

    async def _catch_up(self) -> None:
        host = self._host
        is_agreed = host.version >= CHANGES_VERSION and not self._stays_legacy
        if host.state.last_rejected != self._last_rejected or (self._working is None and is_agreed):
            await self._start_from_committed_state()
        # This comes before every command, so that a player's return precedes their first command.
        members: list[tuple[bytes, str, bool]]
        members = [(each.id, each.name, each.is_connected) for each in host.members if not each.is_witness]
        if self._working is not None and self._is_current:
            entered = {each.id for each in self._working[0].people}
            await self._count_absent([each[0] for each in members if each[0] not in entered and not each[2]])
            members = [each for each in members if each[0] in entered] + self._guests.update(self._working[0])
        if members != self._members:
            await self._propose(encode(["members", members]))
            self._members = members

    async def _count_absent(self, members: Sequence[bytes]) -> None:
        """Record how many of these disconnected newcomers have been disconnected for `ENTRY_S`."""
        now = self._host.time
        self._absent_since = {each: self._absent_since.get(each, now) for each in members}
        count = sum(now - since >= ENTRY_S for since in self._absent_since.values())
        if self._working is not None and count != self._working[0].absent_members:
            await self._propose(encode(["absent", count]))

    async def _start_from_committed_state(self) -> None:
        host = self._host
        if self._members is not None:  # wait until all of this host's proposals have been applied
            await self._commit_unchanged(TICK)
        view, self._members = host.state, ()
        try:
            room = migrated(self._schema, view.room)
        except WrongVersion as error:
            if not view.room.is_legacy:
                raise
            log.warning("the room still has to replay its moves whenever it is opened: %s", error)
            self._stays_legacy = True
            return
        encoded = view.encoded
        if room is not view.room:
            # A change from protocol 1 replaces everything, so that it does not depend on replaying the old moves.
            base, old = (None, b"") if view.room.is_legacy else (view.room.revision, view.encoded)
            encoded = encode_room(room)
            await self._wait_for(await self._append(encode_change(base, old, encoded, b""), None))
        self._working, self._last_rejected = (room, encoded), view.last_rejected

    async def _propose(
        self, command: bytes, request: Request | None = None, sender: bytes | None = None
    ) -> tuple[int, bytes]:
        """Run a command for `sender` or the host, and propose its change. Return the log index and the reply."""
        if self._working is None:
            return await self._append([command], request), b""
        (before, old), time = self._working, self._host.time
        random = RoomRandom(self._host.epoch, next(self._draws), time)
        idle_s = time - self._served_at.get(sender or b"", -math.inf)
        deadline = time + min(max(BATCH_SHARE * idle_s, BATCH_MIN_S), BATCH_MAX_S)
        room, reply = self._referee.run(before, command, sender, time, random, lambda: self._host.time < deadline)
        self._served_at[sender or b""] = self._host.time
        new = encode_room(room)
        change = encode_change(before.revision, old, new, reply, _moves_in(command, reply))
        index = await self._append(change, request)
        self._working = room, new
        if room.match:
            self._schema.prepare(room)
        return index, reply

    async def _wait_for(self, index: int) -> None:
        while self._host.state.index < index:
            await self._host.state.changed.wait()

    async def _append(self, commands: list[bytes], request: Request | None) -> int:
        """Propose commands, the last of which answers `request`. If this is canceled, they have no effect."""
        for number, command in enumerate(commands, 1):
            while True:
                try:
                    index = self._host.propose(command, request if number == len(commands) else None)
                    break
                except Overloaded:
                    await trio.sleep(RETRY_S)
        return index

    async def _commit_unchanged(self, command: bytes) -> bytes:
        while True:
            try:
                return await self._host.commit(command)
            except Overloaded:
                await trio.sleep(RETRY_S)


def _moves_in(command: bytes, reply: bytes) -> object:
    """Return the record of the moves that a command has run, for its change."""
    if command.startswith(_BATCH_PREFIX) and isinstance(outcomes := parse_reply(reply)[2], list):
        return decode_untrusted(command)[1][: len(outcomes)]
    return command if command.startswith(MOVE_PREFIX) or is_guest_move(command) else b""
