"""The laptops and phones of an evening. They act only when the script says so, and record what they are shown."""

import re
import shutil
from contextlib import asynccontextmanager
from dataclasses import replace

from failover import FailoverError
from failover.node.bootstrap.archives import archives_in
from failover.rooms import PlayerChanged, RoomClosed, StateChanged
from failover.rooms.session.session import open_session
from failover.storage.memory import MemoryStorage
from failover.storage.sqlite import SqliteStorage
from failover.testing.simulation.rooms.laptop import Laptop, RoomProcess
from failover.testing.simulation.rooms.phone import Phone
from failover.testing.simulation.rooms.player import TracedRoom
from failover.testing.simulation.simulated_disk import MountedStorage, ProcessDied, SimulatedDisk

NAMES = ("Ada", "Ben", "Cyn", "Dev", "Eve")


class FolderDisk(SimulatedDisk):
    """Keeps each saved room in its real storage file, because sessions also inspect and archive those files."""

    def __init__(self):
        super().__init__(None)
        self.file = None

    def mount(self):
        real = MemoryStorage()
        if self.file is not None:
            real = SqliteStorage(self.file)
            real._connection().execute("PRAGMA synchronous = OFF")
        self._mounted = MountedStorage(self, real)
        self._mounted.path = self._mounted.file = self.file
        return self._mounted

    def unmount(self):
        super().unmount()
        self.file = None

    def crash(self):
        if self._mounted is not None:
            self._mounted.is_dead = True
        self.unmount()


class GameProgram(RoomProcess):
    """Opens the room that its player has asked for, and exits when that fails or the room is closed."""

    expected_errors = (FailoverError,)

    async def main(self):
        friend = self.computer
        options = replace(self._options(friend.target), plays=friend.plays)
        with self._scope:
            try:
                async with open_session(options) as self._session:
                    await self._show_room()
            except FailoverError as error:
                if self.is_alive:
                    friend.show(error)
                    friend.refusal = error

    async def _show_room(self):
        self.room = TracedRoom(self._party, self._session, self._quit)
        self._party.rooms.append(self.room)
        try:
            async for event in self.room.events():
                if self.is_alive:
                    self.computer.on_event(event)
        finally:
            self._party.rooms.remove(self.room)
            self.room = None

    def storage_at(self, path):
        return path

    def mount_storage(self, path):
        if not self.is_alive:
            raise ProcessDied
        self._disk.unmount()
        self._disk.file = path
        self._mount(self._disk)
        return self.mounted

    @asynccontextmanager
    async def open_member(self, schema, path, /, **options):
        try:
            async with super().open_member(schema, path, **options) as member:
                yield member
        finally:
            self._disk.unmount()

    def crash(self):
        """Hide the saved rooms from the cleanup code, which a real crash would not run."""
        folder = self.computer.folder
        hidden = folder.with_suffix(".hidden")
        super().crash()
        if hidden.exists():
            shutil.rmtree(folder, ignore_errors=True)
            hidden.rename(folder)

    def stop(self):
        folder = self.computer.folder
        folder.rename(folder.with_suffix(".hidden"))
        super().stop()


class Friend(Laptop):
    """A person and their laptop."""

    def __init__(self, party, watcher, number):
        folder = party.world.new_directory(number)
        super().__init__(party, watcher, number=number, folder=folder, has_file=False, disk_s=(0.0002, 0.005))
        self.name = NAMES[number]
        self.disk = FolderDisk()
        self.plays = True
        self.target = None
        self.file = None
        """The storage file that was opened last."""
        self.events = []
        """The events of the latest program."""
        self.refusal = None
        """The error or the `RoomClosed` event that ended the latest program."""

    @property
    def room(self):
        return self.process.room if self.process is not None else None

    @property
    def is_online(self):
        return self.number not in self.world.network.offline

    @property
    def is_playing(self):
        """Whether the screen shows a game that runs."""
        return self.room is not None and not self.room.is_paused and self.room.phase != "connecting"

    @property
    def is_healthy(self):
        return self.is_online and not self.disk.is_full

    def sees(self, other):
        """Return whether this room shows the other friend as connected."""
        if self.room is None or other.room is None:
            return False
        return any(each.id == other.room.player.id and each.is_connected for each in self.people())

    def people(self):
        """Return the players and spectators in this room. `Room.spectators` would give only their names."""
        return self.room._frame.room.people if self.room is not None else ()

    def is_with(self, other):
        """Return whether both friends play in one game."""
        if not (self.is_playing and other.is_playing):
            return False
        return self.sees(other) and other.sees(self) and self.room.host_name == other.room.host_name

    def archives(self):
        return {each.path for each in archives_in(self.file.parent) if each.has_play}

    def open(self, target, how):
        self.world.trace(f"{self} {how}")
        self.target = target
        self.events = []
        self.refusal = None
        self.lives += 1
        assert self.process is None
        self.process = GameProgram(self)

    def call(self, method, *arguments):
        """Call a method of the room inside the program, and return the result."""
        results = []
        self.process.call(lambda: results.append(method(*arguments)))
        return results[0]

    def on_event(self, event):
        if isinstance(event, StateChanged):
            return
        self.events.append(event)
        if isinstance(event, RoomClosed):
            self.refusal = event
        if not isinstance(event, PlayerChanged):
            self.show(event)
        self.watcher.on_event(self, event)

    def show(self, news):
        text = re.sub(rf"{re.escape(str(self.folder))}\S*", "FILE", str(news))  # file names are random
        self.world.trace(f"    {self} gets {type(news).__name__}: {text}")
        self.world.happened[type(news).__name__] += 1

    def on_opened(self, path, node):
        self.file = path

    def describe(self):
        faults = "" if self.is_online else " (offline)"
        if self.disk.is_full:
            faults += " (disk full)"
        if self.process is None:
            return f"{self}{faults}: not running. {self.refusal or ''}"
        if self.room is None:
            return f"{self}{faults}: opening or closing the room"
        connected = ", ".join(each.name for each in self.people() if each.is_connected)
        split = " (split)" if self.room.is_split else ""
        return f"{self}{faults}{split}: {self.room.pause or f'in a game of {connected}'}"


class Guest(Phone):
    """A phone that taps only on request, so that some copies of the game stay without moves."""

    def __init__(self, party, number):
        super().__init__(party, number)
        self.looks_fine = False
        """Whether the latest poll succeeded, and reported no interruption."""

    def start(self):
        self._join()

    def tap(self):
        if self.update is not None and self.call is None:
            self._act(self.update)

    def _on_polled(self, response):
        self.looks_fine = response["status"] == 200 and not response["interruption"]
        super()._on_polled(response)
