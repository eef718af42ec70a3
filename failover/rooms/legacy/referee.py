"""The frozen referee of protocol 1, which every member runs on the commands in the log.

Its states must equal those of release 0.2.0 exactly, including that release's faults, or a replay would change a
saved game. Releases up to 0.7.0 also ran lobby moves under this protocol, so saved logs can contain those. Do not
fix or extend anything here.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from failover import Context, MalformedBytes
from failover.rooms.game import NO_SEAT, InvalidMove, Player, RoomRandom
from failover.rooms.legacy import seating
from failover.rooms.protocol import commands
from failover.rooms.protocol.answers import Answer, Outcome
from failover.rooms.protocol.commands import MALFORMED, Command, Presence
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.calls import GameCaller, OnBug, reason_of
from failover.rooms.rules.schema import Method, Schema
from failover.worlds.annotated.conversion import Mismatch, Plain

# One command fires no further timer once it has reached any of these limits.
_FIRINGS_MAX = 64
_EVENTS_MAX = 256
_EVENTS_SIZE_MAX = 60_000

_OWNER_ONLY = (commands.ListRoom, commands.Start, commands.AddBot, commands.RemoveBot)
_BETWEEN_MATCHES = (commands.Ready, commands.Start, commands.AddBot, commands.RemoveBot)


class LegacyReferee:
    """Runs the commands in a log of protocol 1."""

    def __init__(self, schema: Schema, on_bug: OnBug) -> None:
        self._schema = schema.legacy
        self._game = self._schema.game
        self._working_copy = self._schema.new_working_copy()
        self._on_bug = on_bug
        self.rejections = 0
        """How many moves, timers and hooks the rules have failed or rejected."""
        self.missing = ""
        """A move or timer that the log uses, but that the rules no longer have in that form."""
        # These belong to the command that is running.
        self._room: RoomState
        self._context: Context
        self._caller: GameCaller

    def apply(self, room: RoomState, command: Command, context: Context) -> tuple[RoomState, Answer]:
        """Fire the timers that are due, run a command, and return the new room and the answer."""
        start = replace(room, events=())
        random = RoomRandom(context.epoch, context.index, context.time)
        self._room = start
        self._context = context
        self._caller = GameCaller(self._schema, self._working_copy, random, self._on_bug)
        self._fire_timers()
        outcome = self._attempt(lambda: self._dispatch(command, context.sender))
        if self._room is not start:
            room = replace(self._room, revision=room.revision + 1)
        return room, Answer(room.revision, outcome)

    def _attempt(self, action: Callable[[], object]) -> Outcome:
        unchanged = self._room
        try:
            return Outcome(value=action())
        except (InvalidMove, Mismatch, MalformedBytes) as rejection:
            self._room = unchanged
            return Outcome(error=reason_of(rejection))

    # --- commands ---

    def _dispatch(self, command: Command, sender: bytes | None) -> object:
        match command:
            case commands.Tick():
                pass
            case commands.Members() if sender is None:
                self._update_members(command.people)
            case commands.BotMove() if sender is None:
                if not 0 <= command.seat < len(self._room.players):
                    raise InvalidMove("There is no such seat.")
                return self._move(command.move, self._room.players[command.seat])
            case commands.Move():
                return self._move(command, self._player(sender))
            case commands.Malformed():
                raise InvalidMove(command.reason)
            case _:
                self._lobby_command(command, self._player(sender))
        return None

    def _player(self, player_id: bytes | None) -> Player:
        player = self._room.find(player_id)
        if player is None:
            raise InvalidMove("You are not in this room.")
        return player

    def _move(self, move: commands.Move, player: Player) -> Plain | None:
        room = self._room
        methods = self._schema.methods["move"]
        method = methods.get(move.name)
        if method is None:
            self.missing = f"the move {move.name!r:.60}"
            raise InvalidMove(f"Unknown move {move.name!r:.60}; the moves are: {', '.join(methods)}.")
        if method.is_lobby_move:
            if room.phase == "playing" and not method.during_match:
                raise InvalidMove("That is possible only before and between matches.")
            value = self._call_move(method, room.as_current(player, self._game), move.arguments)
            self._try_to_start()
            return value
        if move.match > room.match or not room.match:
            raise InvalidMove("The match has not started.")
        if move.match < room.match or room.phase != "playing":
            raise InvalidMove("The match is over.")
        if player.seat == NO_SEAT:
            raise InvalidMove("Spectators cannot make moves.")
        return self._call_move(method, player, move.arguments)

    def _lobby_command(self, command: Command, player: Player) -> None:
        room = self._room
        if isinstance(command, _OWNER_ONLY) and not player.is_owner:
            raise InvalidMove("Only the room's owner can do that.")
        if isinstance(command, _BETWEEN_MATCHES) and room.phase == "playing":
            raise InvalidMove("The match has already started.")
        match command:
            case commands.ListRoom():
                self._room = replace(room, is_listed=True)
            case commands.Ready():
                self._room = seating.updated(room, replace(player, is_ready=command.is_ready))
            case commands.Start():
                self._start()
            case commands.AddBot():
                self._add_bot(command.name)
            case commands.RemoveBot():
                bot = room.find(command.bot_id)
                if bot is not None and bot.is_bot:
                    self._room = seating.without(room, bot)
                    self._fill_seats()
            case _:
                raise InvalidMove(MALFORMED)
        self._start_if_ready()

    def _add_bot(self, name: str) -> None:
        everyone = (*self._room.players, *self._room.spectators)
        if sum(not each.has_left for each in everyone) >= self._game.max_players:
            raise InvalidMove("There is no free seat.")
        bot = Player(NO_SEAT, name[:64], b"bot %d" % self._context.index, is_bot=True)
        self._room = seating.with_spectator(self._room, bot)
        self._fill_seats()

    # --- matches ---

    def _try_to_start(self) -> None:
        refusal = self._attempt(self._start_if_ready).error or ""
        if self._schema.lobby is not None and refusal != self._room.start_refusal:
            self._room = replace(self._room, start_refusal=refusal)

    def _start_if_ready(self) -> None:
        lineup = seating.lineup(self._room, self._game)
        people = [each for each in lineup if not each.is_bot]
        is_ready = bool(people) and all(each.is_ready for each in people)
        if self._room.phase != "playing" and is_ready and len(lineup) >= self._game.min_players:
            self._start()

    def _start(self) -> None:
        room = self._room
        lineup = seating.lineup(room, self._game)
        if len(lineup) < self._game.min_players:
            raise InvalidMove(f"The match needs {self._game.min_players} players, and has {len(lineup)}.")
        players = [replace(each, is_ready=False) for each in lineup]
        spectators = [replace(each, is_ready=False) for each in room.people if each not in lineup]
        room = seating.seated(room, players, spectators)
        self._room = replace(room, phase="playing", match=room.match + 1, result=Plain(None), start_refusal="")
        self._call(self._context.time, "setup", None, {})

    def _fire_timers(self) -> None:
        for _ in range(_FIRINGS_MAX):
            room = self._room
            if not room.timers or room.timers[0].deadline > self._context.time:
                return
            if len(room.events) >= _EVENTS_MAX or sum(len(each.value) for each in room.events) >= _EVENTS_SIZE_MAX:
                return
            timer = room.timers[0]
            self._room = replace(room, timers=room.timers[1:])
            arguments = self._schema.timer_arguments(timer)
            if arguments is None:
                self.missing = f"the timer {timer.name!r:.60}"
            else:
                self._call_or_report(timer.deadline, timer.name, None, arguments)

    # --- presence ---

    def _update_members(self, people: Sequence[Presence]) -> None:
        listed = {each.id for each in people}
        for person in self._room.people:
            if person.id not in listed:
                player = self._player(person.id)
                self._room = seating.without(self._room, player)
                self._notify_game("on_leave", player.seat)
        for presence in people:
            known = self._room.find(presence.id)
            if known is None and presence.is_connected:
                self._room = seating.with_spectator(self._room, Player(NO_SEAT, presence.name, presence.id))
            elif known is not None and known.is_connected != presence.is_connected:
                self._room = seating.updated(self._room, replace(known, is_connected=presence.is_connected))
                self._notify_game("on_reconnect" if presence.is_connected else "on_disconnect", known.seat)
        self._fill_seats()
        self._try_to_start()

    def _fill_seats(self) -> None:
        for spectator in self._room.spectators:
            if not spectator.is_connected:
                continue
            room = seating.with_seat_for(self._room, spectator, self._game)
            if room is not None:
                self._room = room
                self._notify_game("on_join", self._player(spectator.id).seat)

    def _notify_game(self, hook: str, seat: int) -> None:
        if self._room.phase == "playing" and seat != NO_SEAT:
            self._call_or_report(self._context.time, hook, self._room.players[seat], {})

    # --- calls to the game's code ---

    def _call_move(self, move: Method, player: Player, encoded_arguments: bytes) -> Plain | None:
        try:
            arguments = move.decode_arguments_untrusted(encoded_arguments)
        except Mismatch as error:
            self.missing = f"the move {move.name!r:.60} ({error})"
            raise
        return self._call(self._context.time, move.name, player, arguments, move)

    def _call_or_report(self, time: float, name: str, player: Player | None, arguments: dict[str, Any]) -> None:
        try:
            self._call(time, name, player, arguments)
        except InvalidMove as rejection:
            self._caller.report_rejection(name, rejection)

    def _call(
        self, time: float, name: str, player: Player | None, arguments: dict[str, Any], move: Method | None = None
    ) -> Plain | None:
        try:
            self._room, value = self._caller.call(self._room, time, name, player, arguments, move)
        except InvalidMove:
            self.rejections += 1
            raise
        return value
