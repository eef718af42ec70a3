"""`Room`: a player's handle on a running game."""

import io
import math
import threading
from collections import deque
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from types import GenericAlias
from typing import Any, Concatenate, Literal, Self
from unicodedata import normalize

from failover import Choice, Interruption, Prompt, UsageError
from failover.rooms.codes import cleaned_name
from failover.rooms.events import Paused, RoomClosed, RoomEvent, SeatRequested
from failover.rooms.game import (
    NO_SEAT,
    GameContext,
    InvalidMove,
    Player,
    has_guests,
)
from failover.rooms.player import handover, kicking
from failover.rooms.player.computers import Computer, list_computers, next_host_name
from failover.rooms.player.connectivity import continue_together
from failover.rooms.player.frame import Frame, Reader
from failover.rooms.player.link import Link, MemberTask
from failover.rooms.player.notifier import CALLBACK_WORKER
from failover.rooms.player.outbox import Call
from failover.rooms.protocol import commands
from failover.rooms.reply import Reply
from failover.rooms.rules.context import RESULT
from failover.rooms.rules.schema import Schema
from failover.rooms.threads.catch_up import CatchUp
from failover.worlds import VARIABLE_LOCK, show_clock
from failover.worlds.annotated.conversion import Mismatch


class Room[View, Lobby = Any, Live = Any]:
    """This player's connection to a room. `create_room`, `join_room`, `resume_room` and `open_room` return one.

    Call `poll` once per frame. It returns the new events, and updates `view`, `lobby`, `phase`, `players` and
    `result`. Getting a `Reply`'s result updates them too, even from a callback in another thread, so a game that
    does this should read `view` only once per frame. No method blocks, except `close`, `leave`, and `poll` with a
    timeout. With `stored` variables, any `poll` can wait 50 ms for a running move. Any thread may send moves.

    In annotations, write `Room[YourView]`, `Room[YourView, YourLobby]` or `Room[YourView, YourLobby, YourLive]`.
    """

    __class_getitem__ = classmethod(GenericAlias)  # type: ignore[var-annotated]  # accepts fewer than three types

    def __init__(
        self, schema: Schema, link: Link, close: Callable[[bool], None], catch_up: CatchUp | None = None
    ) -> None:
        self._schema = schema
        self._link = link
        self._close = close
        self._catch_up = catch_up
        self._callback_worker = CALLBACK_WORKER.get()
        self._lock = threading.Lock()
        self._reader = Reader(schema, link.inbox)
        self._unread: deque[RoomEvent] = deque()
        """The events that `events` has polled but not yet yielded."""
        self._notices: list[RoomEvent] = []
        """The library's events that are waiting for the frame to advance."""
        self._listeners: tuple[Callable[[Sequence[RoomEvent]], object], ...] = ()
        self._polling_thread: int | None = None
        self._interruption = link.connectivity.shown_status
        self._refresh()

    # --- reading ---

    def poll(self, timeout: float = 0.0) -> list[RoomEvent]:
        """Update the room's properties, and return the events since the last call.

        While a program has not polled for two seconds, the room also prints pauses and splits on standard error.
        If the room's thread is behind, as when the game holds the GIL between frames, this call lets it run for up
        to 12 ms. If `view` needs `stored` variables, the host keeps its previous state during a slow move.

        Args:
            timeout: If there are no events, wait up to this many seconds for one. With `math.inf`, a closed room
                returns at once.
        """
        if timeout == math.inf and self.is_closed:
            timeout = 0.0
        has_paused = self._catch_up is not None and self._catch_up.pause()
        change = self._link.notifier.next_change() if timeout > 0 else None
        events = self._take_events(is_paced=change is None, has_paused=has_paused)
        if change is None or events:
            return events
        with suppress(TimeoutError):
            change.result(timeout)
        return self._take_events()

    def events(self) -> AsyncIterator[RoomEvent]:
        """Return an iterator for `async for`, which replaces `poll` in trio and asyncio. It ends on closing."""
        return EventIterator(self._take_events, lambda: self.is_closed, self._link, self._unread)

    def add_listener(self, listener: Callable[[Sequence[RoomEvent]], object]) -> None:
        """Also pass the events of `poll` and `events` to a function, so that an overlay need not take them.

        The polling thread calls it after each update of the room's properties, even if there are no events.
        """
        self._listeners += (listener,)

    @property
    def view(self) -> View | None:
        """What `Game.view` returns for this player, or None until the first match starts."""
        if self._frame.room.match:
            show_clock(self._schema.codec.clocked, self._link.publisher.room_time)
        view: View | None = self._frame.view
        return view

    @property
    def view_time(self) -> float:
        """The value of `ctx.time` when the host computed `view`, for interpolating between views.

        With streamed ticks, a host migration can set it back together with the view.
        """
        room = self._frame.room
        return room.clock.read(room.time)

    @property
    def lobby(self) -> Lobby:
        """A copy of the state that outlasts matches, or None if the game has no `Game.lobby_type`.

        It holds its defaults while the phase is "connecting".
        """
        lobby: Lobby = self._frame.lobby
        return lobby

    @property
    def live(self) -> dict[int, Live]:
        """The latest value that each connected player has passed to `publish`, by their seat in `players`.

        This player is included, and one who has published nothing is missing. The values change without `poll`,
        and cause no event.
        """
        self._link.live.subscribe()
        return self._schema.decode_live(self.players, self._link.live.latest(self._link.id))

    @property
    def match(self) -> int:
        """The number of the current or latest match: 1 for the first, and 0 before that."""
        return self._frame.room.match

    @property
    def phase(self) -> Literal["lobby", "playing", "over", "connecting"]:
        """The phase: "lobby" before the first match, and then "playing" or "over".

        A resumed room is "connecting" until enough of its players are back; see `Paused`.
        """
        return self._frame.room.phase if self._frame.room.revision else "connecting"

    @property
    def result(self) -> Any:
        """The value that was passed to `ctx.end`, or None unless the phase is "over"."""
        return RESULT.load(self._frame.room.result)

    @property
    def players(self) -> tuple[Player, ...]:
        """The players, indexed by seat."""
        return self._frame.room.players

    @property
    def lineup(self) -> tuple[Player, ...]:
        """Who would play if a match started now, with the seats that they would get.

        Show this between matches, when `players` still lists those of the last match, to which `view` refers.
        """
        return self._frame.room.next_players(self._schema.game)

    @property
    def absent(self) -> tuple[Player, ...]:
        """The disconnected people who hold a seat but are not in `lineup`. There are none during a match.

        Show them below `lineup`, so that the owner can see why the room is full, and `kick` them.
        """
        return self._frame.room.absent(self._schema.game)

    def is_away(self, player: Player) -> bool:
        """Return whether a player is a guest who has been disconnected for less than `Game.guest_away_s`."""
        return self._frame.room.is_away(player)

    @property
    def seat_requests(self) -> tuple[SeatRequested, ...]:
        """The phones and screens that await `approve` or `decline`, oldest first. Only an owner has any.

        Until your program uses this property, the library prints each request on the terminal.
        """
        return self._link.seat_requests.show(self._frame.room, self._link.id)

    @property
    def spectators(self) -> tuple[str, ...]:
        """The names of those who are connected but not in `players`.

        They get any free seats in the next match, unless they have chosen to `watch`.
        """
        return self._frame.spectators

    @property
    def player(self) -> Player:
        """This player, as in `players` during a match and in `lineup` at other times, or else as a spectator."""
        frame = self._frame
        link = self._link
        return frame.room.as_current(frame.me or Player(NO_SEAT, link.name, link.id), self._schema.game)

    @property
    def seat(self) -> int | None:
        """This player's seat, or None for a spectator."""
        me = self._frame.me
        return None if me is None or me.seat == NO_SEAT else me.seat

    @property
    def is_owner(self) -> bool:
        """Whether this player may call `start`, `add_bot` and `kick`."""
        return self._frame.me is not None and self._frame.me.is_owner

    @property
    def is_host(self) -> bool:
        """Whether this computer is the host right now. Games need this only for display."""
        member = self._link.member
        return member is not None and member.is_host

    @property
    def host_name(self) -> str:
        """The name of the player whose computer is the host, or "" while the room is connecting or paused."""
        host = self._link.connectivity.host
        return "" if host is None else host.name

    @property
    def next_host_name(self) -> str:
        """The name of the player whose computer is first in line to replace the host, or "" if there is none."""
        return next_host_name(self._link)

    @property
    def computers(self) -> tuple[Computer, ...]:
        """Every computer that may become the host, including this one, with its fitness and ping.

        It is empty until the room connects. The values change without `poll`, and cause no event.
        """
        return list_computers(self._link)

    @property
    def failures_survived(self) -> int:
        """How many computers can lose power, freeze or lose their connection at once without pausing the game.

        The value is 0 with fewer than three computers, and when one computer is the only link between the others.
        It can be 0 for a few seconds after a player joins or leaves, so warn the players only if it stays there.
        """
        member = self._link.member
        if member is None:
            return 0
        return max(0, member.failures_survived)

    @property
    def survives_crash(self) -> bool:
        """Whether the game would continue if it crashed or was killed on any one computer.

        Two computers are enough, because a computer that keeps running reports the crash to the other. The value
        can be False for about a second after a player joins or leaves.
        """
        member = self._link.member
        return member is not None and member.survives_crash

    @property
    def is_paused(self) -> bool:
        """Whether this player's moves must wait, usually for missing players; see `Paused`."""
        return self._link.connectivity.paused is not None

    @property
    def pause(self) -> Paused | None:
        """The event that describes the current pause, or None. To show it, use `prompt`."""
        return self._link.connectivity.paused

    @property
    def prompt(self) -> Prompt[Reply[None]] | None:
        """What to show about a pause or a split, with the player's choices, or None. Draw it in every frame.

        Like `view`, it is updated by `poll`, but its countdown causes no event. In a program that never polls, it
        is always current. Once the room is closed, it is None if this program closed it. Otherwise, as after a
        kick, it has the reason and no choices.
        """
        if self.is_closed:
            closed = self._link.notifier.closed_from_outside
            return None if closed is None else Prompt(str(closed), (), seconds_left=None, is_urgent=True)
        status = self._interruption if self._link.notifier.polls else self._link.connectivity.shown_status
        return self._prompt_for(status)

    @property
    def is_clock_stopped(self) -> bool:
        """Whether the rules have stopped the ticks and timers; see `GameContext.stop_clock`."""
        return self._frame.room.clock.is_stopped

    @property
    def is_split(self) -> bool:
        """Whether other players have their own copy of this game; see `Split`."""
        return bool(self._link.connectivity.split)

    @property
    def is_closed(self) -> bool:
        """Whether the room has been closed, by this program or because the player was kicked."""
        return self._link.notifier.is_closed

    @property
    def code(self) -> str:
        """A short code, such as K7QF-3MDA, with which players on the same network can join.

        If the room uses a relay, the code has three groups, as in T9XB-K7QF-3MDA, and also works over the
        internet. Its last two groups are the code for the local network.

        The code stays valid when the host changes. It is replaced after a kick, a day or 64 uses, but earlier
        codes still reopen a player's saved room. While a resumed room is paused, this is its last code. If this
        computer cannot offer short codes, the value is the ticket.
        """
        return self._link.invitation.code_or_ticket

    @property
    def ticket(self) -> str:
        """A long invitation to paste into a chat. It works from any network that can reach one of the players."""
        return self._link.invitation.ticket

    @property
    def url(self) -> str:
        """The address at which guests on this network can join, such as http://192.168.1.5:8350/kqfmdxz.

        It needs `Game.guests`, and is empty while the room is connecting. Each computer has its own address, which
        changes shortly after a kick. Until your program uses `url` or `qr_code`, the library prints both on the
        terminal. The option `guest_url` replaces the part before the code.
        """
        if not has_guests(self._schema.game):
            raise UsageError(f"a room has a url only if its game sets {self._schema.qualified('guests')} = True")
        return self._link.guest_url.show()

    @property
    def url_problem(self) -> str:
        """A sentence on why phones probably cannot open `url`, or "". Show it in place of the QR code."""
        return self._link.guest_url.show_problem()

    def qr_code(self, scale: int = 8) -> bytes:
        """Return `url` as a QR code in a PNG image, with `scale` pixels for each square."""
        import segno  # noqa: PLC0415  # most games do not need this import

        image = io.BytesIO()
        # Pure black would give a 1-bit grayscale image, which pyglet's own PNG decoder shows as a black square.
        segno.make_qr(self.url).save(image, kind="png", scale=scale, dark="#111")
        return image.getvalue()

    @property
    def reach(self) -> Literal["internet", "lan", "nowhere"]:
        """Where `code` works, as far as this computer can tell. Show it next to the code.

        It is "internet" while this computer is connected to the room's relay, and otherwise "lan". It is "nowhere"
        while the room is connecting or closed. `ReachChanged` reports why the relay is unavailable.
        """
        return "nowhere" if self._link.notifier.is_closed else self._link.invitation.reach

    def time_left[**Arguments](
        self,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], None],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> float | None:
        """Return the seconds until a timer fires, or None if it is not running: `time_left(Cards.out_of_time)`."""
        timer = self._schema.find("timer", method)
        arguments = timer.encode_arguments(args, kwargs)
        latest = self._link.publisher.latest
        if latest is None:
            return None
        return latest.room.time_left(timer.name, arguments, self._link.publisher.room_time())

    # --- acting ---

    def send[**Arguments, Result](
        self,
        method: Callable[Concatenate[Any, Any, GameContext, Arguments], Result],
        /,
        *args: Arguments.args,
        **kwargs: Arguments.kwargs,
    ) -> Reply[Result]:
        """Send a move: `room.send(Cards.play, card=7)`. Returns at once, with a future for the return value.

        A player's moves are applied in order, each exactly once, even if the host changes. Moves that are waiting
        are sent together, so a slow link does not limit their rate. A move that is invalid,
        has arguments of the wrong type, or is larger than 60,000 bytes causes a `MoveRejected` event.

        A move belongs to the match that `view` shows, or to the one that this player has since asked for with
        `ready` or `start`. It is rejected in any other match.
        """
        move = self._schema.find("move", method)
        try:
            arguments = move.encode_arguments(args, kwargs)
        except Mismatch as error:
            return self._rejected(move.name, str(error))
        command = commands.Move(self._frame.room.match, move.name, arguments)
        return self._send(move.name, command, move.result.load)

    def publish(self, value: Live) -> None:
        """Replace this player's value in everyone's `live`, such as the held keys. Call it in every frame.

        The value goes straight to the other computers, even during a host migration. It is not saved, and the
        others may skip values, but they end up with the latest one. The rules see it in `ctx.live`.

        Raises:
            UsageError: The value does not match `Game.live_type`, or takes more than 500 bytes.
        """
        self._link.live.publish(self._schema.live.encode(value))

    def ready(self, is_ready: bool = True) -> Reply[None]:
        """Mark this player as ready for the next match. After a match, this asks for a rematch.

        The match starts when everyone in `lineup` is ready and there are at least `Game.min_players`. Those who
        are `absent` at that moment become spectators.
        """
        return self._send("ready", commands.Ready(bool(is_ready)))

    def start(self) -> Reply[None]:
        """Start the next match without waiting for everyone to be ready. Only the owner can do this."""
        return self._send("start", commands.Start())

    def watch(self) -> Reply[None]:
        """Give up the seat between matches, and stay as a spectator who gets none until `take_seat`.

        This needs one of the `Game.max_spectators` places. To enter a room that way, pass `plays=False`.
        """
        return self._send("watch", commands.Watch(True))

    def take_seat(self) -> Reply[None]:
        """Take a free seat after `watch`. During a match, this needs `Game.join_in_progress`."""
        return self._send("take_seat", commands.Watch(False))

    def add_bot(self, name: str = "Bot") -> Reply[None]:
        """Give a free seat to a bot; see `Game.run_on_host`. Only the owner can do this, between matches."""
        cleaned = cleaned_name(name) if isinstance(name, str) else ""
        if not (1 <= len(cleaned) <= 64 and normalize("NFKC", cleaned).isprintable()):
            return self._rejected(
                "add_bot", f"A bot's name must be 1 to 64 printable characters, got {name!r:.80}."
            )
        return self._send("add_bot", commands.AddBot(cleaned))

    def kick(self, seat: int | str | Player) -> Reply[None]:
        """Remove another player, a spectator, a bot or the witness for good. Only the owner can do this.

        A listed room also refuses that name from then on, because anyone can read its code from the list.

        Args:
            seat: An item of `players`, `lineup` or `absent`, a name, or a seat. The numbers after the last seat
                refer to `spectators`, in order. "witness" or its name refers to the witness, unless a person has
                that name. The case and spacing of a name matter only if several people have similar ones.
        """
        player = kicking.find_player(self._frame.room, seat, self._link.id)
        witness = kicking.find_witness(self._link.member, seat)
        if witness is not None and player is not None and player.name != seat:
            player = None  # an exact name wins
        if player is not None and player.is_bot:
            return self._send("kick", commands.RemoveBot(player.id))
        if player is not None and player.is_guest:
            return self._send("kick", commands.Ban(player.id))
        target = player or witness
        if target is None:
            which = f"in seat {seat}" if isinstance(seat, int) else f"named {getattr(seat, 'name', seat)!r}"
            return self._rejected("kick", f"There is no other player {which}.")
        return self._spawn("kick", partial(kicking.remove_member, self._link, target.id))

    def hand_over(self, player: str | Player | Computer) -> Reply[None]:
        """Make another player's computer the host. Only the host can do this.

        The reply completes once that computer has taken over. If it cannot, `MoveRejected` gives the reason.

        Args:
            player: A name, or an item of `players` or `computers`.
        """
        return self._spawn("hand_over", partial(handover.hand_over, self._link, player))

    def approve(self, request: SeatRequested) -> Reply[None]:
        """Give a guest's seat, and with it the guest's view, to the phone that has asked for it.

        Everyone gets a `SeatMoved` event, and the phone that had the seat can take it back. If
        `request.is_screen`, this makes that screen an owner instead.
        """
        return self._send("approve", commands.AnswerClaim(request.id, True))

    def decline(self, request: SeatRequested) -> Reply[None]:
        """Refuse a phone's request for a guest's seat, or a screen's request to be an owner."""
        return self._send("decline", commands.AnswerClaim(request.id, False))

    def continue_alone(self) -> Reply[None]:
        """End a pause without the missing players, who count as disconnected until they return.

        The players who are present continue together, from the newest of their copies. That copy lacks any moves
        that only the missing players received. They keep those, and any that they make later, so both sides may
        get a `Split` event when they meet again.
        """
        if not self.is_paused:
            return self._rejected("continue_alone", "The game is not paused.")
        return self._spawn("continue_alone", continue_together)

    def rejoin(self) -> Reply[None]:
        """End a `Split` by giving up this copy of the game, and joining that of the first player in the event.

        This player gets their seat back. `MovesDiscarded` then reports the moves that only this copy had, and
        moves that are still waiting to be sent are rejected. This copy may be paused, but the other one must be
        running. The other players on this side decide for themselves.
        """
        if not (split := self._link.connectivity.split):
            return self._rejected("rejoin", "The game is not split.")
        if not split[0].has_host:
            return self._rejected(
                "rejoin", f"{split[0].name}'s game is paused. You can join it once it continues."
            )
        return self._spawn("rejoin", partial(self._link.connectivity.rejoin, split[0].generation))

    def close(self) -> None:
        """Send any pending moves, and those that their callbacks send, and disconnect. A `with` block does this.

        During a match, the player keeps the seat, and can return with `join_room` or `resume_room`. If the game
        has a `Game.lobby_type`, that also holds after a match, so that a series can continue on another day. A
        screen keeps its place as long as a guest would. In any other case, the player leaves the room, as with
        `leave`.
        """
        self._close(False)

    def leave(self) -> None:
        """Give up the seat for good, close the room, and delete its saved copy.

        If the others cannot confirm this, they may need the copy in order to resume, so it is only hidden from
        `saved_rooms`, and deleted after a year.
        """
        self._close(True)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # --- internals ---

    @property
    def _frame(self) -> Frame:
        return self._reader.frame

    def _send(
        self, name: str, command: commands.Command, load: Callable[[object], object] = lambda _: None
    ) -> Reply[Any]:
        reply: Reply[Any] = Reply(self._refresh, self._callback_worker)
        self._link.outbox.send(Call(name, command, reply, load, self._shown_run()))
        return reply

    def _shown_run(self) -> int:
        """Return `Call.run`. A program that neither polls nor reads the view cannot be showing an old copy."""
        latest = self._link.publisher.latest
        if latest is None or self._link.notifier.polls or self._frame.was_read:
            return self._reader.run
        return latest.run

    def _divert_printing(
        self, screen: Callable[[list[RoomEvent], Prompt[Reply[None]] | None], None] | None
    ) -> None:
        """Let `failover.ui` show what `poll` says is printed. It gets those events, and the current prompt."""
        self._link.notifier.screen = screen and (lambda events: screen(events, self._latest_prompt()))

    def _latest_prompt(self) -> Prompt[Reply[None]] | None:
        return self.prompt if self.is_closed else self._prompt_for(self._link.connectivity.shown_status)

    def _prompt_for(self, status: Interruption) -> Prompt[Reply[None]] | None:
        prompt = status.prompt(self._choose)
        if prompt is not None and status.is_quorum_lost:
            return replace(prompt, ticket=self._link.connectivity.return_ticket)
        return prompt

    def _choose(self, choice: Choice[Reply[None]]) -> Reply[None]:
        return self._spawn(choice.name, partial(self._link.connectivity.choose, choice))

    def _spawn(self, name: str, task: MemberTask) -> Reply[None]:
        reply: Reply[None] = Reply(self._refresh, self._callback_worker)
        self._link.spawn(name, task, reply)
        return reply

    def _rejected(self, name: str, reason: str) -> Reply[Any]:
        reply: Reply[Any] = Reply()
        self._link.notifier.reject(name, reply, InvalidMove(reason))
        return reply

    def _refresh(self, *, is_paced: bool = False, has_paused: bool = False, may_defer: bool = False) -> bool:
        """Advance to the latest state, and queue the events that lead to it. Return False if that was deferred.

        A view that needs the stored variables must wait for a running move. It is therefore computed now, before
        another move starts. If a slow one is running, a poll defers, but a reply must still show its own move.
        """
        with self._lock:
            self._interruption = self._link.connectivity.shown_status
            publisher = self._link.publisher
            if not is_paced:
                latest = publisher.latest
            elif has_paused:
                latest = publisher.spread(self._reader.serial)
            else:
                latest = publisher.paced()
            if latest is None:
                return True
            is_new = latest.serial > self._reader.serial
            if not is_new and self._frame.has_view:
                return True
            advance = partial(self._reader.advance, latest.room, self._link.id, latest.run, latest.serial)
            if not self._reader.needs_variables or threading.get_ident() != self._polling_thread:
                advance()
                return True
            with VARIABLE_LOCK.held_unless_busy(self._link.notifier.wake_reader) as is_held:
                if may_defer and is_new and not is_held:
                    return False
                advance()
                if is_held:
                    self._frame.compute_view()
            return True

    def _take_events(self, *, is_paced: bool = False, has_paused: bool = False) -> list[RoomEvent]:
        """Only a caller that polls in every frame may be paced, because a held state wakes nothing."""
        with self._lock:
            self._polling_thread = threading.get_ident()
            notices = self._notices + self._link.notifier.take_events()
            self._notices = []
        # The state must be at least as new as the notices.
        is_open = not self._link.notifier.is_closed
        if not self._refresh(is_paced=is_paced and not notices, has_paused=has_paused, may_defer=is_open):
            with self._lock:
                self._notices[:0] = notices
            notices = []
        with self._lock:
            events, state_changed = self._reader.take()
        if notices and isinstance(notices[-1], RoomClosed):  # no event may follow this one
            events = [*events, *notices[:-1], *state_changed, notices[-1]]
        else:
            events = [*events, *notices, *state_changed]
        for listener in self._listeners:
            listener(events)
        return events


class EventIterator[Event]:
    """The iterator that `Room.events` returns. Unlike an async generator, it can be abandoned safely."""

    def __init__(
        self, take: Callable[[], list[Event]], is_closed: Callable[[], bool], link: Link, unread: deque[Event]
    ) -> None:
        self._is_closed = is_closed
        self._take = take
        self._link = link
        self._unread = unread

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        while not self._unread:
            change = self._link.notifier.next_change()
            is_closed = self._is_closed()
            self._unread.extend(self._take())
            if self._unread:
                break
            if is_closed:
                raise StopAsyncIteration
            await change
        return self._unread.popleft()
