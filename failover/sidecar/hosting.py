"""Handles the players' requests while the sidecar's member is the host.

By default, the sidecar accepts every request at once and proposes it to the Raft log. A game that wants to approve
requests itself sets the `decides` field in its `hello` message. The sidecar then forwards each request to the
game, which responds with a `propose` or a `refuse` message.
"""

from typing import Any

import trio

import failover
from failover.sidecar.game import Game
from failover.sidecar.machine import COMMAND, GameLog, command, parts_untrusted
from failover.sidecar.session import epoch_text
from failover.sidecar.state_streamer import BATCH_INTERVAL_S, unreliable_message, value_of
from failover.util.trio_tools import open_unwrapping_nursery

PING_INTERVAL_S = 0.5
"""Seconds between the pings that the sidecar sends to its game while the member is the host.

The sidecar sends these pings only if the game has chosen to approve the players' requests itself. If the game does
not reply within `Settings.alive_s`, another member becomes the host.
"""
LOG_SIZE_MAX = 64 * 1024 * 1024
"""Limit on the total size of the commands stored since the game's last snapshot, in bytes.

Once the limit is reached, the host refuses new commands.
"""


class Hosting:
    """Handles the players' requests while the sidecar's member is the host.

    The same instance is reused each time the member becomes the host.
    """

    def __init__(self) -> None:
        self.host: failover.Host | None = None
        """The `Host` object that was passed to `serve`, or None while this member is not the host."""
        self._game: Game | None = None
        self._decides = False
        self._first_connected = trio.Event()
        """Set when a game connects for the first time. Until then, the value of `_decides` is not known."""
        self._pending: dict[int, failover.Request] = {}
        """Players' requests that the game has not yet accepted or refused.

        The key is the number by which the sidecar and the game refer to the request.
        """
        self._last = 0

    def on_connect(self, game: Game, *, decides: bool) -> None:
        """Record that a game has connected.

        If `decides` is true, the game wants to accept or refuse each player's request while this member is the
        host.
        """
        self._game, self._decides = game, decides
        self._first_connected.set()

    async def resend_pending(self) -> None:
        """Send the newly connected game all requests that were still undecided when the last game disconnected."""
        for number in list(self._pending):
            await self._forward_request(number)

    def on_disconnect(self) -> None:
        """Record that the game has disconnected. Pending requests are kept until a game connects again."""
        self._game = None

    async def serve(self, log: GameLog, host: failover.Host) -> None:
        """Handle the players' requests. The library calls this method each time the member becomes the host."""
        self.host = host
        try:
            # Handle no requests until the game has connected. Only then does the sidecar know whether the game
            # wants to approve each request itself.
            await self._first_connected.wait()
            async with open_unwrapping_nursery() as nursery:
                if self._decides:
                    nursery.start_soon(self._ping, host)
                nursery.start_soon(self._forward_unreliable, host)
                async for request in host.requests():
                    if request.body[0] != COMMAND:
                        await request.propose()
                    elif log.size >= LOG_SIZE_MAX:
                        request.refuse(
                            "the command log is full; the game on the host must provide a snapshot so "
                            "that old commands can be discarded"
                        )
                    elif self._decides:
                        self._last += 1
                        self._pending[self._last] = request
                        await self._forward_request(self._last)
                    else:
                        await request.propose()
        finally:
            self.host = None
            self._pending.clear()

    def on_pong(self) -> None:
        """Handle the game's reply to a ping: call `Host.alive`, so that this member stays the host."""
        if self.host is not None and self._decides and self.host.is_running():
            self.host.alive()

    def propose(self, epoch: str, body: bytes, number: int | None, tag: bytes) -> bytes:
        """Propose a command to the Raft log on behalf of the host's game.

        To accept a player's pending request, pass the request's number as `number`. If `number` is None, the
        command is the game's own. Returns the command's tag, which is the request's tag or else `tag`.

        Raises NotHost if this member is not the host, or if `epoch` is out of date. Raises UsageError if an
        argument is invalid. In both cases, nothing is proposed.
        """
        host, request = self._find(epoch, number)
        if request is not None:
            tag, _ = parts_untrusted(request.body[1:])
        host.propose(command(tag, body), request)
        self._pending.pop(number or 0, None)
        return tag

    def refuse(self, epoch: str, number: int, why: str) -> None:
        """Refuse the pending request with the given number.

        Raises NotHost if this member is not the host, or if `epoch` is out of date. Raises UsageError if the
        request is unknown.
        """
        _, request = self._find(epoch, number)
        assert request is not None
        request.refuse(why)
        del self._pending[number]

    def send_unreliable(self, epoch: str, body: bytes, to: Any) -> None:
        """Send an unreliable message as the host.

        Raises NotHost if `epoch` does not identify this member's current period as host.
        """
        self._find(epoch, None)[0].send_unreliable(body, to)

    def _find(self, epoch: str, number: int | None) -> tuple[failover.Host, failover.Request | None]:
        """Return the `Host` object and the pending request with the given number.

        If `number` is None, the returned request is None too.

        Raises NotHost if this member is not the host, or if `epoch` is out of date. Raises UsageError if the
        request is unknown.
        """
        if self.host is None or epoch != epoch_text(self.host.epoch):
            raise failover.NotHost(
                "the message was ignored: this member is not the host, or `epoch` refers to an earlier "
                "period as host"
            )
        if number is not None and number not in self._pending:
            raise failover.UsageError(f"request {number} is unknown or has already been decided")
        return self.host, None if number is None else self._pending[number]

    async def _forward_request(self, number: int) -> None:
        request = self._pending.get(number)
        if request is None or self.host is None or self._game is None:
            return  # if no game is connected, `resend_pending` sends the request later
        try:
            _, body = parts_untrusted(request.body[1:])
        except failover.MalformedBytes:
            request.refuse("malformed command")
            return
        await self._game.send(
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
                await self._game.send({"type": "ping"})
            await trio.sleep(PING_INTERVAL_S)

    async def _forward_unreliable(self, host: failover.Host) -> None:
        async for first in host.unreliable():
            messages = [first, *host.poll_unreliable()]
            if self._game is not None:
                await self._game.send(*({**unreliable_message(each), "to_host": True} for each in messages))
            await trio.sleep(BATCH_INTERVAL_S)
