"""`failover sidecar`: runs a member on behalf of a game in any language, which connects over loopback."""

from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Any

import trio

import failover
from failover.http.member_api.app_state import AppState
from failover.http.member_api.auth import Auth
from failover.http.member_api.log_stream import LogStream, open_log
from failover.http.member_api.queue_handlers import requeue_expired
from failover.http.member_api.router import Router
from failover.http.server import listen
from failover.sidecar.calls import calls_of
from failover.sidecar.game import Game
from failover.sidecar.game_watch import GRACE_S, GameWatch
from failover.sidecar.hosting import Hosting
from failover.sidecar.listener import Listener
from failover.sidecar.machine import SidecarMachine
from failover.sidecar.messages import Messages
from failover.sidecar.session import Session, event_message
from failover.sidecar.state_streamer import StateStreamer
from failover.util.trio_tools import open_unwrapping_nursery

FINAL_MESSAGE_TIMEOUT_S = 1.0
"""Seconds allowed for delivering a final message to the game before the sidecar exits."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SidecarOptions:
    """The command-line options of `failover sidecar`."""

    token: str
    """The token that a game must present in its `hello` message."""
    port: int = 0
    """The TCP port that games connect to, or 0 for any free port."""
    is_parent_running: Callable[[], bool] | None = None
    """Checks the game's process, for engines that cannot give the sidecar a pipe as its standard input."""
    storage: Path | None = None
    """Path of the storage file, or None to keep the state in memory only."""
    ticket: str | None = None
    create: bool = False
    name: str = "player"
    application_id: str = ""
    max_members: int | None = None
    bind: str = "::"
    udp_port: int = 0
    addresses: Sequence[str] = ()
    relay: str | Sequence[str] | None = field(default=None, repr=False)
    """The `relay` argument of `open_member`. It may contain an access key."""
    map_port: bool = False
    """Whether to turn on port mapping, whatever `settings` specifies."""
    settings: failover.Settings = field(default_factory=failover.Settings)

    @property
    def opens_at_startup(self) -> bool:
        """Whether the options identify a cluster to open at startup. If not, the game must send `open`."""
        return self.create or self.ticket is not None or (self.storage is not None and self.storage.exists())


class Sidecar:
    """A sidecar process, which runs one member and serves one game at a time."""

    def __init__(self, options: SidecarOptions) -> None:
        self._options = options
        self.application_id = options.application_id
        self._storage = options.storage or failover.MemoryStorage()
        self._watch = GameWatch()
        self.hosting = Hosting()
        self._listener = Listener(options.token, self._on_connect, self._on_disconnect)
        self._session: Session | None = None
        self._final_event: failover.Stopped | None = None
        self._is_open = False
        """Whether a member has been opened or is being opened."""
        self._settled = trio.Event()
        """Set when the sidecar has finished trying to open the member at startup.

        The event is also set if there is no cluster to open at startup.
        """
        self._failure: failover.FailoverError | None = None
        """The error that prevented opening the member at startup, if any."""
        self._failure_reported = trio.Event()
        """Set once `_failure` has been reported to a game."""
        self._streaming = trio.CancelScope()
        """The cancel scope of the task that streams the state to the game. It is canceled on disconnect."""
        self._nursery: trio.Nursery

    async def run(self, ready: Callable[[int], None]) -> None:
        """Run until the game exits or the member stops.

        Args:
            ready: Called with the TCP port once games can connect.

        Raises:
            FailoverError: The member failed and the sidecar cannot continue.
        """
        listeners = await listen("127.0.0.1", self._options.port)
        async with open_unwrapping_nursery() as self._nursery:
            self._nursery.start_soon(trio.serve_listeners, self._listener.serve, listeners)
            self._nursery.start_soon(self._watch.watch)
            self._nursery.start_soon(self._watch.watch_parent, self._options.is_parent_running)
            await self._nursery.start(self._watch.handle_signals)
            ready(listeners[0].socket.getsockname()[1])
            self._nursery.start_soon(self._open_from_options)
            await self._watch.ending.wait()
            if self._listener.game is not None:
                with trio.move_on_after(FINAL_MESSAGE_TIMEOUT_S):
                    await self._listener.game.flush()  # the response to `close` is still queued
            self._nursery.cancel_scope.cancel()

    async def _open_from_options(self) -> None:
        """Open the member at startup if the command-line options identify a cluster.

        If opening fails, the error is raised after a short delay. The delay gives a game time to connect and
        receive the error.
        """
        options = self._options
        try:
            if options.opens_at_startup:
                await self.open(options.ticket, options.name, create=options.create)
        except failover.StorageMissing:
            # The storage file contains no cluster, because it is left over from a failed attempt to join. Wait for
            # the game to send an `open` message.
            pass
        except failover.FailoverError as error:
            self._failure = error
            self._settled.set()
            with trio.move_on_after(0 if self._watch.is_at_terminal else GRACE_S):
                await self._failure_reported.wait()
                await trio.sleep(FINAL_MESSAGE_TIMEOUT_S)
            raise
        self._settled.set()

    async def open(
        self,
        ticket: str | None,
        name: str,
        *,
        create: bool,
        relay: str | None = None,
        map_port: bool | None = None,
    ) -> None:
        """Open the member. Raises the same exceptions as `open_member`, and may be retried after a failure.

        Unless they are None, `relay` and `map_port` replace the command-line options for this attempt.
        """
        if self._is_open:
            raise failover.UsageError("this sidecar already has an open game; start one sidecar per game")
        options = self._options
        if map_port is None:
            map_port = options.map_port or options.settings.port_mapping
        options = replace(
            options,
            ticket=ticket,
            name=name,
            create=create,
            relay=options.relay if relay is None else relay,
            settings=replace(options.settings, port_mapping=map_port),
        )
        self._is_open = True
        try:
            await self._nursery.start(self._run_member, options)
        except BaseException:
            self._is_open = False
            raise

    def end(self) -> None:
        """Shut the sidecar down. If its member is the host, the host role first passes to another member."""
        self._watch.end("the game requested a shutdown")

    # --- the member ---

    async def _run_member(
        self, options: SidecarOptions, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Open the member, and run it until it leaves the cluster."""

        async def main(member: failover.Member) -> None:
            nonlocal task_status
            task_status.started()
            task_status = trio.TASK_STATUS_IGNORED  # this function runs again after a rejoin
            await trio.sleep_forever()

        with open_log() as logs:
            await failover.run_member(partial(self._open_session, options, logs), main, self._on_event)
        self._watch.end("the member is no longer in the cluster")

    @asynccontextmanager
    async def _open_session(self, options: SidecarOptions, logs: LogStream) -> AsyncIterator[failover.Member]:
        """Open a member, and serve it to the game and over HTTP during the `async with` block."""
        machine = SidecarMachine(options.application_id, options.max_members)
        opening = failover.open_member(
            machine,
            storage=self._storage,
            ticket=options.ticket,
            create=options.create,
            name=options.name,
            bind=options.bind,
            port=options.udp_port,
            addresses=options.addresses,
            relay=options.relay,
            settings=options.settings,
            serve=partial(self.hosting.serve, machine.game),
        )
        async with opening as member, open_unwrapping_nursery() as nursery:
            app = AppState(member, logs, self.end)
            self._listener.router = Router(app, Auth("0.0.0.0", self._options.token))  # noqa: S104 - always require the token
            self._session = Session(member, machine, nursery, options.settings.request_timeout_s)
            nursery.start_soon(requeue_expired, app)
            try:
                await self._attach()
                yield member
                if (game := self._listener.game) is not None:
                    game.send_nowait(*game.pending.expire())  # this member will deliver no more commands
                if self._final_event is not None and self._listener.game is not None:
                    with trio.move_on_after(FINAL_MESSAGE_TIMEOUT_S):
                        await self._listener.game.send(event_message(self._final_event))
            finally:
                self._session = self._listener.router = None
            nursery.cancel_scope.cancel()

    def _on_event(self, event: failover.Event) -> None:
        assert self._session is not None
        if not isinstance(event, failover.Stopped):
            self._session.queue_event(event_message(event))
        elif not isinstance(event.error, failover.Superseded):  # to a game, `stopped` means that the sidecar exits
            self._final_event = event

    # --- the game ---

    async def _on_connect(self, game: Game, decides: bool) -> None:
        self._watch.on_connect()
        self.hosting.on_connect(game, decides=decides)
        game.calls = calls_of(Lobby(self))
        await self._attach()
        await self._settled.wait()
        if self._failure is not None:
            self._failure_reported.set()
            raise self._failure

    def _on_disconnect(self) -> None:
        self._streaming.cancel()
        self.hosting.on_disconnect()
        self._watch.on_disconnect()

    async def _attach(self) -> None:
        """Start streaming state to the game, if a member is open and a game is connected."""
        session, game = self._session, self._listener.game
        if session is not None and game is not None:
            streamer = StateStreamer(session, game)
            messages = Messages(session, game, streamer, self.hosting)
            game.calls = calls_of(Lobby(self)) | calls_of(messages)
            self._streaming = trio.CancelScope()
            session.nursery.start_soon(self._stream, streamer, self._streaming)
            await streamer.send_opened()

    async def _stream(self, streamer: StateStreamer, scope: trio.CancelScope) -> None:
        with scope:
            await self.hosting.resend_pending()
            await streamer.run()


class Lobby:
    """Handlers for the messages that a game may send whether or not a member is open."""

    def __init__(self, sidecar: Sidecar) -> None:
        self._sidecar = sidecar

    async def open(
        self,
        ticket: str | None = None,
        create: bool = False,
        name: str = "player",
        relay: str | None = None,
        map_port: bool | None = None,
    ) -> None:
        """Join a cluster with a ticket or a short code, or create a new cluster if `create` is true.

        `relay` and `map_port` override the command-line options, so that a game can take them from its own
        settings screen.
        """
        await self._sidecar.open(ticket, name, create=create, relay=relay, map_port=map_port)

    async def games(self, within_s: float = 1.0, include_legacy: bool = False) -> Any:
        """Search the LAN for `within_s` seconds, and return the games that are listed with this application id."""
        found = await failover.listed_games(
            within_s=within_s, application_id=self._sidecar.application_id, include_legacy=include_legacy
        )
        return [{"title": each.title, "code": each.code, "address": each.address} for each in found]

    def pong(self) -> None:
        """Record the game's reply to a `ping`."""
        self._sidecar.hosting.on_pong()

    def close(self) -> None:
        """Shut the sidecar down. If its member is the host, the host role first passes to another member."""
        self._sidecar.end()
