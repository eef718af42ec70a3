"""A simulated computer whose program opens a room through the library's real session.

Each laptop has a real folder of saved rooms. Its storage files are empty placeholders, each of which stands for a
`SimulatedDisk`. A laptop that has left the room, or whose join has failed, thus comes back as a new member.
"""

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import trio

from failover.errors import NotAdmitted, Superseded
from failover.member import Member, open_member
from failover.node.runtime.surroundings import Surroundings
from failover.rooms import saved
from failover.rooms.guests.server import GatewayServer
from failover.rooms.protocol.commands import Command
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema
from failover.rooms.saved import SavedRoom
from failover.rooms.session.options import RoomOptions
from failover.rooms.session.runtime import Runtime
from failover.rooms.session.session import Session, open_session
from failover.storage.contract import Storage
from failover.testing.checkers import Violation
from failover.testing.simulation.computer import EXPECTED_ERRORS, Computer, MemberProcess, Watcher, core_of
from failover.testing.simulation.rooms.ledger import AuditedMachine
from failover.testing.simulation.rooms.party import Party
from failover.testing.simulation.rooms.player import SimulatedPlayer, TracedRoom
from failover.testing.simulation.rooms.ports import CodeSockets, SimulatedGatewayServer
from failover.testing.simulation.simulated_disk import ProcessDied, SimulatedDisk
from failover.worlds.failures import describe

if TYPE_CHECKING:
    from failover.node.components import Components


class Laptop(Computer):
    """A player's computer. `member` and `disk` are those of the saved room that it has used last."""

    process: RoomProcess | None

    def __init__(
        self,
        party: Party,
        watcher: Watcher,
        *,
        number: int,
        folder: Path,
        has_file: bool,
        disk_s: tuple[float, float] | None,
    ) -> None:
        world = party.world
        super().__init__(world, watcher, number=number, program=world.program, directory=None, disk_s=disk_s)
        self.party = party
        self.folder = folder
        self._has_file = has_file
        self._opened_as: bytes | None = None
        self._disks: dict[Path, SimulatedDisk] = {}
        self._saved: tuple[Path, Components] | None = None
        """The storage file of the last member that opened, and that member, until the file is deleted."""

    @property
    def can_start(self) -> bool:
        """See `Computer.can_start`. A player who has left or was removed can join again."""
        return self.process is None

    @property
    def has_saved_room(self) -> bool:
        """Whether the player has been in the room, and has not left it as far as this laptop knows."""
        return self._saved is not None

    def on_opened(self, path: Path, node: Components) -> None:
        self._check_deletion(is_replaced=self._saved is not None and self._saved[0] != path)
        self._saved = path, node
        self.has_opened = True
        self.is_gone &= node.context.me == self._opened_as
        self._opened_as = node.context.me

    def ended(self, error: BaseException | None) -> None:
        self._check_deletion()
        if isinstance(error, NotAdmitted) and not self.has_saved_room:
            self.is_gone = True  # the room can fill up while a failed join is being repeated
        super().ended(error)

    def _check_deletion(self, *, is_replaced: bool = False) -> None:
        """If the session has deleted the saved room, check that no other player needs it."""
        if self._saved is None:
            return
        path, node = self._saved
        if path.exists() and not is_replaced:
            return
        self._saved = None
        if self.party.scenario.splits:
            self.party.ledger.give_up(node.engine.generation, cast(AuditedMachine, node.replica.machine).moves)
        elif not self.is_gone:
            membership = core_of(node).log.membership
            assert membership is not None
            if node.context.me in membership.voters and len(membership.members - membership.witnesses) > 1:
                self.world.defer_violation(Violation(f"{self} deleted a saved room that the others need"))
        self.is_gone = True

    def new_process(self) -> RoomProcess:
        return RoomProcess(self)

    def use_disk(self, path: Path) -> None:
        """Make `disk` the one that a storage file stands for."""
        if path not in self._disks:
            path.touch()
            directory = None
            if self._has_file:
                directory = self.folder / path.stem
                directory.mkdir()
            self._disks[path] = SimulatedDisk(directory)
        self.disk = self._disks[path]

    def saved_rooms(self) -> list[SavedRoom]:
        """Return the saved rooms, including hidden ones."""
        rooms = saved.all_rooms(type(self.party.scenario.schema.game), self.folder)
        return [SavedRoom(path, each.name, each.players, each.code, used_at) for used_at, path, each in rooms]

    def choose_target(self) -> str | SavedRoom | None:
        """Return one of the ways into the room that the player has now, or None to create it."""
        if self.is_founder and not self.has_opened:
            return None
        rng = self.world.rng
        targets: list[str | SavedRoom] = []
        for own in self.saved_rooms():
            targets += [own, own.code]
        if self.party.rooms:
            shown = rng.choice(self.party.rooms)
            targets.append(shown.ticket)
            if len(targets) == 1:  # a player with a saved room does not wait for a code that may be out of reach
                targets.append(shown.code)
        targets = [each for each in targets if each]
        if not targets:
            return self.ticket or ""
        return rng.choice(targets)


class RoomProcess(MemberProcess, Runtime):
    """The player's program. It is also the `Runtime` of its session."""

    computer: Laptop
    machine: AuditedMachine
    expected_errors = (*EXPECTED_ERRORS, Superseded)

    def __init__(self, laptop: Laptop) -> None:
        self._party = laptop.party
        self.rooms_folder = laptop.folder
        self.may_fork = laptop.party.scenario.splits
        self.room: TracedRoom | None = None
        self._session: Session | None = None
        super().__init__(laptop)

    async def main(self) -> None:
        """Open the room, and play until it is closed."""
        target = self.computer.choose_target()
        if target == "":
            self.world.trace(f"{self} has no way into the room")
            return
        with self._scope:
            async with open_session(self._options(target)) as self._session:
                self.world.happened[_how_opened(target)] += 1
                self.room = TracedRoom(self._party, self._session, self._quit)
                self._party.rooms.append(self.room)
                try:
                    await SimulatedPlayer(self._party, self.room).run()
                finally:
                    self._party.rooms.remove(self.room)

    def close(self) -> None:
        """Close the room as a player does, which gives up the seat if there is nothing to resume."""
        self.world.trace(f"{self} quits")
        self.call(self._scope.cancel)

    def _quit(self, wants_to_leave: bool) -> None:
        assert self._session is not None
        self._session.request_close(wants_to_leave)
        self._scope.cancel()

    def _options(self, target: str | SavedRoom | None) -> RoomOptions:
        laptop = self.computer
        open_lan_sockets = partial(CodeSockets, self._party.ports, self)
        return RoomOptions(
            schema=self._party.scenario.schema,
            target=target,
            name=laptop.name,
            listed=False,
            plays=not self._party.scenario.is_screen(laptop.number),
            network={
                "settings": laptop.program.settings,
                "transport": self.socket,
                "surroundings": replace(self.surroundings(), open_lan_sockets=open_lan_sockets),
            },
            runtime=self,
        )

    # --- `Runtime` ---

    has_files = False

    def storage_at(self, path: Path) -> Storage:
        return self.mount_storage(path)

    def mount_storage(self, path: Path) -> Storage:
        """Mount the simulated disk that a storage file stands for."""
        if not self.is_alive:
            raise ProcessDied
        self.computer.use_disk(path)
        if self.computer.disk is not self._disk:
            self._disk.unmount()
            self._mount(self.computer.disk)
        self.mounted.path = self.mounted.file = path
        return self.mounted

    @asynccontextmanager
    async def open_member(
        self, schema: Schema, path: Path, /, *, former_key: bytes, **options: Any
    ) -> AsyncIterator[Member[RoomView]]:
        """Open a member that the simulation observes. Simulated disks are never damaged, so it replaces none."""
        storage = self.mount_storage(path)
        if self.node is not None:  # to the checkers, a reopened member is a new process
            self.computer.watcher.ends(self)
            self.computer.lives += 1
            self.node = None
            self.world.happened["member reopened"] += 1
        self.world.network.move(self.socket, self.socket.public_address)  # an earlier member has closed it
        self.machine = AuditedMachine(schema, self._party.ledger, self.world)
        async with open_member(self.machine, storage=storage, **options) as member:
            self.member = member
            assert self.node is not None
            self.computer.on_opened(path, self.node)
            try:
                yield member
            finally:
                self.member = None

    def new_gateway(
        self, schema: Schema, surroundings: Surroundings, options: Mapping[str, Any]
    ) -> GatewayServer | None:
        """Return a gateway if the run has phones."""
        if not self._party.scenario.guests:
            return None
        return SimulatedGatewayServer(schema, surroundings, self._party.ports, self, self.on_bug)

    async def run_in_thread(self, function: Callable[[], object]) -> object:
        """Call the function directly, because threads do not work in virtual time."""
        await trio.lowlevel.checkpoint()
        return function()

    def log_problem(self, level: int, message: str, error: BaseException | None = None) -> None:
        """Trace the problem, which an injected fault has caused."""
        if self.is_alive:
            self.world.trace(f"{self} logs: {message}")

    def print_line(self, text: str) -> None:
        """Print nothing, because the trace already shows the member's events."""

    def on_command(self, command: Command, before: RoomState, after: RoomState) -> None:
        """Pass the command to the ledger."""
        self._party.ledger.record_command(command, before, after)

    def on_bug(self, name: str, error: BaseException) -> None:
        """Fail the run."""
        self.world.trace(f"{name} raises {describe(error)}")
        violation = Violation(f"{name} raised {describe(error)}")
        violation.__cause__ = error
        self.world.defer_violation(violation)


def _how_opened(target: str | SavedRoom | None) -> str:
    if target is None:
        return "room created"
    if isinstance(target, SavedRoom):
        return "room resumed"
    return "room joined"
