"""In the server's process: `attach`, and the connection to the player's process."""

from __future__ import annotations

import math
import os
import socket
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, NoReturn

import psutil

from failover import UsageError, WrongVersion
from failover.hosting.addresses import LOOPBACK
from failover.hosting.carrier.loopback import bind_pair, bind_random_pair
from failover.hosting.save_queue import Save, SaveQueue
from failover.hosting.script import messages
from failover.hosting.script.crashes import CrashWatch
from failover.hosting.world import Keeper, Migrate, check_world_arguments
from failover.logs import player_logger
from failover.rooms import Reply
from failover.util.process_timing import hide_from_debuggers
from failover.util.worker import Worker
from failover.worlds import NO_WORLD, show_clock
from failover.worlds.failures import describe

log = player_logger()

DEBUGGING_PORT = 5555
LISTEN_POLL_S = 0.003
ASSUMED_LISTENING_S = 0.2
"""If the system does not list this process's sockets, the script counts as listening after this long."""

_attach_once = threading.Lock()


@dataclass(frozen=True)
class Player:
    """A player, as a server script sees them."""

    id: str
    """The player's `Hosting.player_id`, which survives migrations and restarts. Use it as a key in the world."""
    name: str
    """The name that the player chose. Two players can have the same name."""


def attach(*, state_types: Sequence[object] = (), migrate: Migrate | None = None) -> ServerHost:
    """In the script that `share_hosting(..., server=...)` names, block until this computer becomes the host.

    Every player's computer runs the code before this call in advance, so put imports there, but do not listen
    yet. The library ends the process when another server takes over.

    If you start the script yourself, this returns at once, and the world is kept only in memory.

    Args:
        state_types: The modules and classes of which the world consists; see `Game.state_types`.
        migrate: Receives a world that an earlier `version` has saved, and that version. It returns the new world.
    """
    check_world_arguments(state_types, migrate)
    if not _attach_once.acquire(blocking=False):
        raise UsageError("attach() was called twice; call it once, in the server's script, and share its result")
    setting = os.environ.pop(messages.VARIABLE, "")
    if not setting:
        return _DebuggingHost(Keeper("attach", state_types, 1, migrate, time.monotonic))
    port, secret, version = setting.split()
    keeper = Keeper("attach", state_types, int(version), migrate, time.monotonic)
    return _ChildHost(keeper, int(port), bytes.fromhex(secret))


class ServerHost(ABC):
    """A server script's access to the game. `attach` returns one. Any thread may call its methods."""

    def __init__(self, keeper: Keeper, saves: SaveQueue) -> None:
        self._keeper = keeper
        self._saves = saves
        self._port = 0
        self._players: tuple[Player, ...] = ()
        self._is_from_peer = False
        """See `SavedWorld.is_from_peer`."""
        self._fitted: bytes | None = None

    @property
    def address(self) -> tuple[str, int]:
        """The loopback address on which to listen, with TCP, UDP or both. It differs for each server."""
        return LOOPBACK, self._port

    @property
    def players(self) -> tuple[Player, ...]:
        """The players who are in the game now, even if their clients have yet to reconnect to this server.

        A player drops out on quitting, crashing or being kicked, and after 15 seconds of silence at the latest.
        """
        return self._players

    @abstractmethod
    def player_at(self, address: tuple[Any, ...]) -> Player:
        """Return the player behind a peer's address, as `accept`, `recvfrom` or `getpeername` returns it.

        Raises:
            PermissionError: The library did not make this connection, or closed it long ago. Any local program can
                connect, so a loop that serves all players must catch this.
        """

    def load(self) -> Any:
        """Return a new copy of the saved world, or None in a new game.

        The world includes every confirmed save of earlier servers, and this server's own saves. The call also
        assigns the variables that `stored` names.

        Raises:
            WrongVersion: This program cannot read the save, which is left unchanged.
        """
        with self._keeper.lock:
            try:
                return self._keeper.load(self._saves, self._fit)
            except WrongVersion as error:
                self._give_up("cannot load the world", error)
                raise

    def save(self, world: object) -> Reply[None]:
        """Capture the world, and replicate its changes in the background. This suits every frame.

        The reply completes once this save or a newer one is committed, so that every later server loads it. It
        never fails: if that becomes impossible, the process is ended. A save is sent at once if the script waits
        for its reply or checks it. Otherwise, ten are sent each second.

        Args:
            world: Plain data, bytes, or objects of the `state_types`. No other thread should change it meanwhile.

        Raises:
            UsageError: The world is None, cannot be stored or exceeds 10 MB, or the script has not called `load`.
                This also ends the server, and the players see why.
        """
        with self._keeper.lock:  # no other thread may save between a failure and its report
            try:
                reply = self._keeper.save(world, self._saves)
            except Exception as error:  # many servers ignore it, and would play on without saving
                self._give_up("cannot save the world", error)
                raise
            self._on_saved()
            return reply

    @abstractmethod
    def _on_saved(self) -> None: ...

    @abstractmethod
    def _give_up(self, problem: str, error: BaseException) -> None: ...

    def _fit(self, sealed: bytes) -> bytes | None:
        """Convert the earlier server's world only once, because `migrate` need not be deterministic."""

        def warn(path: str) -> None:
            log.warning("dropped %s from the world, because the game no longer has that field", path)

        self._fitted = self._fitted or self._keeper.fit(sealed, is_from_peer=self._is_from_peer, on_drop=warn)
        return self._fitted


class _DebuggingHost(ServerHost):
    """Lets the author run the script directly. Each address is a new player."""

    def __init__(self, keeper: Keeper) -> None:
        super().__init__(keeper, SaveQueue(None, lambda: None))
        self._by_address: dict[tuple[Any, ...], Player] = {}
        try:
            pair = bind_pair(DEBUGGING_PORT)
        except OSError:
            pair = bind_random_pair(os.urandom)
        with closing(pair):
            self._port = pair.port
        self._started_at = time.monotonic()
        show_clock(keeper.codec.clocked, self._room_time)
        log.warning("running without a game, for debugging; connect to %s:%d", *self.address)

    def player_at(self, address: tuple[Any, ...]) -> Player:
        with self._keeper.lock:
            if address[:2] not in self._by_address:
                number = len(self._by_address) + 1
                self._by_address[address[:2]] = Player(f"player-{number}", f"Player {number}")
                self._players = tuple(self._by_address.values())
            return self._by_address[address[:2]]

    def _on_saved(self) -> None:
        if save := self._saves.take(time.monotonic()):
            self._saves.confirm(save.number)

    def _give_up(self, problem: str, error: BaseException) -> None:
        log.error("%s, which would end the server in a game: %s", problem, error)

    def _room_time(self) -> float:
        return time.monotonic() - self._started_at


class _ChildHost(ServerHost):
    """Its constructor returns once the player's process has started this server."""

    def __init__(self, keeper: Keeper, port: int, secret: bytes) -> None:
        self._save_due = threading.Condition()
        callbacks = Worker("callbacks", exit_timeout_s=0).__enter__()
        super().__init__(keeper, SaveQueue(None, self._on_save_due, callbacks=callbacks))
        self._flush_lock = threading.Lock()
        """Keeps the saves in order, without making `save` wait for a large one to be sent."""
        self._socket = socket.create_connection((LOOPBACK, port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket.settimeout(None)  # the script may have set a default
        self._socket.sendall(secret)
        self._send_lock = threading.Lock()
        self._by_port: dict[int, Player] = {}
        self._clock = messages.Clock(0.0, is_running=False), time.monotonic()
        """The latest message, and when it arrived."""
        self._latest_reading = 0.0
        self._started = threading.Event()
        self._crashes = CrashWatch(lambda error: self._report(f"crashed with {describe(error)}"))
        show_clock(keeper.codec.clocked, self._room_time)
        self._send(messages.Attached(keeper.codec.constants_digest, bool(keeper.codec.clocked)))
        self._start_thread("control", self._receive)
        self._start_thread("saves", self._send_saves)
        self._started.wait()
        with closing(bind_random_pair(os.urandom)) as pair:
            self._port = pair.port
        self._start_thread("listening", self._report_listening)

    def player_at(self, address: tuple[Any, ...]) -> Player:
        if not isinstance(address, tuple | list) or len(address) < 2:
            raise UsageError(f"address must be a peer's IP address and port, as a tuple, got {address!r:.80}")
        player = self._by_port.get(address[1]) if address[0] in (LOOPBACK, f"::ffff:{LOOPBACK}") else None
        if player is None:
            raise PermissionError(
                f"{address[0]}:{address[1]} is not a player, because it did not connect through hosting.address; "
                "catch this error, and close that connection"
            )
        self._crashes.record_player_lookup()
        return player

    def _on_saved(self) -> None:
        self._crashes.record_save()

    def _give_up(self, problem: str, error: BaseException) -> None:
        log.error("%s: %s", problem, error, stack_info=True, stacklevel=2)
        self._report(f"{problem}: {error}")

    def _report(self, problem: str) -> None:
        self._flush()
        with suppress(Exception):  # the process is about to be killed
            sys.stderr.flush()
        self._send(messages.Failed(problem.encode(errors="replace").decode()))

    def _room_time(self) -> float:
        clock, arrived_at = self._clock
        elapsed_s = time.monotonic() - arrived_at if clock.is_running else 0.0
        reading = self._latest_reading = max(self._latest_reading, clock.time + elapsed_s)
        return reading

    def _start_thread(self, name: str, function: Callable[[], None]) -> None:
        def run() -> None:
            try:
                function()
            except Exception as error:
                log.exception("the library's %s thread failed", name)
                self._send(messages.Failed(f"crashed with {describe(error)}"))

        thread = threading.Thread(target=run, name=f"failover {name}", daemon=True)
        hide_from_debuggers(thread)
        thread.start()

    def _send(self, message: messages.FromChild) -> None:
        data = messages.encode(message)
        with self._send_lock, suppress(OSError):  # `_receive` ends the process
            self._socket.sendall(data)

    def _on_save_due(self) -> None:
        with self._save_due:
            self._save_due.notify()

    def _send_saves(self) -> NoReturn:
        while True:
            with self._save_due:
                while (delay_s := self._saves.due_at - time.monotonic()) > 0:
                    self._save_due.wait(None if delay_s == math.inf else delay_s)
            self._flush()

    def _flush(self) -> None:
        with self._flush_lock:
            if save := self._saves.take(time.monotonic()):
                self._send(Save(save.number, self._keeper.seal(save.world)))

    def _receive(self) -> None:
        buffer = bytearray()
        with suppress(OSError):
            for data in iter(partial(self._socket.recv, messages.RECEIVE_SIZE), b""):
                buffer += data
                for message in messages.take_messages(buffer):
                    self._on_message(message)
                    if messages.is_answered(message):
                        self._send(messages.Done())
        os._exit(1)  # the player's process has ended

    def _on_message(self, message: messages.Message) -> None:
        match message:
            case messages.Clock():
                self._clock = message, time.monotonic()
            case messages.Saved():
                self._saves.confirm(message.number)
            case messages.Players():
                self._players = tuple(Player(*each) for each in message.names.items())
            case messages.Introduce():
                self._crashes.record_connection()
                self._by_port[message.port] = Player(message.player_id, message.name)
            case messages.Forget():
                self._by_port.pop(message.port, None)
            case messages.Flush():
                self._flush()
            case messages.Check():
                try:
                    self._keeper.fit(message.world, is_from_peer=message.is_from_peer, on_drop=lambda path: None)
                except WrongVersion as error:
                    self._send(messages.Misfit(str(error)))
            case messages.Start():
                self._saves.world = None if message.world == NO_WORLD else message.world
                self._is_from_peer = message.is_from_peer
                self._started.set()

    def _report_listening(self) -> None:
        """Connecting to find out would look like a player, and a client's first datagram must not be lost."""
        began = time.monotonic()
        try:
            while self._port not in _own_ports():
                time.sleep(LISTEN_POLL_S + (time.monotonic() - began) / 20)
        except (OSError, psutil.Error):
            time.sleep(ASSUMED_LISTENING_S)
        self._send(messages.Listening(self._port))


def _own_ports() -> set[int]:
    if sys.platform != "win32":
        return {each.laddr.port for each in psutil.Process().net_connections() if each.laddr}
    # Wine reports process 0 for a socket that has transferred no data, and a TCP listener never transfers any.
    listeners = [each for each in psutil.net_connections() if not each.raddr and each.pid in (0, os.getpid())]
    return {each.laddr.port for each in listeners if each.laddr}
