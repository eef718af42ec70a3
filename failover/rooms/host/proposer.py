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
from typing import Protocol

import trio

from failover import Host, Request
from failover.rooms.game import RoomRandom
from failover.rooms.host import appending
from failover.rooms.host.guest_presence import GuestPresence
from failover.rooms.host.referee import Referee
from failover.rooms.protocol import commands
from failover.rooms.protocol.changes import encode_change, encode_room
from failover.rooms.protocol.commands import Command, Presence, encode_command, parse_command_untrusted
from failover.rooms.protocol.play import record_of
from failover.rooms.protocol.versions import PROTOCOL_VERSION
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import OnBug
from failover.rooms.rules.migration import migrated
from failover.rooms.rules.schema import Schema

ENTRY_S = 5.0
"""How long a place is kept for a newcomer who was admitted, but is disconnected and has not entered the room."""
BATCH_SHARE = 0.2
"""A batch of moves may take this share of the time since its sender's previous request, within the limits below.

A player on a slow link thus gets many moves into each round trip, while a flood on a fast link is cut into slices
that barely delay the other players.
"""
BATCH_MIN_S = 0.001
BATCH_MAX_S = 0.02


class CommandRunner(Protocol):
    """What the host's tasks need of a `Proposer`, whose methods document these."""

    async def answer(self, request: Request) -> None: ...
    async def commit(self, command: Command) -> bytes: ...
    async def update(self) -> None: ...


class Proposer:
    """Holds the working state for one period as host."""

    def __init__(self, schema: Schema, host: Host[RoomView], on_bug: OnBug) -> None:
        self._schema = schema
        self._host = host
        self._referee = Referee(schema, on_bug)
        self._guests = GuestPresence(host)
        self._lock = trio.StrictFIFOLock()
        """Held from running a command until its change is proposed, so that the changes enter the log in order."""
        self._draws = itertools.count()
        """Gives each command its own random numbers."""
        self._room = host.state.room
        """The working state: the room as of the last proposal."""
        self._encoded = host.state.encoded
        """The encoding of `_room`, against which the next delta is computed."""
        self._last_rejected: int | None = None
        """`RoomView.last_rejected` when the working state was last reset, or None before the first reset."""
        self._may_have_proposed = False
        self._people: list[Presence] | None = None
        """The list in the last `Members` command, or None if the next one is due in any case."""
        self._served_at: dict[bytes | None, float] = {}
        self._absent_since: dict[bytes, float] = {}

    async def answer(self, request: Request) -> None:
        """Run a player's command, and propose its change.

        A newcomer enters the room with their first request, because only that shows whether they want a seat.
        """
        command = parse_command_untrusted(request.body)
        async with self._lock:
            await self._catch_up()
            if isinstance(command, commands.Tick | commands.WatcherTick) and self._is_current:
                entry = self._entry(request.sender, plays=isinstance(command, commands.Tick))
                await self._propose(entry, request)
            else:
                await self._propose(command, request, request.sender)

    async def commit(self, command: Command) -> bytes:
        """Run one of the host's own commands, and return its encoded `Answer` once it is committed."""
        while True:
            async with self._lock:
                await self._catch_up()
                index, reply = await self._propose(command)
            await self._wait_for(index)
            if index not in self._host.state.rejected:
                return reply

    async def update(self) -> None:
        """Propose whatever is due that no command asks for: a migration, or a change of the member list.

        Raises:
            WrongVersion: This program's rules cannot use the room's state.
        """
        async with self._lock:
            await self._catch_up()

    @property
    def _is_current(self) -> bool:
        """Whether every member supports this library's protocol."""
        return self._host.version >= PROTOCOL_VERSION

    def _entry(self, sender: bytes | None, *, plays: bool) -> Command:
        for member in self._host.members:
            if member.id == sender and member.is_connected:
                return commands.Enter(member.id, member.name, plays)
        return commands.Tick()  # the member repeats its request until it is in the room

    async def _catch_up(self) -> None:
        """Prepare the working state for a command. A player's return thus always precedes their first command."""
        if self._host.state.last_rejected != self._last_rejected:
            await self._start_from_committed_state()
        people = member_presence(self._host)
        if self._is_current:
            entered = {each.id for each in self._room.people}
            await self._count_absent([each for each in people if each.id not in entered])
            people = [each for each in people if each.id in entered]
            people += self._guests.update(self._room)
        if people != self._people:
            await self._propose(commands.Members(tuple(people)))
            self._people = people

    async def _count_absent(self, newcomers: Sequence[Presence]) -> None:
        """Record how many of the newcomers have been disconnected for `ENTRY_S`."""
        now = self._host.time
        absent = [each.id for each in newcomers if not each.is_connected]
        self._absent_since = {each: self._absent_since.get(each, now) for each in absent}
        count = sum(now - since >= ENTRY_S for since in self._absent_since.values())
        if count != self._room.absent_members:
            await self._propose(commands.Absent(count))

    async def _start_from_committed_state(self) -> None:
        """Replace the working state with the committed one, migrated to this program's rules."""
        if self._may_have_proposed:
            await wait_for_proposals(self._host)
        self._may_have_proposed = True
        self._people = None
        view = self._host.state
        room = migrated(self._schema, view.room)
        encoded = view.encoded
        if room is not view.room:
            encoded = encode_room(room)
            if view.room.version:
                change = encode_change(view.room.revision, view.encoded, encoded, b"")
            else:  # a room's first change holds all of it, and depends on nothing earlier in the log
                change = encode_change(None, b"", encoded, b"")
            await self._wait_for(await self._append(change, None))
        self._room = room
        self._encoded = encoded
        self._last_rejected = view.last_rejected

    async def _propose(
        self, command: Command, request: Request | None = None, sender: bytes | None = None
    ) -> tuple[int, bytes]:
        """Run a command for `sender` or the host, and propose its change. Return the log index and the reply."""
        host = self._host
        now = host.time
        random = RoomRandom(host.epoch, next(self._draws), now)
        idle_s = now - self._served_at.get(sender, -math.inf)
        deadline = now + min(max(BATCH_SHARE * idle_s, BATCH_MIN_S), BATCH_MAX_S)
        room, answer = self._referee.run(self._room, command, sender, now, random, lambda: host.time < deadline)
        self._served_at[sender] = host.time

        encoded = encode_room(room)
        reply = answer.encode()
        change = encode_change(self._room.revision, self._encoded, encoded, reply, record_of(command, answer))
        index = await self._append(change, request)
        # Only now, because a task that is canceled while it appends must leave the working state as it was.
        self._room = room
        self._encoded = encoded
        if room.match:
            self._schema.state.prepare(room)
        return index, reply

    async def _append(self, change: list[bytes], request: Request | None) -> int:
        """Propose a change, whose last part answers `request`. If this is canceled, the parts have no effect."""
        *parts, last_part = change
        for part in parts:
            await appending.propose(self._host, part)
        return await appending.propose(self._host, last_part, request)

    async def _wait_for(self, index: int) -> None:
        while self._host.state.index < index:
            await self._host.state.changed.wait()


def member_presence(host: Host[RoomView]) -> list[Presence]:
    """Return the members of the cluster, except for a witness."""
    return [Presence(each.id, each.name, each.is_connected) for each in host.members if not each.is_witness]


async def wait_for_proposals(host: Host[RoomView]) -> None:
    """Wait until everything that this host has proposed is applied, by committing one more entry."""
    await appending.commit(host, encode_command(commands.Tick()))
