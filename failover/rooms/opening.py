"""The functions that create, join, resume and list rooms."""

from __future__ import annotations

import threading
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import wait
from contextlib import asynccontextmanager
from functools import partial
from typing import Any, Protocol, cast

import trio

import failover
from failover import Closed, ListedGame, UsageError
from failover.rooms.game import Game, Player
from failover.rooms.reply import Reply, is_in_trio, trio_caller
from failover.rooms.room import Room, View
from failover.rooms.saved import SavedRoom
from failover.rooms.schema import schema_of
from failover.rooms.session import Session

CTRL_C_POLL_S = 0.1
"""On Windows, Ctrl+C cannot interrupt a wait, so opening a room waits in steps of this length."""


class GameWithView(Protocol[View]):
    """Any `Game`. This protocol lets a type checker infer the type of `Room.view` from `Game.view`."""

    def view(self, state: Any, player: Player, /) -> View:
        """See `Game.view`."""
        ...


def create_room(
    game: type[GameWithView[View]],
    *,
    name: str,
    listed: bool = False,
    relay: str | Sequence[str] | None = None,
    **options: Any,
) -> Room[View]:
    """Create a room and enter its lobby. Give `room.code` to the other players.

    Use the result in a `with` block, or call its `close` method. The room runs in a background thread.

    Args:
        game: Your `Game` subclass.
        name: The player's name, 1 to 64 bytes of UTF-8.
        listed: Whether the room appears in `list_rooms`, in which case anyone on the local network can join.
        relay: A relay server (`failover relay`) as "HOST", "HOST:PORT" or "KEY@HOST:PORT", or a list of them.
            With a relay, the room's code and ticket work over the internet. None reads the FAILOVER_RELAY
            environment variable, and "" forbids any relay.
        options: Network options for `failover.open_member`, such as `port`, `addresses` and `settings`.
    """
    return _RoomThread(game, None, name, listed, relay, options).start()


def join_room(
    game: type[GameWithView[View]],
    code: str,
    *,
    name: str,
    relay: str | Sequence[str] | None = None,
    **options: Any,
) -> Room[View]:
    """Join a room, and block until this player is in it. The other arguments are those of `create_room`.

    If a player of this name was in the room on this computer and has not left, they get their seat back.

    Args:
        code: The room's `code` or `ticket`, or the `code` of an item from `list_rooms`.
        relay: The relay on which to look up a 12-character code, which must be the relay that the room uses. A
            ticket names its own relay.

    Raises:
        NotAdmitted: The room is full, its match has started, or it plays another game or version.
        Unreachable: No room responded. The message names the likely cause, such as a missing relay.
        BadAddress: `relay` is not a valid name.
        BadTicket: `code` is neither a code nor a ticket. All these errors are `FailoverError`s, and have a
            message that you can show to the player.
    """
    if not isinstance(code, str):
        raise UsageError(f"code must be a room's code or ticket, got {code!r}")
    return _RoomThread(game, code, name, False, relay, options).start()


def resume_room(
    game: type[GameWithView[View]], saved: SavedRoom, *, relay: str | Sequence[str] | None = None, **options: Any
) -> Room[View]:
    """Return to a room from `saved_rooms`, in the same seat.

    If too few of the other players are back, the room opens in the phase "connecting" and emits `Paused`.

    A saved room remembers its relay. `relay` is used only if the room has none, or if that one does not respond.

    Raises:
        StorageInUse: Another process has the room open.
    """
    if not isinstance(saved, SavedRoom):
        raise UsageError(f"saved must be an item from saved_rooms(), got {saved!r}")
    return _RoomThread(game, saved, saved.name, False, relay, options).start()


@asynccontextmanager
async def open_room(
    game: type[GameWithView[View]],
    code: str | SavedRoom | None = None,
    *,
    name: str = "Player",
    listed: bool = False,
    relay: str | Sequence[str] | None = None,
    **options: Any,
) -> AsyncIterator[Room[View]]:
    """Open a room in an `async with` block, under trio or asyncio, without blocking the event loop.

    This creates a room if `code` is None, joins one if it is a string, and resumes one if it is a `SavedRoom`. See
    `create_room` and `join_room` for the other arguments and the errors.
    """
    if is_in_trio():
        schema = schema_of(cast(type[Game[Any]], game))
        session = Session(schema, code, name, listed and code is None, {**options, "relay": relay})
        async with session.running():
            yield Room(schema, session.link, session.request_close)
        return
    thread: _RoomThread = _RoomThread(game, code, name, listed and code is None, relay, options)
    thread.begin()
    try:
        yield await thread.opened
    finally:
        thread.request_close(is_leaving=False)
        await thread.ended


def list_rooms(game: type[Game[Any]], seconds: float = 1.0) -> tuple[ListedGame, ...]:
    """Return this game's listed rooms on the local network that have space. Each has a `title` and a `code`.

    Rooms are never listed on a relay, so a listing has the 8-character code for the local network.

    The call blocks for `seconds`. In a menu or under asyncio, run it in a thread. Under trio, use
    `await failover.listed_games(application_id=game.id)`.
    """
    return trio.run(partial(failover.listed_games, within_s=seconds, application_id=schema_of(game).game.id))


class _RoomThread:
    """Runs a `Session` in a background thread."""

    def __init__(
        self,
        game: type[Any],
        target: str | SavedRoom | None,
        name: str,
        listed: bool,
        relay: str | Sequence[str] | None,
        options: dict[str, Any],
    ) -> None:
        self._schema = schema_of(game)
        self._new_session = partial(Session, self._schema, target, name, listed, {**options, "relay": relay})
        self._thread = threading.Thread(target=self._run, name="failover room", daemon=True)
        self._stop: Reply[Callable[[bool], None]] = Reply()
        """Receives the function that stops the thread, as soon as its trio loop is running."""
        self.opened: Reply[Room[Any]] = Reply()
        self.ended: Reply[None] = Reply()

    def begin(self) -> None:
        self._thread.start()

    def start(self) -> Room[Any]:
        """Start the thread, and block until the room is open."""
        self.begin()
        try:
            while not self.opened.done():
                wait((self.opened,), CTRL_C_POLL_S)
            return self.opened.result()
        except BaseException:
            self._close(is_leaving=False)
            raise

    def request_close(self, is_leaving: bool) -> None:
        self._stop.add_done_callback(lambda stop: stop.result()(is_leaving))

    def _close(self, is_leaving: bool) -> None:
        self.request_close(is_leaving)
        if threading.current_thread() is not self._thread:
            self._thread.join()

    def _run(self) -> None:
        try:
            trio.run(self._main)
            if not self.opened.done():
                raise Closed("the room was closed before it had opened")
        except BaseException as error:
            if self.opened.done():
                raise
            self.opened.set_exception(error)
        finally:
            self.ended.set_result(None)

    async def _main(self) -> None:
        session, run_soon = self._new_session(), trio_caller()
        with trio.CancelScope() as scope:

            def stop(is_leaving: bool) -> None:
                session.request_close(is_leaving)
                run_soon(scope.cancel)

            self._stop.set_result(stop)
            async with session.running():
                self.opened.set_result(Room(self._schema, session.link, self._close))
                await session.link.wait_until(lambda: False)
