"""Decides who may send a command, and what it does to a room. It does no I/O, and only the host runs it."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from typing import assert_never

from failover.rooms.game import NO_SEAT, InvalidMove, Player, RoomRandom
from failover.rooms.host import claims, gathering, guests, seating
from failover.rooms.host.draft import Draft, Pace
from failover.rooms.host.ticker import Ticker
from failover.rooms.protocol import commands
from failover.rooms.protocol.answers import OUTDATED, Answer, Outcome
from failover.rooms.protocol.commands import MALFORMED, Command, HostCommand, OwnerCommand, PlayerCommand
from failover.rooms.protocol.released import is_creator
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.calls import GameCaller, OnBug, log_bug
from failover.rooms.rules.model import saved_world
from failover.rooms.rules.schema import PAYLOAD_MAX, Method, Schema
from failover.state.application import member_with_key
from failover.worlds.annotated.conversion import Plain, encode

BANNED_MAX = 256
_UNHURRIED = Pace()

LiveSource = Callable[[], Mapping[bytes, bytes]]
"""Returns each person's latest live value in encoded form, by id."""


class Referee:
    """Runs commands, one at a time. Between them, it keeps only the game's objects, which saves loading them.

    Args:
        checks_places: Whether a newcomer can be refused for lack of a place. `LocalRoom` admits everyone.
        earliest_member: Returns the id of the member that has been in the cluster longest.
    """

    def __init__(
        self,
        schema: Schema,
        on_bug: OnBug = log_bug,
        *,
        live: LiveSource = dict,
        checks_places: bool = True,
        earliest_member: Callable[[], bytes] = bytes,
    ) -> None:
        self._schema = schema
        self._working_copy = self._schema.new_working_copy()
        self._on_bug = on_bug
        self._live = live
        self._checks_places = checks_places
        self._earliest_member = earliest_member

    def run(
        self,
        room: RoomState,
        command: Command,
        sender: bytes | None,
        time: float,
        random: RoomRandom,
        pace: Pace = _UNHURRIED,
        ticker: Ticker | None = None,
    ) -> tuple[RoomState, Answer]:
        """Fire the timers that are due, run the command, and return the new room and the answer.

        A rejected command changes nothing, but the timers' effects remain.

        Args:
            sender: The member that sent the command, or None for the host's own commands.
            time: The cluster's time.
            ticker: If given, its next tick runs after the timers, provided that it is due.
        """
        start = room
        if room.events or room.clock.is_stopped:  # the events belong to the previous change
            start = replace(room, events=(), clock=room.clock.as_of(time))
        live = self._live()
        caller = GameCaller(self._schema, self._working_copy, random, self._on_bug, live, pace.timing, pace.runner)
        draft = Draft(self._schema, caller, start, room.clock.read(time), pace)
        draft.fire_timers()
        if ticker is not None:
            ticker.run_next(draft)
        outcome = draft.attempt(lambda: self._dispatch(draft, command, sender))
        if draft.room is start:
            room = replace(room, time=time)
        else:
            room = draft.room.with_fields(time=time, revision=room.revision + 1)
        return room, Answer(room.revision, outcome)

    def prepare(self, room: RoomState) -> None:
        """Load the game's objects for the next command now, unless the last one has left them."""
        self._working_copy.prepare(saved_world(room))

    def _dispatch(self, draft: Draft, command: Command, sender: bytes | None) -> object:
        """Run a command, and return the value of its answer."""
        if isinstance(command, commands.Ban):
            self._protect_creator(draft.room, draft.room.find(command.player_id), draft.player(sender))
        if isinstance(command, PlayerCommand):
            return _run_player_command(draft, command, draft.player(sender))
        if isinstance(command, HostCommand):
            if sender is not None:
                raise InvalidMove(MALFORMED)
            return self._run_host_command(draft, command)
        match command:
            case commands.Batch():
                return self._run_batch(draft, command, sender)
            case commands.GuestCall():
                return guests.run_once(draft, command, partial(self._dispatch, draft))
            case commands.GuestJoin():
                return guests.join(draft, command)
            case commands.Reclaim():
                if sender is None or sender in draft.room.guests:
                    raise InvalidMove(MALFORMED)
                seating.replace_member(draft, member_with_key(command.private_key), sender)
            case commands.Tick():
                pass
            case commands.Malformed():
                raise InvalidMove(command.reason)
            case _:
                assert_never(command)
        return None

    def _protect_creator(self, room: RoomState, person: Player | None, sender: Player) -> None:
        """A stranger can become an owner of a listed room with guests, by taking the first seat or standing in."""
        if person is None or not (room.is_listed and room.public_id and sender.is_owner):
            return
        # A screen could also take a seat first, and would then outrank a creator who only watches.
        is_protected = sender.id in room.watchers or person.is_connected
        if is_protected and is_creator(room, person.id, self._earliest_member()):
            raise InvalidMove(f"You cannot remove {person.name}, who created this listed room.")

    def _run_batch(self, draft: Draft, batch: commands.Batch, sender: bytes | None) -> list[Outcome]:
        """Run at least one move, and then as many as fit. Each is accepted or rejected on its own."""
        outcomes: list[Outcome] = []
        answer_size = 0
        for move in batch.moves:
            before = draft.room
            draft.fire_timers()  # the previous move may have started one that is due at once
            outcome = draft.attempt(partial(self._dispatch, draft, move, sender))
            answer_size += len(encode(outcome))
            if outcomes and answer_size > PAYLOAD_MAX:
                draft.room = before
                break
            outcomes.append(outcome)
            if draft.pace.elapsed_s() >= draft.pace.batch_s or draft.has_many_events():
                break
        return outcomes

    def _run_host_command(self, draft: Draft, command: HostCommand) -> object:
        match command:
            case commands.Members():
                seating.update_members(draft, command.people)
            case commands.Enter():
                self._enter(draft, command)
            case commands.Absent():
                draft.room = replace(draft.room, absent_members=command.count)
            case commands.Expire():
                claims.withdraw(draft, command.key)
                seating.stop_waiting(draft, command.key)
            case commands.BotMove():
                if not 0 <= command.seat < len(draft.room.players):
                    raise InvalidMove("There is no such seat.")
                return _run_move(draft, command.move, draft.room.players[command.seat])
            case _:
                assert_never(command)
        return None

    def _enter(self, draft: Draft, command: commands.Enter) -> None:
        if draft.room.find(command.member_id) is not None:
            return  # the member has only restarted
        if command.plays and self._checks_places:
            seating.check_place(draft)
        seating.admit(draft, Player(NO_SEAT, command.name, command.member_id), plays=command.plays)


def _run_player_command(draft: Draft, command: PlayerCommand, player: Player) -> object:
    if isinstance(command, OwnerCommand):
        return _run_owner_command(draft, command, player)
    match command:
        case commands.Move():
            return _run_move(draft, command, player)
        case commands.Ready():
            next_match = draft.room.match + 1
            _require_no_match(draft)
            draft.room = draft.room.updated(replace(player, is_ready=command.is_ready))
            seating.start_if_ready(draft)
            if command.is_ready:
                return next_match
        case commands.PlayAgain():
            draft.room = gathering.play_again(draft.room, command.match, player.id)
            seating.start_if_ready(draft)
        case commands.Watch():
            seating.set_watching(draft, player, command.is_watching)
            seating.try_to_start(draft)
        case commands.AnnounceGateway():
            guests.announce_gateway(draft, command, player)
        case commands.Leave():
            if not player.is_guest:
                raise InvalidMove(MALFORMED)
            guests.remove(draft, player)
        case commands.Outdated():
            raise InvalidMove(OUTDATED)
        case commands.WatcherTick():  # the proposer passes this on only if some members do not know watching
            raise InvalidMove(MALFORMED)
        case _:
            assert_never(command)
    return None


def _run_owner_command(draft: Draft, command: OwnerCommand, player: Player) -> object:
    if not player.is_owner:
        raise InvalidMove(f"Only the {draft.schema.noun}'s owner can do that.")
    match command:
        case commands.Start():
            _require_no_match(draft)
            seating.start(draft)
            return draft.room.match
        case commands.StartServer():
            draft.room = gathering.start(draft.room, command.match)
        case commands.ListRoom():
            draft.room = replace(draft.room, is_listed=True)
            seating.start_if_ready(draft)
        case commands.AddBot():
            _require_no_match(draft)
            seating.add_bot(draft, command.name)
            seating.start_if_ready(draft)
        case commands.RemoveBot():
            seating.remove_bot(draft, command.bot_id)
            seating.start_if_ready(draft)
        case commands.Ban():
            _ban(draft, draft.room.find(command.player_id), player)
        case commands.AnswerClaim():
            claims.answer(draft, command, player)
        case _:
            assert_never(command)
    return None


def _run_move(draft: Draft, move: commands.Move, player: Player) -> Plain | None:
    room = draft.room
    methods = draft.schema.methods["move"]
    method = methods.get(move.name)
    if method is None:
        raise InvalidMove(f"Unknown move {move.name!r:.60}; the moves are: {', '.join(methods)}.")
    if method.is_lobby_move:
        return _run_lobby_move(draft, method, move.arguments, player)
    if move.match > room.match or not room.match:
        raise InvalidMove("The match has not started.")
    if move.match < room.match or room.phase != "playing":
        raise InvalidMove("The match is over.")
    if player.is_spectator:
        raise InvalidMove("Spectators cannot make moves.")
    return draft.call_move(method, player, move.arguments)


def _run_lobby_move(draft: Draft, method: Method, arguments: bytes, player: Player) -> Plain | None:
    if draft.room.phase == "playing" and not method.during_match:
        raise InvalidMove("That is possible only before and between matches.")
    value = draft.call_move(method, draft.room.as_current(player, draft.game), arguments)
    seating.try_to_start(draft)  # `setup` may have refused the earlier choices
    return value


def _ban(draft: Draft, person: Player | None, owner: Player) -> None:
    if owner.is_guest and draft.room.phase == "playing":
        _require_no_owner_away(draft.room, owner)
    draft.room = replace(
        draft.room, guest_code="", claims=()
    )  # the person has seen this code, and may have used it
    if person is not None:
        if person.is_guest:
            guests.remove(draft, person)
            return
        if owner.is_guest:
            raise InvalidMove("Only a player at a computer can remove another computer.")
        if draft.room.is_listed:  # the person could read the next code from the list
            banned = (*draft.room.banned, person.name)
            draft.room = replace(draft.room, banned=banned[-BANNED_MAX:])
    seating.start_if_ready(draft)


def _require_no_owner_away(room: RoomState, owner: Player) -> None:
    """A guest who is the owner only because a phone is locked could empty a seat for her own second tab."""
    for player in room.players:
        if player.id == owner.id:
            return
        if room.is_away(player):
            raise InvalidMove(f"While {player.name} is away, only a computer can remove a player from the match.")


def _require_no_match(draft: Draft) -> None:
    if draft.room.phase == "playing":
        raise InvalidMove("The match has already started.")
