"""The functions that create, join, resume and list games with their own server."""

import functools
import inspect
import math
import os
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import wait
from contextlib import ExitStack, asynccontextmanager
from typing import Any

from failover import ListedGame, Surroundings, UsageError
from failover.hosting.arguments import encode_options
from failover.hosting.carrier.origins import checked_origins
from failover.hosting.children.command import find_command
from failover.hosting.coordinator import Coordinator
from failover.hosting.handle import Hosting
from failover.hosting.player.handle import ScriptHosting
from failover.hosting.player.setup import Launch, Setup
from failover.hosting.player.supervisor import Supervisor
from failover.hosting.role import HostRole
from failover.hosting.world import Caller, Keeper, Migrate, check_world_arguments
from failover.rooms import Room, SavedRoom, is_tryout, list_rooms, saved_rooms
from failover.rooms.own_server import game_class, open_async, open_in_thread, rooms_folder, session_options
from failover.util.loop_thread import CTRL_C_POLL_S
from failover.worlds import OpaqueCodec, WorldCodec
from failover.worlds.declarations import RoomClock

LOWEST_FITNESS = 1

_listing_class = functools.cache(game_class)  # `saved_rooms` remembers each class, and a menu may call it often


def share_hosting(
    game_id: str,
    *,
    name: str = "Player",
    code: str | SavedRoom | None = None,
    listed: bool = False,
    server: str | os.PathLike[str] | Sequence[str | os.PathLike[str]] | None = None,
    server_options: dict[str, Any] | None = None,
    origins: Sequence[str] = (),
    state_types: Sequence[object] = (),
    version: int = 1,
    migrate: Callable[[Any, int], Any] | None = None,
    max_players: int = 28,
    continue_after_s: float | None = None,
    fitness: Callable[[], int | None] | None = None,
    poll_timeout_s: float = 5.0,
    **options: Any,
) -> Hosting:
    """Create, join or resume a game whose server can run on any player's computer. Blocks until it is open.

    Use the result in a `with` block, or call its `close` method. The errors are those of `join_room`.

    Args:
        game_id: A name that is unique to your game, such as "org.example.arena".
        name: The player's name. With the same name and code, a player returns with the same `player_id`.
        code: Another player's `code` or `ticket`, an item of `saved_games`, or None to create a game.
            An empty string raises `BadTicket`, so pass `typed or None` if that should create one.
        listed: Whether a new game appears in `list_games`, in which case anyone on the local network can join.
        server: A script beside the main one, such as "server.py", or the name of a module. The library runs it on
            the host, and carries the traffic between `Hosting.address` and it. The script calls `attach`, which
            then takes `state_types` and `migrate`. The call returns once a client can connect, or `prompt`
            explains why not. Raise `version` when you add this to a released game. A list, such as
            ["server.py", "--verbose"], adds arguments, which apply only on this computer.
        server_options: With `server`, the creator's choices, as in {"size": 10}. They must be plain data of up to
            10 kB. A new game saves them, and every server reads them as `ServerHost.options`.
        origins: With `server`, the web pages that may connect to `Hosting.address`, as in
            ["https://example.org"]. Pages from this computer's loopback addresses always may.
        state_types: The modules and classes of which the world consists; see `Game.state_types`. With `server`,
            only `room_clock` applies here, for a client that reads the clock.
        version: Increase this when the world or your protocol changes. Only equal versions can play together.
        migrate: Receives a world that an earlier version has saved, and that version. It returns the new world.
        max_players: How many players the game holds, including those who have closed it. The limit is 28.
        continue_after_s: How long one of two computers waits for the other; see `Game.continue_after_s`.
        fitness: Returns how suitable this computer is as the host, from 1 to 255, or None to let the library
            measure that. The library's thread calls it every few seconds, so it must not block. Use the whole
            scale, because a change of less than 16 points is ignored.
        poll_timeout_s: After this long without a poll, the host role moves to a program that does poll. The time
            doubles whenever that has happened, so that a server that is slow to start still gets to run.
            With `server`, it limits a freeze of the script's process instead. `failover try` sets no limit.
        options: Network options as for `create_room`, such as `port_mapping`, `relay`, `bind`, `port` and
            `settings`. They apply to the library's own UDP socket.
    """
    opening = _Opening(
        "share_hosting",
        game_id,
        name=name,
        code=code,
        listed=listed,
        server=server,
        server_options=server_options,
        origins=origins,
        state_types=state_types,
        version=version,
        migrate=migrate,
        max_players=max_players,
        continue_after_s=continue_after_s,
        fitness=fitness,
        poll_timeout_s=poll_timeout_s,
        options=options,
    )
    hosting = opening.new_handle(open_in_thread(opening.options))
    if opening.supervisor is not None:
        with ExitStack() as on_interrupt:
            on_interrupt.enter_context(hosting)
            while not opening.supervisor.settled.done():  # on Windows, Ctrl+C cannot interrupt a longer wait
                wait([opening.supervisor.settled], CTRL_C_POLL_S)
            on_interrupt.pop_all()
    return hosting


@asynccontextmanager
async def open_hosting(game_id: str, **options: Any) -> AsyncIterator[Hosting]:
    """Like `share_hosting`, with the same arguments, for an `async with` block under asyncio or trio."""
    call = inspect.signature(share_hosting).bind(game_id, **options)
    call.apply_defaults()
    opening = _Opening("open_hosting", **call.arguments)
    async with open_async(opening.options) as room:
        hosting = opening.new_handle(room)  # `room_clock` holds only a weak reference to it
        if opening.supervisor is not None:
            await opening.supervisor.settled
        yield hosting


def saved_games(
    game_id: str, *, version: int = 1, given_up: bool = False, everything: bool = False
) -> list[SavedRoom]:
    """Return the games that this computer can resume, newest first. Pass one as `code`; see `saved_rooms`."""
    return saved_rooms(_listing_class(game_id, version=version), given_up=given_up, everything=everything)


def list_games(game_id: str, seconds: float = 1.0) -> tuple[ListedGame, ...]:
    """Return the listed games on the local network that have space, after `seconds`; see `list_rooms`."""
    return list_rooms(_listing_class(game_id, version=1), seconds)


class _Opening:
    """Checks the arguments of `share_hosting`, and assembles the parts that they call for."""

    def __init__(
        self,
        caller: Caller,
        game_id: str,
        *,
        name: str,
        code: str | SavedRoom | None,
        listed: bool,
        server: object,
        server_options: object,
        origins: object,
        state_types: Sequence[object],
        version: int,
        migrate: Migrate | None,
        fitness: Callable[[], int | None] | None,
        poll_timeout_s: float,
        options: dict[str, Any],
        **attributes: Any,
    ) -> None:
        check_world_arguments(state_types, migrate)
        if fitness is not None and not callable(fitness):
            raise UsageError(f"fitness must be a function, got {fitness!r}")
        if not isinstance(poll_timeout_s, int | float) or not poll_timeout_s >= 1:
            raise UsageError(f"poll_timeout_s must be a number of seconds, 1 or more, got {poll_timeout_s!r}")
        has_world = migrate is not None or not all(isinstance(each, RoomClock) for each in state_types)
        if server is not None and has_world:
            raise UsageError("with server=..., pass state_types and migrate to attach() in the server's script")
        if is_tryout():
            poll_timeout_s = math.inf  # for breakpoints
        game = game_class(game_id, version=version, migrate=migrate, **attributes)
        launch: Launch | None = options.pop("_launch", None)
        surroundings = options.get("surroundings") or Surroundings()
        self._fitness = fitness
        self._keeper = Keeper(caller, state_types, version, migrate, surroundings.clock)
        self._role = HostRole(poll_timeout_s if server is None else math.inf, surroundings.clock)
        self.supervisor: Supervisor | None = None
        codec: WorldCodec = self._keeper.codec
        if server is not None:
            codec = OpaqueCodec(codec.model)
            player = code.name if isinstance(code, SavedRoom) else str(name)
            setup = Setup(
                command=find_command(server),
                origins=checked_origins(origins),
                options=encode_options(server_options),
                freeze_timeout_s=poll_timeout_s,
                port_key=f"{rooms_folder()} {game_id} {player.strip().casefold()}",
                launch=launch,
            )
            self.supervisor = Supervisor(self._role, setup, codec, surroundings.entropy)
        elif server_options is not None:
            raise UsageError("server_options applies only together with server; put your choices into the world")
        elif origins:
            raise UsageError("origins applies only together with server; your own sockets must check the Origin")
        own_server = self.supervisor or Coordinator(self._role)
        network = options | {"fitness": self._rate_fitness}
        self.options = session_options(
            game,
            own_server,
            codec,
            self._keeper.explain_misfit,
            code=code,
            name=name,
            listed=listed,
            network=network,
        )

    def new_handle(self, room: Room[Any]) -> Hosting:
        if self.supervisor is None:
            return Hosting(room, self._role, self._keeper)
        return ScriptHosting(room, self._role, self._keeper, self.supervisor)

    def _rate_fitness(self) -> int | None:
        if self._role.availability.is_last_choice:
            return LOWEST_FITNESS  # a learner that can serve then gets this member's vote
        return self._fitness() if self._fitness else None
