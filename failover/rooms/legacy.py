"""Protocol 1, in which the log holds the commands of `referee`, and every member runs them.

Rooms that version 0.2.0 created use it until all of their members have updated. The results must equal those of
that version exactly, including its faults, because the members compare their states.
"""

from __future__ import annotations

from typing import Any

from failover import Context
from failover.rooms.conversion import Mismatch, Plain, decode_untrusted, encode
from failover.rooms.game import NO_SEAT, InvalidMove, Player, RoomRandom
from failover.rooms.referee import OnBug, Referee
from failover.rooms.schema import Schema
from failover.rooms.state import ROOM, RoomState

SNAPSHOT_FORMAT = 1
_FIELDS = ("phase", "match", "players", "spectators", "game", "result", "timers", "is_listed", "time", "revision")


def dump_snapshot(room: RoomState) -> bytes:
    """Encode a room as a snapshot of protocol 1."""
    plain: Any = ROOM.dump(room)
    return encode(
        [SNAPSHOT_FORMAT, {name: plain[name] for name in _FIELDS} | {"game": decode_untrusted(room.game)}]
    )


def load_snapshot(plain: dict[str, Any]) -> RoomState:
    """Return the room for the decoded contents of a snapshot of protocol 1."""
    defaults: Any = ROOM.dump(RoomState())
    room: RoomState = ROOM.load(defaults | plain | {"game": encode(plain["game"])})
    return room


class LegacyReferee(Referee):
    """Runs the commands in a log of protocol 1."""

    def __init__(self, schema: Schema, on_bug: OnBug) -> None:
        super().__init__(schema.legacy, on_bug)
        self._index = 0
        self.rejections = 0
        """How many moves, timers and hooks the rules have failed or rejected."""
        self.missing = ""
        """A move or timer that the log uses, but that the rules no longer have in that form."""

    def apply(self, room: RoomState, command: bytes, context: Context) -> tuple[RoomState, bytes]:
        """Run a command from the log, and return the new state and the reply."""
        self._index = context.index
        random = RoomRandom(context.epoch, context.index, context.time)
        return self.run(room, command, context.sender, context.time, random)

    def _dispatch(self, command: Any, sender: bytes | None) -> object:
        match command:
            case ["batch" | "watch", *_]:
                command = None
        return super()._dispatch(command, sender)

    def _move(self, player: Player, match: int, name: str, arguments: bytes) -> Plain | None:
        if name not in self._schema.methods["move"]:
            self.missing = f"the move {name!r:.60}"
        try:
            return super()._move(player, match, name, arguments)
        except Mismatch as error:
            self.missing = f"the move {name!r:.60} ({error})"
            raise

    def _call(self, *args: Any, **kwargs: Any) -> Plain | None:
        try:
            return super()._call(*args, **kwargs)
        except InvalidMove:
            self.rejections += 1
            raise

    def _on_missing_timer(self, name: str) -> None:
        self.missing = f"the timer {name!r:.60}"

    def _lobby_command(self, command: Any, player: Player) -> None:
        match command:
            case ["ban", _]:
                raise InvalidMove("The command is malformed.")
            case ["remove bot", _] if self._room.phase == "playing" and player.is_owner:
                raise InvalidMove("The match has already started.")
        super()._lobby_command(command, player)

    def _add_bot(self, name: str) -> None:
        if (
            sum(not each.has_left for each in (*self._room.players, *self._room.spectators))
            >= self._game.max_players
        ):
            raise InvalidMove("There is no free seat.")
        self._enter(Player(NO_SEAT, name[:64], b"bot %d" % self._index, is_bot=True))
        self._fill_seats()

    def _set_presence(self, player: Player) -> None:
        self._room = self._room.updated(player)
        self._notify_game("on_reconnect" if player.is_connected else "on_disconnect", player.seat)

    def _take_seat(self, member: bytes, seated: RoomState) -> None:
        self._room = seated
        self._notify_game("on_join", self._sender(member).seat)
