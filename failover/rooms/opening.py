"""The functions that create, join, resume and list rooms."""

import sys
import typing
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from functools import partial
from types import UnionType
from typing import Any, Protocol

import trio

import failover
from failover import ListedGame, UsageError
from failover.logs import player_logger
from failover.rooms.codes import looks_like_code
from failover.rooms.game import Game, Player
from failover.rooms.player.notifier import CALLBACK_WORKER
from failover.rooms.room import Room
from failover.rooms.rules.schema import Schema, schema_of
from failover.rooms.saved import SavedRoom
from failover.rooms.session import log_filter
from failover.rooms.session.options import RoomOptions, check_option_names
from failover.rooms.session.session import Session, open_session
from failover.rooms.threads.catch_up import CatchUp
from failover.rooms.threads.output import guarded_output
from failover.rooms.tryout import open_tryout_session
from failover.rooms.tryout_folder import is_tryout
from failover.util.loop_thread import LoopThread
from failover.util.sources import module_digest
from failover.util.trio_tools import ki_protected
from failover.util.worker import Worker

log = player_logger()

CALLBACK_EXIT_TIMEOUT_S = 5.0
"""How long the program's exit waits for a callback, which may be waiting for a window that no longer exists."""


class GameTypes[View, Lobby = Any, Live = Any](Protocol):
    """Any `Game`. This protocol lets a type checker infer the types of `Room.view`, `lobby` and `live`."""

    @property
    def lobby_type(self) -> type[Lobby] | None:
        """See `Game.lobby_type`."""
        ...

    @property
    def live_type(self) -> type[Live] | UnionType | typing._SpecialForm:
        """See `Game.live_type`. A type checker infers `Any` for a union or a tuple."""
        ...

    def view(self, state: Any, player: Player, /) -> View:
        """See `Game.view`."""
        ...


def create_room[View, Lobby = Any, Live = Any](
    game: type[GameTypes[View, Lobby, Live]],
    *,
    name: str,
    listed: bool = False,
    plays: bool = True,
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    **options: Any,
) -> Room[View, Lobby, Live]:
    """Create a room and enter its lobby. Give `room.code` to the other players.

    Use the result in a `with` block, or call its `close` method. The room runs in a background thread.

    Args:
        game: Your `Game` subclass.
        name: The player's name, 1 to 64 bytes of UTF-8. Extra spaces and line breaks are removed.
        listed: Whether the room appears in `list_rooms`, in which case anyone on the local network can join.
        plays: Pass False to enter as a spectator, who gets no seat until `Room.take_seat`. This needs
            `Game.max_spectators`, or else `Game.guests`, in which case the computer is a shared screen. It has no
            effect on a player who returns to a saved room.
        relay: A relay server (`failover relay`) as "HOST", "HOST:PORT" or "KEY@HOST:PORT", or a list of them.
            With a relay, the room's code and ticket work over the internet. None reads the FAILOVER_RELAY
            environment variable, and "" forbids any relay.
        port_mapping: Pass True on every computer to ask its router to forward a port. The room's ticket then works
            from other homes without a relay. None leaves that to `Settings.port_mapping`, which is off by default.
            Under `start_screen` and `launch`, None gives the player a switch.
        options: Network options for `failover.open_member`, such as `bind`, `port`, `addresses` and
            `settings`. `fitness` is a function that rates this computer as the host, from 1 to 255.
            With `Game.guests`, `guest_port` replaces the first free TCP port from 8350 to 8369, and
            `guest_bind` is the IP address on which it is opened. `guest_url` replaces the address in `Room.url`,
            as in "192.168.1.5:8350" or "https://party.example.org". `guest_proxy` is the IP address or network of
            a reverse proxy whose `X-Forwarded-For` header is trusted, or a list of them.
    """
    options |= {"relay": relay, "port_mapping": port_mapping}
    return open_in_thread(
        room_options(schema_of(game), None, name=name, listed=listed, plays=plays, network=options)
    )


def join_room[View, Lobby = Any, Live = Any](
    game: type[GameTypes[View, Lobby, Live]],
    code: str,
    *,
    name: str,
    plays: bool = True,
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    **options: Any,
) -> Room[View, Lobby, Live]:
    """Join a room, and block until this player is in it. The other arguments are those of `create_room`.

    If a player of this name was in the room on this computer and has not left, they get their seat back, and
    the name as it was saved: case and spacing need not match. Every code and ticket that the room has had while it
    was open on this computer works for that, and so do its current ones. If the saved room has moves that the
    running game lacks, it opens and emits `Split`.

    Args:
        code: The room's `code` or `ticket`, or the `code` of an item from `list_rooms`.
        relay: The relay on which to look up a 12-character code, which must be the relay that the room uses. A
            ticket names its own relay.

    Raises:
        NotAdmitted: The room is full, its match has started, or it plays another game or version.
        Unreachable: No room responded. The message names the likely cause, such as a missing relay.
        StorageInUse: This player already has the room open on this computer.
        WrongVersion: This player's saved room is from a newer `Game.version`, or does not fit the rules.
        StorageCorrupt: This player's saved room is damaged, and no running game could replace it.
        StorageCopied: This player's saved room is a copy or an old backup.
        BadAddress: `relay` is not a valid name.
        BadTicket: `code` is neither a code nor a ticket. All these errors are `FailoverError`s, and have a
            message that you can show to the player.
    """
    if not isinstance(code, str):
        raise UsageError(f"code must be a room's code or ticket, got {code!r}")
    options |= {"relay": relay, "port_mapping": port_mapping}
    return open_in_thread(room_options(schema_of(game), code, name=name, plays=plays, network=options))


def resume_room[View, Lobby = Any, Live = Any](
    game: type[GameTypes[View, Lobby, Live]],
    saved: SavedRoom,
    *,
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    **options: Any,
) -> Room[View, Lobby, Live]:
    """Return to a room from `saved_rooms`, in the same seat.

    If too few of the other players are back, this blocks for about two seconds. The room then opens in the phase
    "connecting" and emits `Paused`. If the players quit or crashed one after another, it waits for the one who
    played last.

    A saved room remembers its relay. `relay` is used only if the room has none, or if that one does not respond.

    Raises:
        StorageInUse: The room is already open on this computer.
        WrongVersion: The saved room does not fit the rules. It is left unchanged.
        StorageCorrupt: The saved room is damaged, and no running game could replace it.
    """
    if not isinstance(saved, SavedRoom):
        raise UsageError(f"saved must be an item from saved_rooms(), got {saved!r}")
    plays = options.pop("plays", True)
    options |= {"relay": relay, "port_mapping": port_mapping}
    return open_in_thread(room_options(schema_of(game), saved, name=saved.name, plays=plays, network=options))


@asynccontextmanager
async def open_room[View, Lobby = Any, Live = Any](
    game: type[GameTypes[View, Lobby, Live]],
    code: str | SavedRoom | None = None,
    *,
    name: str = "Player",
    listed: bool = False,
    plays: bool = True,
    relay: str | Sequence[str] | None = None,
    port_mapping: bool | None = None,
    **options: Any,
) -> AsyncIterator[Room[View, Lobby, Live]]:
    """Open a room in an `async with` block, under trio or asyncio, without blocking the event loop.

    This creates a room if `code` is None, joins one if it is a string, and resumes one if it is a `SavedRoom`. See
    `create_room` and `join_room` for the other arguments and the errors.
    """
    options |= {"relay": relay, "port_mapping": port_mapping}
    wanted = room_options(schema_of(game), code, name=name, listed=listed, plays=plays, network=options)
    async with open_async(wanted) as room:
        yield room


def list_rooms(game: type[Game[Any]], seconds: float = 1.0) -> tuple[ListedGame, ...]:
    """Return this game's listed rooms on the local network that have space. Each has a `title` and a `code`.

    Rooms are never listed on a relay, so a listing has the 8-character code for the local network.

    The call blocks for `seconds`. In a menu or under asyncio, run it in a thread. Under trio, use
    `await failover.listed_games(application_id=game.id)`.
    """
    return trio.run(partial(failover.listed_games, within_s=seconds, application_id=schema_of(game).game.id))


def room_options(
    schema: Schema,
    target: str | SavedRoom | None,
    *,
    name: str,
    listed: bool = False,
    plays: bool,
    network: dict[str, Any],
) -> RoomOptions:
    """Check and collect the arguments of the functions that open a room."""
    if not isinstance(target, str | SavedRoom | None):
        raise UsageError(f"code must be a room's code or ticket, a saved room, or None, got {target!r}")
    check_option_names(network)
    if isinstance(target, SavedRoom):
        name = target.name
    if target is None and looks_like_code(str(name)):
        log.warning("starting a new game as a player named %s; to join a game, give your name and the code", name)
    if is_tryout():
        schema = schema.with_sampled_checks()
    return RoomOptions(
        schema=schema,
        target=target,
        name=name,
        listed=listed and target is None,
        plays=bool(plays),
        network=network,
        source_digest=_source_digest(type(schema.game)),
    )


def _source_digest(game: type[Game[Any]]) -> bytes:
    module = sys.modules.get(game.__module__)
    if module is None or module.__name__.startswith("failover."):  # a game with its own server has no rules
        return b""
    return module_digest(module)


@ki_protected
@asynccontextmanager
async def _open_session(options: RoomOptions) -> AsyncIterator[Session]:
    open_one = open_tryout_session if is_tryout() else open_session
    async with options.extension.opened(), open_one(options) as session:
        yield session


def _start_thread(options: RoomOptions) -> LoopThread[Room[Any]]:
    """Start running a `Session` in a background thread."""

    async def main(on_open: Callable[[Room[Any]], None]) -> None:
        log_filter.filter_below(trio.lowlevel.current_root_task())  # also covers callbacks from other threads

        def close(wants_to_leave: bool) -> None:
            callbacks.give_up_own_call()
            session.request_close(wants_to_leave)
            thread.cancel()
            thread.join()

        catch_up = CatchUp()
        trio.lowlevel.add_instrument(catch_up)
        with guarded_output(), Worker("callbacks", exit_timeout_s=CALLBACK_EXIT_TIMEOUT_S) as callbacks:
            CALLBACK_WORKER.set(callbacks)
            async with _open_session(options) as session:
                on_open(Room(options.schema, session.link, close, catch_up))
                await session.link.notifier.wait_until(lambda: False)  # until the room is closed

    thread: LoopThread[Room[Any]] = LoopThread("room", main)
    thread.start()
    return thread


@asynccontextmanager
async def open_async(options: RoomOptions) -> AsyncIterator[Room[Any]]:
    """Open a room in the caller's trio loop, or under asyncio, in a background thread."""
    if trio.lowlevel.in_trio_task():
        async with _open_session(options) as session:
            yield Room(options.schema, session.link, session.request_close)
        return
    thread = _start_thread(options)
    try:
        yield await thread.opened
    finally:
        thread.cancel()
        await thread.ended


def open_in_thread(options: RoomOptions) -> Room[Any]:
    """Open a room in a background thread, and block until it is open."""
    thread = _start_thread(options)
    try:
        return thread.wait_until_open()
    except BaseException:
        thread.cancel()
        thread.join()
        raise
