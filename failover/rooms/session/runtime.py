"""The parts of a session that `simulate` replaces, in addition to the member's `Surroundings`."""

from collections.abc import Callable, Mapping
from contextlib import AbstractAsyncContextManager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import trio

import failover
from failover import Member, Storage, Surroundings
from failover.logs import player_logger
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.commands import Command
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.calls import log_bug
from failover.rooms.rules.schema import Schema
from failover.rooms.threads import output

if TYPE_CHECKING:
    from failover.rooms.guests.server import GatewayServer

log = player_logger()


class Runtime:
    """Gives a session real files, threads and TCP ports."""

    rooms_folder: Path | None = None
    """Where rooms are saved, or None for the user's folder."""
    may_fork = True
    """Whether `Game.continue_after_s` takes effect."""
    has_files = True
    """Whether `storage_at` returns its argument."""

    def storage_at(self, path: Path) -> Storage | Path:
        """Return the storage that a saved room's path stands for."""
        return path

    def open_member(
        self, schema: Schema, path: Path, /, *, former_key: bytes, **options: Any
    ) -> AbstractAsyncContextManager[Member[RoomView]]:
        """Open a member with a new state machine."""
        return failover.open_member(RoomMachine(schema, former_key=former_key), storage=path, **options)

    def new_gateway(
        self, schema: Schema, surroundings: Surroundings, options: Mapping[str, Any]
    ) -> GatewayServer | None:
        """Return the server for a game that has guests, or None to serve none."""
        from failover.rooms.guests import server  # noqa: PLC0415  # other games must not import HTTP code
        from failover.rooms.guests.options import GatewayOptions  # noqa: PLC0415

        return server.GatewayServer(schema, surroundings, GatewayOptions.parse(options), self.print_line)

    async def run_in_thread(self, function: Callable[[], object]) -> object:
        return await trio.to_thread.run_sync(function, abandon_on_cancel=True)

    def log_problem(self, level: int, message: str, error: BaseException | None = None) -> None:
        """Log what a fault of the disk or the network means for the player."""
        log.log(level, "%s", message, exc_info=error, stacklevel=2)

    def print_line(self, text: str) -> None:
        """Show a line to the player. The log would not do, because a program may have directed it to a file."""
        output.print_line(text)

    def on_command(self, command: Command, before: RoomState, after: RoomState) -> None:
        """Observe a command that this host has run on its working state. Only a simulation needs to."""

    def on_bug(self, name: str, error: BaseException) -> None:
        """Report an unexpected exception in a method of the game."""
        log_bug(name, error)
