"""The server function of a sidecar: requests are proposed as they come, unless its game wants to decide."""

from __future__ import annotations

from typing import Any

import trio

import failover
from failover.node.runtime.trio_tools import open_hidden_nursery
from failover.sidecar.follower import GATHER_S, unreliable_message, value_of
from failover.sidecar.game import Game
from failover.sidecar.machine import COMMAND, GameLog, command, parts_untrusted
from failover.sidecar.session import epoch_text

PING_S = 0.5
"""A game that decides must answer within `Settings.alive_s`; else another member hosts."""
LOG_SIZE_MAX = 64 * 1024 * 1024
"""Bytes of commands after the game's last snapshot; a host takes no more."""


class Hosting:
    """Of one sidecar, for all its tenures."""

    def __init__(self) -> None:
        self.host: failover.Host | None = None
        """What the server function holds, while it runs here."""
        self._game: Game | None = None
        self._decides = False
        self._said = trio.Event()
        """Set once a game has said whether it decides."""
        self._asked: dict[int, failover.Request] = {}
        """What the game is to decide, by the numbers that it is told."""
        self._last = 0

    def game_came(self, game: Game, *, decides: bool) -> None:
        """This game is asked from now on."""
        self._game, self._decides = game, decides
        self._said.set()

    async def ask_again(self) -> None:
        """Ask what another game has left open."""
        for number in list(self._asked):
            await self._ask(number)

    def game_went(self) -> None:
        """Nobody decides for the moment."""
        self._game = None

    async def serve(self, log: GameLog, host: failover.Host) -> None:
        """The server function of a member with this log."""
        self.host = host
        try:
            await self._said.wait()  # what belongs before the game must not be done without it
            async with open_hidden_nursery() as nursery:
                if self._decides:
                    nursery.start_soon(self._ping, host)
                nursery.start_soon(self._tell_unreliable, host)
                async for request in host.requests():
                    if request.body[0] != COMMAND:
                        await request.propose()
                    elif log.size >= LOG_SIZE_MAX:
                        request.refuse("there is no room for more commands: the host's game gives no snapshot")
                    elif self._decides:
                        self._last += 1
                        self._asked[self._last] = request
                        await self._ask(self._last)
                    else:
                        await request.propose()
        finally:
            self.host = None
            self._asked.clear()

    def is_alive(self) -> None:
        """The game has answered."""
        if self.host is not None and self._decides and self.host.is_running():
            self.host.alive()

    def propose(self, epoch: str, body: bytes, number: int | None, tag: bytes) -> None:
        """Append a command of the game that hosts: in answer to a request, or its own with this tag.

        Raises NotHost, UsageError: nothing happened.
        """
        host, request = self._find(epoch, number)
        if request is not None:
            tag, _ = parts_untrusted(request.body[1:])
        host.propose(command(tag, body), request)
        self._asked.pop(number or 0, None)

    def refuse(self, epoch: str, number: int, why: str) -> None:
        """Refuse a request. Raises NotHost, UsageError."""
        _, request = self._find(epoch, number)
        assert request is not None
        request.refuse(why)
        del self._asked[number]

    def send_unreliable(self, epoch: str, body: bytes, to: Any) -> None:
        """See `failover.Host.send_unreliable`."""
        self._find(epoch, None)[0].send_unreliable(body, to)

    def _find(self, epoch: str, number: int | None) -> tuple[failover.Host, failover.Request | None]:
        """What a game that hosts speaks of. What it says of an earlier tenure is refused."""
        if self.host is None or epoch != epoch_text(self.host.epoch):
            raise failover.NotHost("this tenure is over; nothing happened")
        if number is not None and number not in self._asked:
            raise failover.UsageError(f"request {number} was answered before, or never asked")
        return self.host, None if number is None else self._asked[number]

    async def _ask(self, number: int) -> None:
        request = self._asked.get(number)
        if request is None or self.host is None or self._game is None:
            return  # the next game is asked
        try:
            _, body = parts_untrusted(request.body[1:])
        except failover.MalformedBytes:
            request.refuse("this is no command")
            return
        await self._game.tell(
            {
                "type": "request",
                "number": number,
                "epoch": epoch_text(self.host.epoch),
                "from": request.sender.hex(),
                "body": value_of(body),
            }
        )

    async def _ping(self, host: failover.Host) -> None:
        host.alive()
        while self._decides:
            if self._game is not None:
                await self._game.tell({"type": "ping"})
            await trio.sleep(PING_S)

    async def _tell_unreliable(self, host: failover.Host) -> None:
        async for first in host.unreliable():
            messages = [first, *host.poll_unreliable()]
            if self._game is not None:
                await self._game.tell(*({**unreliable_message(each), "to_host": True} for each in messages))
            await trio.sleep(GATHER_S)
