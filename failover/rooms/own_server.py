"""The interface through which `failover.hosting` uses a room.

That package imports only two other private names, which a server script needs without the rest of a room:
`TYPE_CODECS` and `compare_constants`.

A game with its own server is a room whose state is the saved world, and whose rules do nothing. Its first match
starts with the first save. The room supplies the seats, the saved games and the handling of pauses and splits.
"""

import enum
import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, NoReturn

import trio

from failover import Host, Member, MemberId, Settings, UsageError, WrongVersion
from failover.encoding.displayed_text import displayed_title
from failover.node.recovery.pauses.outage_watch import check_delay
from failover.rooms.game import Game, GameContext, InvalidMove, Player
from failover.rooms.host import gathering
from failover.rooms.host.proposer import Proposer
from failover.rooms.opening import open_async, open_in_thread, room_options
from failover.rooms.player.link import Link, LinkState
from failover.rooms.player.live import SAVES_SLOW, THREAD_CRASHED
from failover.rooms.player.notifier import CALLBACK_WORKER
from failover.rooms.player.requests import send_command
from failover.rooms.protocol.commands import TICK_S, PlayAgain, StartServer, Tick
from failover.rooms.protocol.play import SAVE_RECORD
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.versions import OWN_SERVER_SUFFIX
from failover.rooms.protocol.view import RoomView
from failover.rooms.room import EventIterator
from failover.rooms.rules.migration import state_digest
from failover.rooms.rules.schema import PEOPLE_MAX, Schema, check_version
from failover.rooms.saved import SavedRoom, rooms_folder
from failover.rooms.session.options import Extension, RoomOptions
from failover.state.application import APPLICATION_ID_SIZE_MAX, checked_application_id
from failover.worlds import NO_WORLD, OpaqueCodec, SavedWorld, WorkingCopy, WorldCodec
from failover.worlds.declarations import RoomClock

__all__ = [
    "PEOPLE_MAX",
    "PROBLEM_SIZE_MAX",
    "Ability",
    "OwnServer",
    "RoomState",
    "ServerLink",
    "Status",
    "WorldLog",
    "game_class",
    "open_async",
    "open_in_thread",
    "rooms_folder",
    "session_options",
]


PROBLEM_SIZE_MAX = 400
REPORT_VALID_S = 2.0
"""A host repeats a report, as of slow saves, four times a second, and several in a row may be lost."""


class Ability(enum.Enum):
    """Whether a computer can run the server. Each value is what its player publishes as the live value."""

    READY = b"\0"
    RELUCTANT = b"\1"
    """It has resigned recently, but would try again."""
    UNRESPONSIVE = b"the game is not responding"
    DOUBTFUL = b"\2"
    """Its standby has failed, but it has not tried as the host. The reason follows."""
    ENDED = b"the game has ended"
    """Its player has the text of the end."""
    FAILED = None
    """It cannot serve now, and publishes the reason instead."""


@dataclass(frozen=True)
class Status:
    """What a computer reports to the others about its server."""

    ability: Ability
    problem: str = ""
    """Why the computer cannot serve, without a period, or "" if it can."""


class ServerLink:
    """One member's room. Other threads may only read the properties, and call what comes from the notifier."""

    def __init__(self, member: Member[RoomView], link: Link, options: RoomOptions) -> None:
        self.member: Member[Any] = member
        self.name = link.name
        self.max_players = options.schema.game.max_players
        self.bind: str = options.network.get("bind", "::")
        self.callbacks = CALLBACK_WORKER.get()
        """Runs the program's callbacks, unless the room is in the program's own trio loop."""
        self.run_soon = link.notifier.run_soon
        self.notify = link.notifier.notify
        self.next_change = link.notifier.next_change
        self.spawn = link.spawn
        self.set_source_digest = link.copies.set_digest
        self.request_restart = link.live.request_restart
        self._member = member
        self._link = link

    @property
    def polls(self) -> int:
        """How often the program has asked for events."""
        return self._link.notifier.polls

    @property
    def is_paused(self) -> bool:
        return self._link.connectivity.paused is not None

    @property
    def time(self) -> float:
        """An estimate of the room's clock."""
        return self._link.publisher.room_time() if self._link.publisher.latest else 0.0

    @property
    def people(self) -> list[Player]:
        """Everyone who has a seat, connected or not."""
        return self._member.state.room.people

    @property
    def room(self) -> RoomState:
        """The latest room that this member has applied. Until `is_entered`, it may be long out of date."""
        return self._member.state.room

    @property
    def is_entered(self) -> bool:
        """See `LinkState.ENTERED`."""
        return self._link.state is LinkState.ENTERED

    @property
    def world(self) -> bytes | None:
        """The latest world that this member has applied, or None if nothing was ever saved."""
        room = self._member.state.room
        return room.game if room.match else None

    @property
    def published(self) -> RoomState:
        """The latest room. Unlike the member's state, it does not start over when the member is reopened."""
        latest = self._link.publisher.latest
        return latest.room if latest else self._member.state.room

    @property
    def is_saved_again(self) -> bool:
        """Whether the world has changed since the player entered the room."""
        return self._link.publisher.first_world not in (None, self.published.game)

    @property
    def is_droppable(self) -> bool:
        """Whether a server may drop values from `world`, because this computer has archived it before an edit."""
        return bool(self._link.droppable) and self._link.droppable == state_digest(self._member.state.room)

    @property
    def server_id(self) -> bytes:
        return self._member.state.room.server_id

    @property
    def server_failure(self) -> str:
        return self._member.state.room.server_failure

    @property
    def ending(self) -> str:
        """See `RoomState.ending`. This is cleared only if the player gives up this copy for another."""
        return self._member.state.room.ending or self._link.connectivity.ending

    @property
    def is_rejoin_offered(self) -> bool:
        """Whether the game is split, the other copy is running, and the player has not chosen to keep this one."""
        status = self._link.connectivity.status
        return status.can_rejoin and not status.is_kept and not status.has_other_ended

    @property
    def is_rejoining(self) -> bool:
        """Whether the player has given up this member's copy, which still has its `ending`."""
        return self._link.connectivity.is_rejoining

    @property
    def is_resolving_code(self) -> bool:
        """Whether the game whose code the player has typed may be about to respond."""
        return self._link.connectivity.is_resolving_code

    def player_id_of(self, member: bytes) -> str:
        """See `RoomState.player_id_of`. Any thread may call this."""
        return self._member.state.room.player_id_of(member)

    async def watch_roster(self, on_change: Callable[[], None]) -> NoReturn:
        """Call a function now, and whenever the players, the match, the server or `ending` has changed."""
        reported = None
        while True:
            room = self._member.state.room
            roster = room.players, room.script, room.server_id, room.server_failure, self.ending, self.is_entered
            if roster != reported:
                reported = roster
                on_change()
            await self._link.notifier.changed.wait()

    async def play_again(self, match: int) -> None:
        await send_command(self._member, PlayAgain(match))

    async def start_match(self, match: int) -> None:
        """See `StartServer`. Raises InvalidMove if another player has become the owner."""
        if error := (await send_command(self._member, StartServer(match))).error:
            raise InvalidMove(error)

    def iterate_events[T](
        self, take: Callable[[], list[T]], is_closed: Callable[[], bool], unread: deque[T]
    ) -> AsyncIterator[T]:
        """Return an iterator like that of `Room.events`, for the events that a function returns."""
        return EventIterator(take, is_closed, self._link, unread)

    def publish_status(self, status: Status) -> None:
        """Replace the status that the other players see."""
        value = status.ability.value or b""
        if status.ability in (Ability.DOUBTFUL, Ability.FAILED):
            value += status.problem.encode(errors="replace")[:PROBLEM_SIZE_MAX]
        # An empty value also means READY, but is not repeated, so it could not reliably replace a problem.
        if status.ability is not Ability.READY or self._live_value(self.member.id):
            self._link.live.publish(value)

    def status_of(self, member: bytes) -> Status:
        """Return the latest status that a member has published."""
        value = self._live_value(member) or Ability.READY.value
        ability = next((each for each in Ability if each.value == value), Ability.FAILED)
        if value.startswith(Ability.DOUBTFUL.value):
            ability = Ability.DOUBTFUL
        if ability in (Ability.READY, Ability.RELUCTANT, Ability.ENDED):
            return Status(ability)
        return Status(ability, displayed_title(value[:PROBLEM_SIZE_MAX].decode(errors="ignore")).rstrip("."))

    def report_failing_saves(self) -> None:
        """Report once that this computer's server is running, but cannot save."""
        self._link.live.report_failing_saves()

    def has_failing_saves(self, member: bytes) -> bool:
        """Return whether another member has just reported that."""
        reported_at = self._link.live.saves_failed_at.get(member, -math.inf)
        return trio.current_time() - reported_at < REPORT_VALID_S

    def report_slow_saves(self) -> None:
        """Report once that this computer's server has been waiting for a save for too long."""
        self._link.live.report(SAVES_SLOW)

    @property
    def has_slow_saves(self) -> bool:
        """Whether this or another computer has just reported that."""
        return trio.current_time() - self._link.live.reported_at[SAVES_SLOW] < REPORT_VALID_S

    def report_crashed_thread(self) -> None:
        """Report once that this computer's server has lost a thread or a task, which the game may need."""
        self._link.live.report(THREAD_CRASHED)

    @property
    def has_crashed_thread(self) -> bool:
        """Whether this or another computer has just reported that."""
        return trio.current_time() - self._link.live.reported_at[THREAD_CRASHED] < REPORT_VALID_S

    def watch_restarts(self, on_request: Callable[[MemberId, int], None]) -> None:
        """Pass the sender and the term of every member's `request_restart` to a function."""
        self._link.live.on_restart = on_request

    def _live_value(self, member: bytes) -> bytes:
        return self._link.live.latest(self.member.id).get(member, b"")


class WorldLog:
    """The log during one period as host. Only the server function may use it, because it can raise NotHost.

    Each method returns once its entry is committed.
    """

    def __init__(self, host: Host[RoomView], proposer: Proposer) -> None:
        self.host: Host[Any] = host
        self._host = host
        self._proposer = proposer

    @property
    def applied_index(self) -> int:
        """The log index of the latest applied entry."""
        return self._host.state.index

    @property
    def is_time_stale(self) -> bool:
        """Whether `record_time` is due for a game that reads the clock."""
        return self._host.time >= self._host.state.room.time + TICK_S

    async def wait_for(self, index: int) -> None:
        """Wait until the entry at `index` has been applied."""
        await self._proposer.wait_for(index)

    async def save(self, world: bytes) -> None:
        """Replace the world. If that changes it, this counts as play."""
        await self._proposer.commit_edit(partial(self._with_world, world), SAVE_RECORD)

    async def open_script_game(self, options: bytes, *, has_lobby: bool) -> None:
        """Give the room its `ScriptState`. A new room also gets a world that only a script can read."""

        def edit(room: RoomState) -> RoomState:
            if room.match:
                return gathering.open_game(room, options, has_lobby=False)
            room = gathering.open_game(self._with_world(NO_WORLD, room), options, has_lobby=has_lobby)
            return gathering.start_if_full(room, self._proposer.schema.game.max_players)

        await self._proposer.commit_edit(edit)

    async def end_match(self, match: int, result: str) -> None:
        """Advance the match and clear the world, in one entry. This counts as play."""

        def edit(room: RoomState) -> RoomState:
            if room.match != match:
                return room
            return gathering.end_match(self._with_world(NO_WORLD, room), result)

        await self._proposer.commit_edit(edit, SAVE_RECORD)

    async def set_server(self, server_id: bytes, failure: str, constants: bytes = b"") -> None:
        """Replace `ServerLink.server_id` and `server_failure`. Any `constants` last until the next save."""
        update = partial(replace, server_id=server_id, server_failure=failure)
        await self._proposer.commit_edit(lambda room: update(room, constants=constants or room.constants))

    async def end(self, text: str) -> None:
        """Set `ServerLink.ending`. This counts as play."""
        await self._proposer.commit_edit(lambda room: replace(room, ending=text), SAVE_RECORD)

    async def record_time(self) -> None:
        """Log the time, from which the next host would continue."""
        await self._proposer.commit(Tick())

    def _with_world(self, world: bytes, room: RoomState) -> RoomState:
        if world == room.game or room.is_gathering:
            return room
        return self._proposer.schema.with_state(room, world).with_fields(phase="playing", match=room.match or 1)


class OwnServer(Extension, ABC):
    """The calls with which a room runs a game's own server, in addition to those of `Extension`."""

    commits_often = True
    digest_every = Settings().digest_every  # each digest hashes the whole world

    @abstractmethod
    def on_linked(self, link: ServerLink) -> None:
        """Switch to a newly opened member, before `run` and before any of its events."""

    @abstractmethod
    async def run_as_host(self, log: WorldLog) -> None:
        """Run while the member is the host. The world fits this program's codec."""

    @abstractmethod
    async def prepare_handover(self, successor: Player) -> None:
        """Get ready for `Room.hand_over`, or refuse it by raising `InvalidMove`."""

    def attach(self, member: Member[RoomView], link: Link, options: RoomOptions) -> None:
        link.prepare_handover = self.prepare_handover
        self.on_linked(ServerLink(member, link, options))

    async def serve(self, link: Link, host: Host[RoomView], proposer: Proposer) -> None:
        await link.notifier.wait_until(lambda: link.state is LinkState.ENTERED)
        if not link.notifier.is_closed:
            await self.run_as_host(WorldLog(host, proposer))


class _HostedGame(Game[Any]):
    min_players = 1
    join_in_progress = True

    def setup(self, ctx: GameContext) -> None:
        """The first save starts the match, so this is never called."""


class _NoWorkingCopy:
    """The server has the objects. The room runs only the default hooks, which need no state."""

    def create(self, setup: Callable[[], object]) -> bytes:
        raise UsageError("only the first save can start a game that has its own server")

    def edit[T](self, saved: SavedWorld, change: Callable[[Any], T], name: str = "") -> tuple[bytes, T]:
        return saved.data, change(None)

    def prepare(self, saved: SavedWorld) -> None:
        pass


class _HostedSchema(Schema):
    noun = "game"

    def qualified(self, name: str) -> str:
        return name  # the author has passed it as an argument, and has written no class

    def describe_version(self, version: int) -> str:
        return f"This game uses version {version}"

    def new_working_copy(self) -> WorkingCopy:
        return _NoWorkingCopy()

    def with_new_id(self, room: RoomState, former_id: bytes, new_id: bytes) -> RoomState:
        # The running server has the world in its memory, so the player must keep the `player_id` instead.
        return replace(room, first_ids=room.first_ids | {new_id: room.first_ids.get(former_id, former_id)})

    def with_state(self, room: RoomState, data: bytes) -> RoomState:
        if isinstance(self.codec, OpaqueCodec) and data == room.game:
            return room  # a join must keep the `constants` that a server script's claim has set
        return super().with_state(room, data)


def game_class(
    game_id: str,
    *,
    version: int,
    max_players: int = PEOPLE_MAX,
    continue_after_s: float | None = None,
    migrate: Callable[[Any, int], Any] | None = None,
) -> type[Game[Any]]:
    """Return the `Game` that stands for these arguments of `share_hosting`, or raise UsageError."""
    size_max = APPLICATION_ID_SIZE_MAX - len(OWN_SERVER_SUFFIX)
    if not isinstance(game_id, str) or not 0 < len(game_id) <= size_max:
        raise UsageError(
            f'game_id must have 1 to {size_max} characters, as in "org.example.arena", got {game_id!r:.120}'
        )
    if type(max_players) is not int or not 1 <= max_players <= PEOPLE_MAX:
        raise UsageError(f"max_players must be an integer from 1 to {PEOPLE_MAX}, got {max_players!r}")
    check_version("version", version)
    check_delay("continue_after_s", continue_after_s)
    attributes: dict[str, object] = {
        "id": checked_application_id(game_id) + OWN_SERVER_SUFFIX,
        "version": version,
        "max_players": max_players,
        "continue_after_s": continue_after_s,
    }
    if migrate is not None:
        attributes["migrate"] = staticmethod(migrate)
    return type("HostedGame", (_HostedGame,), attributes)


def session_options(
    game: type[Game[Any]],
    server: OwnServer,
    codec: WorldCodec,
    explain_misfit: Callable[[int, object], WrongVersion],
    *,
    code: str | SavedRoom | None,
    name: str,
    listed: bool,
    network: dict[str, Any],
) -> RoomOptions:
    """Return the argument for `open_in_thread` or `open_async`. See `Schema` and `create_room`."""
    schema = _HostedSchema(game, codec=codec, explain_misfit=explain_misfit)
    schema.has_script = isinstance(codec, OpaqueCodec)
    schema.shows_world = any(isinstance(each, RoomClock) for each in codec.model.entries or ())  # its time
    options = room_options(schema, code, name=name, listed=listed, plays=True, network=network)
    return replace(options, extension=server)
