"""Hosts a room under protocol 1, and converts it once every member supports changes."""

import trio

from failover import Host, Request, WrongVersion
from failover.logs import player_logger
from failover.rooms.host import appending
from failover.rooms.host.proposer import Proposer, member_presence, wait_for_proposals
from failover.rooms.protocol.changes import parse_part_untrusted
from failover.rooms.protocol.commands import MALFORMED, TICK_S, Command, Members, Presence, Tick, encode_command
from failover.rooms.protocol.versions import CHANGES_VERSION
from failover.rooms.protocol.view import RoomView

log = player_logger()


def needs_legacy_proposer(host: Host[RoomView]) -> bool:
    """Return whether a room uses protocol 1. A new room has no changes yet either, but nothing to convert."""
    room = host.state.room
    return room.is_legacy and (host.version < CHANGES_VERSION or room.revision > 0)


class LegacyProposer:
    """A `CommandRunner` that appends the commands themselves. Once converted, it delegates to `successor`."""

    def __init__(self, host: Host[RoomView], successor: Proposer) -> None:
        self._host = host
        self._successor = successor
        self._lock = trio.StrictFIFOLock()
        self._is_converted = False
        self._can_convert = True
        self._people: list[Presence] | None = None
        """The list in the last `Members` command, or None if this host has proposed nothing yet."""

    @property
    def has_timeouts(self) -> bool:
        """See `Proposer.has_timeouts`."""
        return self._is_converted and self._successor.has_timeouts

    async def answer(self, request: Request) -> None:
        """See `Proposer.answer`."""
        async with self._lock:
            await self._catch_up()
            if self._is_converted:
                await self._successor.answer(request)
            elif parse_part_untrusted(request.body) is not None:  # a player must not write a change
                request.refuse(MALFORMED)
            else:
                await appending.propose(self._host, request.body, request)

    async def commit(self, command: Command) -> bytes:
        """See `Proposer.commit`."""
        async with self._lock:
            await self._catch_up()
            if not self._is_converted:
                return await appending.commit(self._host, encode_command(command))
        return await self._successor.commit(command)

    async def update(self) -> None:
        """See `Proposer.update`."""
        async with self._lock:
            await self._catch_up()
            if self._is_converted:
                await self._successor.update()

    async def keep_time(self) -> None:
        """Commit a command whenever a timer is due, until the room is converted."""
        host = self._host
        while host.state.room.is_legacy:
            room = host.state.room
            if not room.timers:
                await host.state.changed.wait()
            elif (delay := min(room.timers[0].deadline, room.time + TICK_S) - host.time) > 0:
                with trio.move_on_after(max(delay, 0.001)):
                    await host.state.changed.wait()
            else:
                await self.commit(Tick())

    async def _catch_up(self) -> None:
        if not self._is_converted and self._can_convert and self._host.version >= CHANGES_VERSION:
            await self._convert()
        if self._is_converted:
            return
        people = member_presence(self._host)
        if people != self._people:
            await appending.propose(self._host, encode_command(Members(tuple(people))))
            self._people = people

    async def _convert(self) -> None:
        # The first change replaces the whole room, so it would undo any command that is still in flight.
        if self._people is not None:
            await wait_for_proposals(self._host)
        try:
            await self._successor.update()
        except WrongVersion as error:
            if not self._host.state.room.is_legacy:
                raise
            log.warning("the room still has to replay its moves whenever it is opened: %s", error)
            self._can_convert = False
        else:
            self._is_converted = True
