"""Exchanges the players' live values, which bypass the log.

Each player sends their latest value straight to the others, as an unreliable message: a `Member.new_key`, which
increases even across restarts, and then the encoded value. The value with the highest key wins.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from contextlib import suppress

import trio

from failover import Closed, Member
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView, Signal
from failover.rooms.stream.receiver import StateReceiver

KEY_SIZE = 16
INTERVAL_S = 0.01
"""The shortest time between two messages, so that an uncapped frame rate cannot flood the network."""
FIRST_REPEAT_S = 0.05
"""A new value is repeated early, because a lost one would leave a key pressed."""
REPEAT_S = 0.2
"""An unchanged value is sent again this often, to replace a lost message and to reach newcomers."""
CLEARING_S = 3.0
"""For how long a player without a value sends an empty one, to replace any that an earlier process published."""


class LiveValues:
    """The encoded live values that one player knows. `run` executes in the member's trio loop."""

    def __init__(self, run_soon: Callable[[Callable[[], None]], None]) -> None:
        self._run_soon = run_soon
        self._own = b""
        self._is_unsent = False
        self._published = Signal()
        self._received: dict[bytes, bytes] = {}
        """The latest message from each of the other people."""

    def publish(self, value: bytes) -> None:
        """Replace this player's value. Any thread may call this."""
        if value != self._own:
            self._own = value
            if not self._is_unsent:
                self._is_unsent = True
                self._run_soon(self._published.notify)

    def latest(self, me: bytes) -> dict[bytes, bytes]:
        """Return each person's latest value, by id. Any thread may call this."""
        values = {sender: message[KEY_SIZE:] for sender, message in self._received.copy().items()}
        return values | {me: self._own}

    def forget_disconnected(self, room: RoomState) -> None:
        """Drop the values of disconnected players, so that a key is not pressed again when one returns."""
        for player in room.players:
            if not player.is_connected and player.id in self._received:
                self._received[player.id] = self._received[player.id][:KEY_SIZE]

    async def run(self, member: Member[RoomView], receiver: StateReceiver) -> None:
        """Send and receive values until the member stops."""
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._receive, member, receiver)
            with suppress(Closed):
                await self._send(member)

    async def _send(self, member: Member[RoomView]) -> None:
        sent_at = -math.inf
        repeat_s = 0.0
        cleared_at = trio.current_time() + CLEARING_S
        while True:
            with trio.move_on_after(repeat_s if self._own or sent_at < cleared_at else math.inf):
                while not self._is_unsent:
                    await self._published.wait()
            if trio.current_time() < sent_at + INTERVAL_S:
                await trio.sleep_until(sent_at + INTERVAL_S)
            repeat_s = FIRST_REPEAT_S if self._is_unsent else REPEAT_S
            self._is_unsent = False
            sent_at = trio.current_time()
            member.send_unreliable(member.new_key() + self._own, "all")

    async def _receive(self, member: Member[RoomView], receiver: StateReceiver) -> None:
        async for sender, epoch, is_from_host, message in member.unreliable():
            if is_from_host:
                receiver.on_message(sender, epoch, message)
                continue
            if sender not in self._received:
                self._received = {key: each for key, each in self._received.items() if member.state.room.find(key)}
            if message[:KEY_SIZE] > self._received.get(sender, b"")[:KEY_SIZE]:
                self._received[sender] = message
