"""`attach`, and the connection to the player's process."""

import atexit
import math
import os
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NoReturn

from failover import UsageError, WrongVersion
from failover.hosting.arguments import DEFAULT_ENDING, checked_ending, decode_options
from failover.hosting.loopback import LOOPBACK, bind_pair, bind_random_pair
from failover.hosting.save_queue import FRAME_WAIT_S, Save, SaveQueue
from failover.hosting.server import listeners, messages, reports
from failover.hosting.server.crashes import CrashWatch
from failover.hosting.server.descendants import (
    Descendant,
    find_parent_setting,
    is_importing_main,
    is_shutting_down,
    refuse,
)
from failover.hosting.world import Keeper, Migrate, check_world_arguments
from failover.logs import player_logger
from failover.rooms import Reply
from failover.util.process_timing import hide_from_debuggers
from failover.util.worker import Worker
from failover.worlds import NO_WORLD, Loss, show_clock

log = player_logger()

DEBUGGING_PORT = 5555
LOOP_POLL_S = 1.0
EXIT_WAIT_S = 2.0
"""How long an exit waits for the last save. The player's process may not read it once the connection is reset."""

_attach_lock = threading.Lock()
_attached_from: dict[int, str] = {}
"""The place of the call of `attach`, by process ID. A forked child inherits this."""


@dataclass(frozen=True)
class Player:
    """A player, as a server script sees them."""

    id: str
    """The player's `Hosting.player_id`, which survives migrations and restarts. Use it as a key in the world."""
    name: str
    """The name that the player chose. Two players can have the same name."""
    seat: int = field(default=-1, compare=False)  # a world from 0.7.0 can hold players without a seat
    """Counts from 0, and stays below `max_players`. The player keeps it while absent, and for every match.

    Once a match has started, only a kick or `Hosting.leave` frees a seat. A newcomer gets the lowest free one.
    """


def attach(*, state_types: Sequence[object] = (), migrate: Migrate | None = None) -> ServerHost:
    """In the script that `share_hosting(..., server=...)` names, block until this computer must serve a match.

    Every player's computer runs the code before this call in advance, so put imports there, but do not listen
    yet. The library ends the process when another server takes over.

    If you start the script yourself, this returns at once, and the world is kept only in memory.

    Args:
        state_types: The modules and classes of which the world consists; see `Game.state_types`.
        migrate: Receives a world that an earlier `version` has saved, and that version. It returns the new world.
    """
    check_world_arguments(state_types, migrate)
    place = reports.calling_line()
    with _attach_lock:
        if earlier_place := _attached_from.get(os.getpid()):
            raise UsageError(_explain_second_call(earlier_place, place))
        if is_importing_main() and messages.VARIABLE in os.environ:  # this worker was started above `attach`
            os.environ[messages.DESCENDANT_VARIABLE] = os.environ.pop(messages.VARIABLE)
        own_setting = os.environ.pop(messages.VARIABLE, "")
        parent_setting = "" if own_setting else find_parent_setting()
        if not parent_setting:
            _attached_from[os.getpid()] = place
    if own_setting:
        setting = messages.Setting.parse(own_setting)
        return _ChildHost(Keeper("attach", state_types, setting.version, migrate, time.monotonic), setting)
    keeper = Keeper("attach", state_types, 1, migrate, time.monotonic)
    if parent_setting:
        descendant = Descendant(messages.Setting.parse(parent_setting))
        stand_in = _DebuggingHost(keeper, descendant.check)
        descendant.port = stand_in.address[1]
        return stand_in
    host = _DebuggingHost(keeper, lambda method: None)
    log.warning("running without a game, for debugging; connect to %s:%d", *host.address)
    return host


def _explain_second_call(earlier_place: str, place: str) -> str:
    if place == earlier_place and sys._getframe(2).f_code.co_name == "<module>":
        return (
            f"the script was imported a second time, so attach() ran twice ({place}); give a framework the "
            'object, as in uvicorn.run(app), instead of a string such as "server:app", and move whatever other '
            "modules import from the script into a module of its own"
        )
    return "attach() was called twice; call it once, in the server's script, and share its result"


def _check_peer_address(address: tuple[Any, ...]) -> None:
    if not isinstance(address, tuple | list) or len(address) < 2:
        raise UsageError(f"address must be a peer's IP address and port, as a tuple, got {address!r:.80}")
    if str(address[1]) == "0":
        raise PermissionError(
            f"{address[0]}:0 is a framework's placeholder for the peer's address; take the address from the "
            'connection itself, as in environ["asgi.scope"]["client"]'
        )


class ServerHost(ABC):
    """A server script's access to the game. `attach` returns one. Any thread may call its methods.

    Only the process that has called `attach` can serve. If one of its child processes calls `save`, `player_at` or
    `end`, as under a framework's reloader, the server is ended, and the players see why.
    """

    def __init__(self, keeper: Keeper, saves: SaveQueue) -> None:
        self._keeper = keeper
        self._saves = saves
        self._port = 0
        self._players: tuple[Player, ...] = ()
        self._seats: tuple[Player, ...] = ()
        self._owner_id = ""
        self._options: dict[str, Any] = {}
        self._is_from_peer = False
        """See `SavedWorld.is_from_peer`."""
        self._is_droppable = False
        self._fitted: bytes | None = None
        self._ended: Reply[None] | None = None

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

    @property
    def seats(self) -> tuple[Player, ...]:
        """Every player who has a seat, connected or not, in the order of the seats. A free seat has no item."""
        return self._seats

    @property
    def owner(self) -> Player | None:
        """The item of `players` who can kick the others; see `Hosting.kick`. It is None if there is none."""
        players = self._players
        return next((each for each in players if each.id == self._owner_id), players[0] if players else None)

    @property
    def options(self) -> dict[str, Any]:
        """The `server_options` of the game's creator. They are empty if you start the script yourself."""
        return self._options

    @abstractmethod
    def player_at(self, address: tuple[Any, ...]) -> Player:
        """Return the player behind a peer's address, as `accept`, `recvfrom` or `getpeername` returns it.

        Raises:
            PermissionError: The library did not make this connection, or closed it long ago. Any local program can
                connect, so a loop that serves all players must catch this.
        """

    def load(self) -> Any:
        """Return a new copy of the saved world, or None in a new game or match.

        The world includes every confirmed save of earlier servers, and this server's own saves. The call also
        assigns the variables that `stored` names.

        Raises:
            WrongVersion: This program cannot read the save, which is left unchanged. In a game, the process is
                ended instead, and the players see why.
        """
        with self._keeper.lock:
            try:
                return self._keeper.load(self._saves, self._fit)
            except WrongVersion as error:
                self._give_up("cannot load the world", error)
                raise

    def save(self, world: object) -> Reply[None]:
        """Capture the world, and replicate its changes in the background. Call it after each move.

        The reply completes once this save or a newer one is committed, so that every later server loads it. It
        never fails: if that becomes impossible, the process is ended. A save is sent at once if the script waits
        for its reply or checks it. Otherwise, ten are sent each second.

        Args:
            world: Plain data, bytes, or objects of the `state_types`. No other thread should change it meanwhile.

        Raises:
            UsageError: The world is None, cannot be stored or exceeds 10 MB, or the script has not called `load`.
                In a game, the process is ended instead, and the players see why.
        """
        self._check_process("save")
        with self._keeper.lock:  # no other thread may save between a failure and its report
            try:
                reply = self._keeper.save(world, self._saves)
            except Exception as error:  # many servers ignore it, and would play on without saving
                self._give_up("cannot save the world", error)
                raise
            self._on_saved()
            return reply

    def save_if_due(self, world: object) -> None:
        """Like `save` about ten times a second; otherwise, return at once. A game loop calls it in every frame.

        It confirms nothing, and a skipped change is saved only by a later call. Use it only in a loop that never
        stops ticking, and call `save` before `end`, and before the loop pauses or the script exits.
        """
        self._check_process("save_if_due")
        if self._keeper.claim_frame(self._saves):
            self.save(world)
        else:
            self._on_saved()
        self._on_frame()

    def end(self, text: str = DEFAULT_ENDING, *, rematch: bool = False) -> Reply[None]:
        """End the game for good, after the saves so far. Without this call, a script that exits is started again.

        The reply completes once the end is committed, so that no other server starts. This one can still save and
        send for a second, or exit. Each player then gets `text` as the prompt, and `Hosting.is_closed` follows.
        If another server takes over first, it continues from the last save, and must call `end` again.

        Args:
            text: One paragraph of up to 1,000 characters, such as "Ada wins." Only the first call counts.
            rematch: Pass True to end only the match. The world is cleared, and later saves are discarded. The
                players can choose to play again, which leads to the lobby, and then to a new server.
        """
        end = messages.End(checked_ending(text), bool(rematch))
        self._check_process("end")
        with self._keeper.lock:
            if self._ended is None:
                self._ended = Reply(worker=self._saves.callbacks)
                self._on_ended(end, self._ended)
            return self._ended

    @abstractmethod
    def _check_process(self, method: str) -> None:
        """Call this before taking a lock, which a forked child may have inherited while it was held."""

    @abstractmethod
    def _on_saved(self) -> None: ...

    @abstractmethod
    def _on_frame(self) -> None: ...

    @abstractmethod
    def _on_ended(self, end: messages.End, reply: Reply[None]) -> None: ...

    @abstractmethod
    def _give_up(self, problem: str, error: BaseException) -> None: ...

    def _fit(self, sealed: bytes) -> bytes | None:
        """Convert the earlier server's world only once, because `migrate` need not be deterministic."""
        if self._fitted is None:
            self._fitted, loss = self._keeper.fit(
                sealed, is_from_peer=self._is_from_peer, is_droppable=self._is_droppable
            )
            for path in loss.dropped:
                log.warning("dropped %s from the world, because the game no longer has that field", path)
        return self._fitted


class _DebuggingHost(ServerHost):
    """Lets the author run the script directly. Each address is a new player. See also `Descendant`."""

    def __init__(self, keeper: Keeper, check_process: Callable[[str], None]) -> None:
        super().__init__(keeper, SaveQueue(None, lambda: None))
        self._check = check_process
        self._by_address: dict[tuple[Any, ...], Player] = {}
        try:
            pair = bind_pair(DEBUGGING_PORT)
        except OSError:
            pair = bind_random_pair(os.urandom)
        with closing(pair):
            self._port = pair.port
        self._started_at = time.monotonic()
        show_clock(keeper.codec.clocked, self._room_time)

    def player_at(self, address: tuple[Any, ...]) -> Player:
        _check_peer_address(address)
        self._check_process("player_at")
        with self._keeper.lock:
            if address[:2] not in self._by_address:
                number = len(self._by_address) + 1
                self._by_address[address[:2]] = Player(f"player-{number}", f"Player {number}", seat=number - 1)
                self._seats = self._players = tuple(self._by_address.values())
            return self._by_address[address[:2]]

    def _check_process(self, method: str) -> None:
        self._check(method)

    def _on_ended(self, end: messages.End, reply: Reply[None]) -> None:
        log.warning("the %s would end here: %s", "match" if end.is_rematch else "game", end.text)
        reply.set_result(None)

    def _on_saved(self) -> None:
        if save := self._saves.take(time.monotonic()):
            self._saves.confirm(save.number)

    def _on_frame(self) -> None:
        pass

    def _give_up(self, problem: str, error: BaseException) -> None:
        log.error("%s, which would end the server in a game: %s", problem, error)

    def _room_time(self) -> float:
        return time.monotonic() - self._started_at


class _ChildHost(ServerHost):
    """Its constructor returns once the player's process has started this server."""

    def __init__(self, keeper: Keeper, setting: messages.Setting) -> None:
        self._setting = setting
        self._pid = os.getpid()
        self._save_due = threading.Condition()
        callbacks = Worker("callbacks", exit_timeout_s=0).__enter__()
        super().__init__(keeper, SaveQueue(None, self._on_save_due, callbacks=callbacks))
        self._flush_lock = threading.Lock()
        """Keeps the saves in order, without making `save` wait for a large one to be sent."""
        self._socket = reports.connect(setting)
        if sys.platform != "win32":
            os.register_at_fork(after_in_child=self._socket.close)  # a child's stale save must never be sent
        self._send_lock = threading.Lock()
        self._by_port: dict[int, Player] = {}
        self._is_forgotten = bytearray(2**16)
        """A flag for each port."""
        self._clock = messages.Clock(0.0, is_running=False), time.monotonic()
        """The latest message, and when it arrived."""
        self._latest_reading = 0.0
        self._started = threading.Event()
        self._crashes = CrashWatch(self._on_crash, self._on_thread_crashed)
        show_clock(keeper.codec.clocked, self._room_time)
        os.environ[messages.DESCENDANT_VARIABLE] = str(setting)
        codec = keeper.codec
        self._send(messages.Attached(codec.shape, codec.constants_digest, codec.types_digest, bool(codec.clocked)))
        self._start_thread("control", self._receive)
        self._start_thread("saves", self._send_saves)
        self._started.wait()
        with closing(bind_random_pair(os.urandom)) as pair:
            self._port = pair.port
        os.environ[messages.DESCENDANT_VARIABLE] = str(setting._replace(server_port=self._port))
        atexit.register(self._finish_saves)
        self._start_thread("listening", self._watch_listener)
        self._start_thread("mistakes", self._report_mistakes)

    def player_at(self, address: tuple[Any, ...]) -> Player:
        _check_peer_address(address)
        self._check_process("player_at")
        is_local = address[0] in (LOOPBACK, f"::ffff:{LOOPBACK}") and str(address[1]).isdecimal()
        port = int(address[1]) if is_local else 0  # REMOTE_PORT is a string in most WSGI servers
        player = self._by_port.get(port)
        if player is None and port < len(self._is_forgotten) and self._is_forgotten[port]:
            raise PermissionError(
                f"the connection from {address[0]}:{port} closed too long ago to name its player; "
                "call player_at once, when a session begins, and keep the result"
            )
        if player is None:
            raise PermissionError(
                f"{address[0]}:{address[1]} is not a player, because it did not connect through hosting.address; "
                "catch this error, and close that connection"
            )
        self._crashes.record_player_lookup()
        return player

    @property
    def _is_forked(self) -> bool:
        return os.getpid() != self._pid

    def _check_process(self, method: str) -> None:
        if self._is_forked and not is_shutting_down():
            refuse(self._setting, method)

    def _on_saved(self) -> None:
        self._crashes.record_save()

    def _on_frame(self) -> None:
        self._crashes.record_frame()

    def _on_ended(self, end: messages.End, reply: Reply[None]) -> None:
        self._flush()
        self._send(end)

    def _give_up(self, problem: str, error: BaseException) -> None:
        if not self._is_forked:
            self._report(reports.log_failed_call(self._setting, f"{problem}: {error}"))
            time.sleep(reports.KILL_WAIT_S)

    def _on_crash(self, error: BaseException, print_traceback: Callable[[], object]) -> None:
        failed = reports.crash_message(error)
        if self._is_forked or failed.digest != self._setting.printed_failure:
            print_traceback()
        if not self._is_forked:
            self._report(failed)

    def _on_thread_crashed(self, report: messages.ThreadCrashed) -> None:
        if not self._is_forked:
            self._report(report)

    def _report(self, failed: messages.Failed | messages.ThreadCrashed) -> None:
        self._flush()
        reports.flush_stderr()
        self._send(failed)

    def _finish_saves(self) -> None:
        if not self._is_forked:
            if self._ended is None:
                self._wait_for_frame()
            self._flush()
            with suppress(TimeoutError):
                (self._ended or self._saves.latest_reply()).exception(EXIT_WAIT_S)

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
                self._send(reports.crash_message(error))

        thread = threading.Thread(target=run, name=f"failover {name}", daemon=True)
        hide_from_debuggers(thread)
        thread.start()

    def _send(self, message: messages.FromChild) -> None:
        data = messages.encode(message)
        with self._send_lock, suppress(OSError):  # `_receive` ends the process
            self._socket.sendall(data)

    def _on_save_due(self) -> None:
        with self._save_due:
            self._save_due.notify_all()

    def _send_saves(self) -> NoReturn:
        while True:
            with self._save_due:
                delay_s = self._saves.due_at - time.monotonic()
                is_notified = delay_s > 0 and self._save_due.wait(min(delay_s, LOOP_POLL_S))
            if delay_s <= 0:
                self._flush()
            elif delay_s == math.inf and not is_notified:
                self._saves.watch_loop(LOOP_POLL_S)
            self._crashes.check_loop()

    def _wait_for_frame(self) -> None:
        """Let a game loop save what it has skipped, so that a handover loses none of it."""
        self._saves.request_frame()
        with self._save_due:
            self._save_due.wait_for(lambda: not self._saves.is_frame_requested, FRAME_WAIT_S)
        self._saves.give_up_frame()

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
                        self._send(messages.Done(self._saves.is_awaited))
        if not self._is_forked:  # under gevent or eventlet, this thread survives a fork
            os._exit(1)  # the player's process has ended

    def _on_message(self, message: messages.Message) -> None:
        match message:
            case messages.Clock():
                self._clock = message, time.monotonic()
            case messages.Saved():
                self._saves.confirm(message.number)
            case messages.Ended() if self._ended is not None and not self._ended.done():
                self._ended.set_result(None)
            case messages.Players():
                self._seats = tuple(Player(*each) for each in message.seats)
                self._players = tuple(each for each in self._seats if each.id in message.connected)
                self._owner_id = message.owner
            case messages.Introduce():
                self._crashes.record_connection(message.port)
                self._by_port[message.port] = Player(message.player_id, message.name, message.seat)
            case messages.Forget():
                self._is_forgotten[message.port] = True
                self._by_port.pop(message.port, None)
            case messages.Flush():
                self._wait_for_frame()
                self._flush()
            case messages.Check():
                self._send(self._check_world(message))
            case messages.Start():
                self._saves.world = None if message.world == NO_WORLD else message.world
                self._is_from_peer = message.is_from_peer
                self._is_droppable = message.is_droppable
                self._options = decode_options(message.options)
                self._started.set()

    def _check_world(self, check: messages.Check) -> Loss | messages.Misfit:
        try:
            _, loss = self._keeper.fit(
                check.world, is_from_peer=check.is_from_peer, is_droppable=check.is_droppable
            )
        except WrongVersion as error:
            return messages.Misfit(str(error))
        return loss

    def _watch_listener(self) -> None:
        listeners.wait_until_listening(self._port)
        self._send(messages.Listening(self._port))
        for mistake in listeners.find_exposure(self._port):
            self._send(mistake)
        for message in listeners.watch_abandoned_sockets(self._port, self._crashes):
            self._flush()
            self._send(message)

    def _report_mistakes(self) -> None:
        for mistake in listeners.find_mistakes(self._port):
            self._send(mistake)
