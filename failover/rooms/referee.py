"""Decides what a command does to a room, by calling the game's code. Only the host does this.

A command is a CBOR array:

    From the host       ["members", [[id, name, is_connected], ...]]    who is in the cluster
                        ["enter", id, name, plays]                      a newcomer; see `Proposer.answer`
                        ["absent", count]                               see `RoomState.absent_members`
                        ["tick"]                                        fires the timers that are due
                        ["bot", seat, match, name, arguments]           a move from `Game.run_on_host`
    From a player       ["tick"], ["ready", is_ready], ["watch", is_watching], ["move", match, name, arguments]
                        ["batch", [[match, name, arguments], ...]]      several moves, in order
    From the owner      ["start"], ["list"], ["add bot", name], ["remove bot", id], ["ban", id]

The reply is `[revision, error, value]`, where `error` is None unless the command was rejected. The value of
"ready" and "start" is the number of the match that the player has asked for. That of "batch" has an
`[error, value]` for each move that was run. These can be fewer than were sent, and the player sends the rest
again.

`LegacyReferee` inherits from `Referee`, and must keep the results of protocol 1. If you change what a command
does, override the old behavior there.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from failover import FailoverError, MalformedBytes
from failover.logs import player_logger
from failover.rooms.context import EMITS_MAX, CallContext
from failover.rooms.conversion import Converter, Mismatch, Plain, decode_untrusted, encode
from failover.rooms.failures import is_interruption, message_of
from failover.rooms.game import NO_SEAT, InvalidMove, Player, RoomRandom
from failover.rooms.schema import PAYLOAD_MAX, Method, Schema
from failover.rooms.state import RoomState

log = player_logger()

FIRINGS_MAX = 64
"""How many timers one command fires at most, so that a timer that restarts itself at once cannot loop forever."""
REASON_MAX = 500
BANNED_MAX = 256
BATCH_MAX = 64
MOVE_PREFIX = encode(["move", 0, 0, 0])[:-3]
_MEMBERS = Converter(list[tuple[bytes, str, bool]], "members")

OnBug = Callable[[str, BaseException], None]
"""Receives the name of a method of the game, and the unexpected exception that it raised."""


def log_bug(name: str, error: BaseException) -> None:
    """Log an exception from the game's code, with its traceback."""
    log.error("%s raised an exception; the room stays open", name, exc_info=error)


def parse_reply(reply: bytes) -> tuple[int, str | None, object]:
    """Return a reply's revision, its error message if the command was rejected, and its plain value."""
    revision, error, value = decode_untrusted(reply)
    return revision, error, value


class Referee:
    """Runs commands, one at a time. It keeps no state between them."""

    def __init__(self, schema: Schema, on_bug: OnBug = log_bug) -> None:
        self._schema, self._game, self._on_bug = schema, schema.game, on_bug
        self._room: RoomState
        self._time: float
        self._random: RoomRandom
        self._has_time: Callable[[], bool]

    def run(
        self,
        room: RoomState,
        command: bytes,
        sender: bytes | None,
        time: float,
        random: RoomRandom,
        has_time: Callable[[], bool] = lambda: True,
    ) -> tuple[RoomState, bytes]:
        """Fire the timers that are due, run the command, and return the new state and the reply.

        A rejected command changes nothing. A batch ends early once `has_time` returns False.
        """
        start = self._room = replace(room, events=()) if room.events else room
        self._time, self._random, self._has_time = time, random, has_time
        self._fire_timers()
        error, value = self._attempt(lambda: self._dispatch(decode_untrusted(command), sender))
        if self._room is not start:
            room = replace(self._room, revision=room.revision + 1)
        return replace(room, time=time), encode([room.revision, error, value])

    def _attempt(self, action: Callable[..., object], *args: object) -> tuple[str | None, object]:
        """Call `action`, and return the error and the value. If it is rejected, undo its changes."""
        unchanged = self._room
        try:
            return None, action(*args)
        except (InvalidMove, Mismatch, MalformedBytes) as rejection:
            self._room = unchanged
            return _reason(rejection), None

    def _has_many_events(self) -> bool:
        """Return whether further moves and timers should wait for the next change, to keep this one small."""
        events = self._room.events
        return len(events) >= EMITS_MAX or sum(len(each.value) for each in events) >= PAYLOAD_MAX

    # --- commands ---

    def _dispatch(self, command: Any, sender: bytes | None) -> object:
        match command:
            case ["tick"]:
                return None
            case ["members", members] if sender is None:
                self._update_members(_MEMBERS.load(members))
                return None
            case ["enter", bytes(member), str(name), bool(plays)] if sender is None:
                self._admit(Player(NO_SEAT, name, member), plays)
                return None
            case ["absent", int(count)] if sender is None:
                self._room = replace(self._room, absent_members=count)
                return None
            case ["batch", list(moves)] if moves:
                return self._batch(moves, sender)
            case ["bot", int(seat), int(match), str(name), bytes(arguments)] if sender is None:
                if not 0 <= seat < len(self._room.players):
                    raise InvalidMove("There is no such seat.")
                return self._move(self._room.players[seat], match, name, arguments)
            case ["move", int(match), str(name), bytes(arguments)]:
                return self._move(self._sender(sender), match, name, arguments)
        return self._lobby_command(command, self._sender(sender))

    def _sender(self, sender: bytes | None) -> Player:
        player = self._room.find(sender)
        if player is None:
            raise InvalidMove("You are not in this room.")
        return player

    def _batch(self, moves: list[Any], sender: bytes | None) -> list[tuple[str | None, object]]:
        outcomes: list[tuple[str | None, object]] = []
        size = 0
        for move in moves[:BATCH_MAX]:
            before = self._room
            self._fire_timers()  # the previous move may have started one that is due at once
            outcome = self._attempt(self._dispatch, ["move", *move] if type(move) is list else None, sender)
            if (size := size + len(encode(outcome))) > PAYLOAD_MAX and outcomes:  # the reply would be too large
                self._room = before
                break
            outcomes.append(outcome)
            if not self._has_time() or self._has_many_events():
                break
        return outcomes

    def _move(self, player: Player, match: int, name: str, arguments: bytes) -> Plain | None:
        moves = self._schema.methods["move"]
        if name not in moves:
            raise InvalidMove(f"Unknown move {name!r:.60}; the moves are: {', '.join(moves)}.")
        if moves[name].is_lobby_move:
            return self._lobby_move(player, moves[name], arguments)
        if match > self._room.match or not self._room.match:
            raise InvalidMove("The match has not started.")
        if match < self._room.match or self._room.phase != "playing":
            raise InvalidMove("The match is over.")
        if player.seat == NO_SEAT:
            raise InvalidMove("Spectators cannot make moves.")
        return self._call(name, player, moves[name].decode_arguments_untrusted(arguments), moves[name])

    def _lobby_move(self, player: Player, move: Method, arguments: bytes) -> Plain | None:
        if self._room.phase == "playing" and not move.during_match:
            raise InvalidMove("That is possible only before and between matches.")
        player = self._room.as_current(player, self._game)
        value = self._call(move.name, player, move.decode_arguments_untrusted(arguments), move)
        self._try_to_start()  # `setup` may have refused the earlier choices
        return value

    def _lobby_command(self, command: Any, player: Player) -> int | None:
        room = self._room
        match command:
            case ["watch", bool(is_watching)]:
                self._set_watching(player, is_watching)
                self._try_to_start()
                return None
            case ["list" | "start"] | ["add bot" | "remove bot" | "ban", _] if not player.is_owner:
                raise InvalidMove("Only the room's owner can do that.")
            case ["list"]:
                self._room = replace(room, is_listed=True)
            case ["ready", _] | ["start"] | ["add bot", _] if room.phase == "playing":
                raise InvalidMove("The match has already started.")
            case ["ready", bool(is_ready)]:
                self._room = room.updated(replace(player, is_ready=is_ready))
            case ["start"]:
                self._start()
            case ["add bot", str(name)]:
                self._add_bot(name)
            case ["remove bot", bytes(bot_id)]:
                if (bot := room.find(bot_id)) is not None and bot.is_bot:
                    self._remove(bot)
                    self._fill_seats()
            case ["ban", bytes(member)]:
                if (person := room.find(member)) is not None and room.is_listed:
                    self._room = replace(room, banned=(*room.banned, person.name)[-BANNED_MAX:])
            case _:
                raise InvalidMove("The command is malformed.")
        self._start_if_ready()
        return room.match + 1 if command in (["start"], ["ready", True]) else None

    def _add_bot(self, name: str) -> None:
        room = self._room
        if not room.free_seats(self._game):
            raise InvalidMove("There is no free seat.")
        self._enter(Player(NO_SEAT, name[:64], b"bot r%d" % room.revision, is_bot=True))
        self._fill_seats()

    # --- spectators ---

    def _admit(self, newcomer: Player, plays: bool) -> None:
        if self._room.find(newcomer.id) is None:
            self._enter(newcomer)
            if not plays:
                self._room = self._room.with_watcher(newcomer, self._game)
            self._fill_seats()

    def _set_watching(self, player: Player, is_watching: bool) -> None:
        if is_watching and player.id not in self._room.watchers:
            self._room = self._room.with_watcher(player, self._game)
        elif not is_watching and self._room.as_current(player, self._game).is_spectator:
            self._room = self._room.without_watcher(player, self._game)
        self._fill_seats()

    # --- matches ---

    def _try_to_start(self) -> None:
        """Start a match if everyone is ready. If `setup` refuses, keep the changes so far, and record why."""
        refusal = self._attempt(self._start_if_ready)[0] or ""
        if self._schema.lobby is not None and refusal != self._room.start_refusal:
            self._room = replace(self._room, start_refusal=refusal)

    def _start_if_ready(self) -> None:
        lineup = self._room.lineup(self._game)
        people = [each for each in lineup if not each.is_bot]
        is_ready = bool(people) and all(each.is_ready for each in people)
        if self._room.phase != "playing" and is_ready and len(lineup) >= self._game.min_players:
            self._start()

    def _start(self) -> None:
        room, lineup = self._room, self._room.lineup(self._game)
        if len(lineup) < self._game.min_players:
            raise InvalidMove(f"The match needs {self._game.min_players} players, and has {len(lineup)}.")
        others = [each for each in room.people if each not in lineup]
        room = room.seated(*([replace(each, is_ready=False) for each in group] for group in (lineup, others)))
        self._room = replace(
            room, phase="playing", match=room.match + 1, result=Plain(None), refusals={}, start_refusal=""
        )
        self._call("setup", None, {})

    def _fire_timers(self) -> None:
        for _ in range(FIRINGS_MAX):
            if (
                not self._room.timers
                or (due := self._room.timers[0]).deadline > self._time
                or self._has_many_events()
            ):
                return
            self._room = replace(self._room, timers=self._room.timers[1:])
            if (arguments := self._schema.timer_arguments(due)) is not None:
                self._call_hook(due.name, None, arguments, due.deadline)
            else:
                self._on_missing_timer(due.name)

    def _on_missing_timer(self, name: str) -> None:
        log.warning("canceled the timer %s, because its method is gone or has other parameters", name)

    # --- presence ---

    def _update_members(self, members: list[tuple[bytes, str, bool]]) -> None:
        listed = {member for member, _, _ in members}
        for member in [each.id for each in self._room.people if each.id not in listed]:
            self._remove(self._sender(member))
        for member, name, is_connected in members:
            known = self._room.find(member)
            if known is None and is_connected:
                self._enter(Player(NO_SEAT, name, member))
            elif known is not None and known.is_connected != is_connected:
                self._set_presence(replace(known, is_connected=is_connected))
        self._fill_seats()
        self._try_to_start()

    def _enter(self, player: Player) -> None:
        """Put a person or a bot at the end of the spectators."""
        others = (each for each in self._room.spectators if each.id != player.id)
        self._room = self._room.seated(self._room.players, (*others, player))

    def _remove(self, player: Player) -> None:
        self._room = self._room.without(player)
        self._notify_game("on_leave", player.seat)

    def _set_presence(self, player: Player) -> None:
        if player.seat == NO_SEAT and player.is_connected:  # the free seats may have been promised meanwhile
            self._enter(player)
        else:
            self._room = self._room.updated(player)
            self._notify_game("on_reconnect" if player.is_connected else "on_disconnect", player.seat)

    def _fill_seats(self) -> None:
        for spectator in self._room.spectators:
            is_waiting = self._room.is_available(spectator) and spectator.id not in self._room.refusals
            if is_waiting and (room := self._room.with_seat_for(spectator, self._game)) is not None:
                self._take_seat(spectator.id, room)

    def _take_seat(self, member: bytes, seated: RoomState) -> None:
        """Continue with the room `seated`, unless `on_join` fails."""
        before, self._room = self._room, seated
        try:
            if seated.phase == "playing":
                self._call("on_join", self._sender(member), {})
        except InvalidMove as error:
            self._room = replace(before, refusals=before.refusals | {member: _reason(error)})

    def _notify_game(self, hook: str, seat: int) -> None:
        if self._room.phase == "playing" and seat != NO_SEAT:
            self._call_hook(hook, self._room.players[seat], {}, self._time)

    # --- calls to the game's code ---

    def _call_hook(self, name: str, player: Player | None, arguments: dict[str, Any], time: float) -> None:
        """Call a hook or a timer. These have no sender to receive a rejection, so it is logged instead."""
        try:
            self._call(name, player, arguments, time=time)
        except InvalidMove as error:
            if error.__cause__ is None:
                self._on_bug(self._schema.qualified(name), error)

    def _call(
        self,
        name: str,
        player: Player | None,
        arguments: dict[str, Any],
        move: Method | None = None,
        time: float | None = None,
    ) -> Plain | None:
        """Call a method of the game on a copy of the state, and keep the changes only if all goes well.

        Returns the return value of a move. Any failure is raised as InvalidMove.
        """
        schema, room = self._schema, replace(self._room, time=self._time if time is None else time)
        ctx = CallContext(schema, room, self._random, player)
        is_lobby_move = move is not None and move.is_lobby_move
        try:
            if name == "setup":
                state, value = self._game.setup(ctx), None
                schema.check_declared(state)
            else:
                state = ctx.lobby if is_lobby_move else schema.load(room)
                value = getattr(self._game, name)(state, ctx, **arguments)
            result = move.dump_result(value) if move else None
            self._room = ctx.finish() if is_lobby_move else schema.store(ctx.finish(), state)
        except InvalidMove:
            raise
        except BaseException as error:
            if is_interruption(error):
                raise
            self._on_bug(schema.qualified(name), error)
            kind = "" if isinstance(error, FailoverError) else f"{type(error).__name__}: "
            detail = re.sub(r" at 0x[0-9a-fA-F]+", "", message_of(error))  # an address means nothing to a player
            raise InvalidMove(f"Bug in {schema.qualified(name)}: {kind}{detail}") from error
        return result


def _reason(error: Exception) -> str:
    return message_of(error)[:REASON_MAX].encode(errors="replace").decode()
