"""The server function of a room: proposes requests, records presence, advances the clock and runs the bots."""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Any

import trio

from failover import Host, NotHost, OutcomeUnknown, Overloaded
from failover.rooms.conversion import Mismatch, encode
from failover.rooms.game import InvalidMove, Player
from failover.rooms.machine import OnBug, RoomView, log_bug, parse_reply
from failover.rooms.schema import Schema

log = logging.getLogger("failover")

PRESENCE_POLL_S = 0.25
TICK_S = 1.0
"""While a timer is running, the host writes the time to the log at least this often.

A new host resumes the clock from the last log entry, so a host migration extends a timer by at most this much.
"""
RESTART_DELAY_S = 1.0


async def serve(schema: Schema, host: Host[RoomView], on_bug: OnBug = log_bug) -> None:
    """Run the host's side of a room until this member stops being the host."""
    presence = _Presence(host)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(presence.watch)
        nursery.start_soon(_tick, host)
        nursery.start_soon(_run_during_matches, schema, host, on_bug)
        async for request in host.requests():
            presence.propose_changes()  # so that a player's arrival precedes their first command in the log
            await request.propose()


class _Presence:
    """Copies the host's member list to the log whenever it changes."""

    def __init__(self, host: Host[RoomView]) -> None:
        self._host = host
        self._proposed: object = None

    def propose_changes(self) -> None:
        members = [(each.id, each.name, each.is_connected) for each in self._host.members if not each.is_witness]
        if members != self._proposed:
            try:
                self._host.propose(encode(["members", members]))
            except Overloaded:
                return  # `watch` tries again
            self._proposed = members

    async def watch(self) -> None:
        while True:
            self.propose_changes()
            await trio.sleep(PRESENCE_POLL_S)


async def _tick(host: Host[RoomView]) -> None:
    """Commit a tick whenever a timer is due, because timers fire only when a command is applied."""
    while True:
        room = host.state.room
        if not room.timers:
            await host.state.rescheduled.wait()
        elif (delay := min(room.timers[0].deadline, room.time + TICK_S) - host.time) > 0:
            with trio.move_on_after(max(delay, 0.001)):
                await host.state.rescheduled.wait()
        else:
            await _commit(host, ["tick"])


async def _commit(host: Host[RoomView], command: list[object]) -> bytes:
    while True:
        try:
            return await host.commit(encode(command))
        except Overloaded:
            await trio.sleep(0.05)


async def _run_during_matches(schema: Schema, host: Host[RoomView], on_bug: OnBug) -> None:
    """Start `Game.run_on_host` for each match, and cancel it when that match ends."""
    while True:
        match = host.state.room.match
        async with trio.open_nursery() as nursery:
            phase = host.state.room.phase
            if phase == "playing":
                nursery.start_soon(_run_hook, schema, _MatchHost(schema, host, match), on_bug)
            while (host.state.room.phase, host.state.room.match) == (phase, match):
                await host.state.rescheduled.wait()
            nursery.cancel_scope.cancel()


async def _run_hook(schema: Schema, host: _MatchHost, on_bug: OnBug) -> None:
    while True:
        try:
            await schema.game.run_on_host(host)
        except* (NotHost, OutcomeUnknown):
            pass  # this member has lost the host role, and the task is about to be canceled
        except* InvalidMove as errors:
            # A player or a timer can act just before a bot does, so a rejection is not necessarily a bug.
            log.info("a move from run_on_host was rejected: %s", errors.exceptions[0])
        except* Exception as errors:
            on_bug(f"{type(schema.game).__name__}.run_on_host", errors.exceptions[0])
        else:
            return
        await trio.sleep(RESTART_DELAY_S)


class _MatchHost:
    """The implementation of `RoomHost` for one match."""

    def __init__(self, schema: Schema, host: Host[RoomView], match: int) -> None:
        self._schema, self._host, self._match = schema, host, match

    @property
    def state(self) -> Any:
        return self._schema.state.copy(self._host.state.room.game)

    @property
    def players(self) -> tuple[Player, ...]:
        return self._host.state.room.players

    async def sleep(self, seconds: float) -> None:
        await trio.sleep(seconds)

    async def send(self, seat: int, method: Callable[..., Any], /, *args: object, **kwargs: object) -> Any:
        if type(seat) is not int:
            raise Mismatch(f"must be a seat number, got {type(seat).__name__}", "the first argument of host.send")
        move = self._schema.find("move", method)
        command = ["bot", seat, self._match, move.name, move.encode_arguments(args, kwargs)]
        _, error, value = parse_reply(await _commit(self._host, command))
        if error is not None:
            raise InvalidMove(error)
        return move.result.load(value)
