"""`failover sidecar`: a member for a game of any language, which reaches it on this machine alone."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import trio

import failover
from failover.node.runtime.trio_tools import open_hidden_nursery
from failover.service.http.guard import Guard
from failover.service.http.queue_calls import return_overdue
from failover.service.http.served import Served
from failover.service.http.server import listen
from failover.service.http.site import Site
from failover.service.log_stream import LogStream, open_log
from failover.sidecar.calls import calls_of
from failover.sidecar.entrance import Entrance
from failover.sidecar.follower import Follower
from failover.sidecar.game import Game
from failover.sidecar.game_watch import GRACE_S, GameWatch
from failover.sidecar.hosting import Hosting
from failover.sidecar.machine import SidecarMachine
from failover.sidecar.messages import Messages
from failover.sidecar.session import Session, event_message

log = logging.getLogger("failover")

LAST_WORDS_S = 1.0
"""To a game, from a sidecar that must end."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SidecarOptions:
    """What `failover sidecar` was started with."""

    token: str
    """What a game must show."""
    port: int = 0
    """Of TCP; 0 = any free one."""
    storage: Path | None = None
    """None = in memory: nothing survives this process."""
    ticket: str | None = None
    found: bool = False
    name: str = "player"
    bind: str = "::"
    udp_port: int = 0
    addresses: Sequence[str] = ()
    settings: failover.Settings = field(default_factory=failover.Settings)

    @property
    def say_what_to_open(self) -> bool:
        """Else the game says it."""
        return self.found or self.ticket is not None or (self.storage is not None and self.storage.exists())


class Sidecar:
    """One process: one member, and one game at a time."""

    def __init__(self, options: SidecarOptions) -> None:
        self._options = options
        self._storage = options.storage or failover.MemoryStorage()
        self._watch = GameWatch()
        self.hosting = Hosting()
        self._entrance = Entrance(options.token, self._game_came, self._game_went)
        self._session: Session | None = None
        self._is_open = False
        """Whether a member was opened, or is being opened."""
        self._settled = trio.Event()
        """Set once the member is open that the sidecar was started for, if it was for one."""
        self._failure: failover.FailoverError | None = None
        """Why that could not be."""
        self._was_told = trio.Event()
        """Set when a game has heard so."""
        self._following = trio.CancelScope()
        """What a game is told; ends with the game."""
        self._nursery: trio.Nursery

    async def run(self, ready: Callable[[int], None]) -> None:
        """Live until the game ends, or the member does.

        Args:
            ready: called with the TCP port when a game may connect.

        Raises:
            FailoverError: it cannot go on; the words say why.
        """
        listeners = await listen("127.0.0.1", self._options.port)
        async with open_hidden_nursery() as self._nursery:
            self._nursery.start_soon(trio.serve_listeners, self._entrance.enter, listeners)
            self._nursery.start_soon(self._watch.watch)
            self._nursery.start_soon(self._watch.watch_starter)
            await self._nursery.start(self._watch.hear_signals)
            ready(listeners[0].socket.getsockname()[1])
            self._nursery.start_soon(self._open_as_told)
            await self._watch.ending.wait()
            self._nursery.cancel_scope.cancel()

    async def _open_as_told(self) -> None:
        """By the options. Its game hears why it cannot be, before the end."""
        options = self._options
        try:
            if options.say_what_to_open:
                await self.open(options.ticket, options.name, found=options.found)
        except failover.StorageMissing:
            pass  # what an earlier try has left: the game says what to open
        except failover.FailoverError as error:
            self._failure = error
            self._settled.set()
            with trio.move_on_after(0 if self._watch.is_at_terminal else GRACE_S):
                await self._was_told.wait()
                await trio.sleep(LAST_WORDS_S)
            raise
        self._settled.set()

    async def open(self, ticket: str | None, name: str, *, found: bool) -> None:
        """Open the member. Raises as `open_member`; then it may be tried again."""
        if self._is_open:
            raise failover.UsageError("a member is open already; start another sidecar for another game")
        self._is_open = True
        try:
            await self._nursery.start(partial(self._live, ticket, name, found=found))
        except BaseException:
            self._is_open = False
            raise

    def end(self) -> None:
        """Hand over, and end the process."""
        self._watch.end("its game says so")

    # --- the member ---

    async def _live(
        self,
        ticket: str | None,
        name: str,
        *,
        found: bool,
        task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
    ) -> None:
        """Be a member; again, where the others went on without it and it gives its own history up."""
        with open_log() as logs:
            while True:
                machine = SidecarMachine()
                opening = failover.open_member(
                    machine,
                    storage=self._storage,
                    ticket=ticket,
                    found=found,
                    name=name,
                    bind=self._options.bind,
                    port=self._options.udp_port,
                    addresses=self._options.addresses,
                    settings=self._options.settings,
                    serve=partial(self.hosting.serve, machine.game),
                )
                try:
                    async with opening as member, open_hidden_nursery() as nursery:
                        await self._serve(Session(member, machine, nursery), logs, task_status)
                        nursery.cancel_scope.cancel()
                    break
                except failover.Superseded as error:
                    log.warning("%s", error)
                    task_status = trio.TASK_STATUS_IGNORED
        self._watch.end("its membership has ended")

    async def _serve(self, session: Session, logs: LogStream, task_status: trio.TaskStatus[None]) -> None:
        """Return when the member has left its cluster; raises what else ended it."""
        served = Served(session.member, logs, self.end)
        self._entrance.site = Site(served, Guard("0.0.0.0", self._options.token))  # noqa: S104 - all need the token
        self._session = session
        session.nursery.start_soon(return_overdue, served)
        try:
            await self._attach()
            task_status.started()
            async for event in session.member.events():
                if not isinstance(event, failover.Stopped):
                    session.tell(event_message(event))
                elif isinstance(event.error, failover.Superseded):
                    raise event.error
                else:
                    with trio.move_on_after(LAST_WORDS_S):
                        if self._entrance.game is not None:
                            await self._entrance.game.tell(event_message(event))
                    if event.error is not None:
                        raise event.error
        finally:
            self._session = self._entrance.site = None

    # --- the game ---

    async def _game_came(self, game: Game, decides: bool) -> None:
        self._watch.game_came()
        self.hosting.game_came(game, decides=decides)
        game.calls = calls_of(Lobby(self))
        await self._attach()
        await self._settled.wait()
        if self._failure is not None:
            self._was_told.set()
            raise self._failure

    def _game_went(self) -> None:
        self._following.cancel()
        self.hosting.game_went()
        self._watch.game_went()

    async def _attach(self) -> None:
        """Where there are a member and a game, bring them together."""
        session, game = self._session, self._entrance.game
        if session is not None and game is not None:
            follower = Follower(session, game)
            messages = Messages(session, game, follower, self.hosting)
            game.calls = calls_of(Lobby(self)) | calls_of(messages)
            self._following = trio.CancelScope()
            session.nursery.start_soon(self._follow, follower, self._following)
            await follower.greet()

    async def _follow(self, follower: Follower, scope: trio.CancelScope) -> None:
        with scope:
            await self.hosting.ask_again()
            await follower.run()


class Lobby:
    """What a game may say before a member is open, and after."""

    def __init__(self, sidecar: Sidecar) -> None:
        self._sidecar = sidecar

    async def open(self, ticket: str | None = None, found: bool = False, name: str = "player") -> None:
        """Join by a ticket or a short code, or found a cluster."""
        await self._sidecar.open(ticket, name, found=found)

    async def games(self, within_s: float = 1.0) -> Any:
        """Return the games that are listed on this LAN."""
        found = await failover.listed_games(within_s=within_s)
        return [{"title": each.title, "code": each.code, "address": each.address} for each in found]

    def pong(self) -> None:
        """The answer to `ping`."""
        self._sidecar.hosting.is_alive()

    def close(self) -> None:
        """Hand over and end."""
        self._sidecar.end()
