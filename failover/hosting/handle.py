"""`Hosting`: the handle of a program that has its own server."""

import math
import re
from collections import deque
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any, Self

from failover import (
    BecomeHost,
    Choice,
    Epoch,
    HostChanged,
    NotHost,
    Prompt,
    StopHost,
    UsageError,
    rooms,
)
from failover.events import mark_for_fitness
from failover.hosting.arguments import checked_ending
from failover.hosting.availability import describe_resignation
from failover.hosting.ending import EndPhase
from failover.hosting.locator import Destination, HostUnavailable
from failover.hosting.period import Period, refused_end
from failover.hosting.restarts import request_restart
from failover.hosting.role import HostRole, Notice
from failover.hosting.world import Keeper
from failover.logs import player_logger
from failover.raft.effects import StopReason
from failover.rooms import Computer, Reply, Room
from failover.worlds import show_clock

log = player_logger()

LEASE_GRACE_S = 0.5
"""How long a poll leaves it to the room's thread to end a period whose lease has run out."""
SAVE_ERRORS_MAX = 20
"""How many different causes of failing saves are logged."""

HostingEvent = (
    BecomeHost
    | StopHost
    | HostChanged
    | HostUnavailable
    | rooms.PlayerChanged
    | rooms.PhaseChanged
    | rooms.Paused
    | rooms.Resumed
    | rooms.Split
    | rooms.SplitEnded
    | rooms.MovesDiscarded
    | rooms.MoveRejected
    | rooms.EventsMissed
    | rooms.PlayerRefused
    | rooms.ReachChanged
    | rooms.RulesDiffer
    | rooms.RoomClosed
)
"""Any event that `Hosting.poll` returns. `str(event)` is a sentence for the player."""
_Listener = Callable[[Sequence[HostingEvent]], object]


class _NoAddress(UsageError, AttributeError):
    """Lets `hasattr` and `getattr` treat `Hosting.address` as missing."""


class Hosting:
    """This computer's part in hosting a game. `share_hosting` and `open_hosting` return one.

    Call `poll`, `load` and `resign` in one thread. Any thread may call the other methods. Only `close`, `leave`,
    and `poll` with a timeout wait for the network.

    With `server`, the script loads and saves, so `load`, `save`, `end` and `resign` do not apply, and there is
    no `BecomeHost` or `StopHost`. `HostChanged` then means that a server can be reached, which may be a new one.
    """

    def __init__(self, room: Room[Any], role: HostRole, keeper: Keeper) -> None:
        self._room = room
        self._role = role
        self._keeper = keeper
        self._unread: deque[HostingEvent] = deque()
        self._listeners: tuple[tuple[_Listener, bool], ...] = ()
        """Each function, and whether it receives the warnings."""
        self._logged: set[HostUnavailable] = set()
        self._save_errors: set[str] = set()
        self._lease_lost_at = math.inf

        # What the events so far have reported. A poll reports the difference from the role's values, so a
        # slow reader skips whatever is already over.
        self._period: Period | None = None
        self._destination: Destination | None = None
        self._problem: HostUnavailable | None = None
        self._notice: Notice | None = None
        self._is_closed = False
        self._final_text = ""
        """The text of the end, once `poll` has returned it. The room is still open then."""
        show_clock(keeper.codec.clocked, self._room_time)

    def poll(self, timeout: float = 0.0) -> list[HostingEvent]:
        """Return the events since the last call. Call it in every frame, or the host role moves on.

        `BecomeHost` and `StopHost` alternate. `HostChanged` means that the client must connect to `host_address`.
        It follows this computer's own `BecomeHost` unless the program resigns, and is repeated after an outage or
        a change of address.

        Args:
            timeout: If there are no events, wait up to this many seconds for one. With `math.inf`, a closed game
                returns at once.
        """
        deadline = self._role.clock() + timeout
        while True:
            change = self._role.link.next_change() if timeout > 0 else None
            is_over = timeout == math.inf and self._is_over()
            events = self._take_events()
            left_s = deadline - self._role.clock()
            if events or change is None or left_s <= 0 or is_over:
                return events
            with suppress(TimeoutError):
                change.result(left_s)

    def events(self) -> AsyncIterator[HostingEvent]:
        """Return an iterator for `async for`, which replaces `poll` in trio and asyncio. It ends on closing."""
        return self._role.link.iterate_events(self._take_events, self._is_over, self._unread)

    def add_listener(self, listener: Callable[[Sequence[HostingEvent]], object], *, warnings: bool = True) -> None:
        """Also pass the events of `poll` and `events` to a function; see `Room.add_listener`.

        Args:
            warnings: Pass False if you draw `prompt`, to leave out the `MoveRejected` events that only repeat it.
                `HostUnavailable` is then no longer logged either.
        """
        self._listeners += ((listener, warnings),)

    def load(self) -> Any:
        """Return a new copy of the saved world, or None if nothing was ever saved. Call it on each `BecomeHost`.

        The world includes every save that was confirmed before that event, and this server's own saves since. The
        call also assigns the variables that `stored` names.

        Raises:
            NotHost: The call is not between `BecomeHost` and `StopHost`, so the copy could be out of date.
            WrongVersion: This program cannot read the save, which is left unchanged.
        """
        period = self._period
        if period is None:
            raise NotHost("only the host has the latest world; call load() when poll() returns BecomeHost")
        return self._keeper.load(period.saves)

    def save(self, world: object, epoch: Epoch) -> Reply[None]:
        """Capture the world, and replicate its changes in the background. Call it after each move.

        The reply completes once this save or a newer one is committed, so that every later host loads it. If this
        server stops being the host first, the reply fails, and `StopHost` follows. The error is `NotHost` if the
        save had no effect, or `OutcomeUnknown` if the next host may have it. A save is sent at once if the program
        waits for its reply or checks it. Otherwise, ten are sent each second.

        A server whose saves make no progress for five seconds gets `StopHost`, as when a disk is full.

        Args:
            world: Plain data, bytes, or objects of the `state_types`. No other thread may change it meanwhile.
            epoch: The `BecomeHost.epoch` for which this server was started.

        Raises:
            UsageError: The world is None, cannot be stored or exceeds 10 MB, or this server has not called `load`.
                The error is also logged, and every player's `prompt` has a warning until a save succeeds.
        """
        with self._keeper.lock:
            period = self._period
            if isinstance(epoch, Epoch) and period is not None and period.epoch != epoch:
                period = None
            try:
                _check_epoch(epoch)
                reply = self._keeper.save(world, None if period is None else period.saves)
            except Exception as error:  # many servers ignore it, or lose only the thread that saves
                if period is not None:
                    period.cannot_save = True
                    self._log_failed_save(error)
                raise
            if period is not None:
                period.cannot_save = False
            return reply

    def save_if_due(self, world: object, epoch: Epoch) -> None:
        """Like `save` about ten times a second; otherwise, return at once. A game loop calls it in every frame.

        It confirms nothing, and a skipped change is saved only by a later call. Use it only in a loop that never
        stops ticking, and call `save` before `end`, `resign` or `close`.
        """
        period = self._period
        if period is None or period.epoch != epoch or self._keeper.claim_frame(period.saves):
            self.save(world, epoch)

    def end(self, text: str, epoch: Epoch) -> Reply[None]:
        """End the game for good, after the saves so far.

        The reply completes once the end is committed, so that no other server starts. A second later, this one
        gets `StopHost`, and each player gets `text` as the prompt, and `RoomClosed`. The reply can fail like that
        of `save`, and the next server must then call `end` again.

        Args:
            text: One paragraph of up to 1,000 characters, such as "Ada wins." Only the first call counts.
            epoch: The `BecomeHost.epoch` for which this server was started.
        """
        text = checked_ending(text)
        _check_epoch(epoch)
        period = self._period
        return refused_end() if period is None or period.epoch != epoch else period.end(text)

    def resign(self, reason: object = "") -> None:
        """Give up the host role, for example because the server's port is taken. `StopHost` follows.

        Pending saves are committed first. If no other computer can serve, they take turns every two seconds.

        Args:
            reason: A string or an exception, which the waiting players see.
        """
        period = self._period
        if period is not None and not period.stop_reason:
            self._role.resign(period, describe_resignation(reason))

    def hand_over(self, player: str | Computer) -> Reply[None]:
        """Move the server to another player's computer. Only the host can do this.

        The saves so far are committed first, and `StopHost` follows. The reply completes once that computer is the
        host. If it cannot take over, `MoveRejected` gives the reason.

        Args:
            player: A name, a `player_id`, or an item of `computers`.
        """
        return self._room.hand_over(player)

    def restart_server(self) -> Reply[None]:
        """Replace the server with a new one, on another computer if one can serve. Any player can do this.

        This is the way out of a hang that the library cannot detect, such as a deadlock. The next server loads the
        last save. With `server`, the computers that have given up on the script also try again.

        The reply completes once there is a new host. If that fails, `MoveRejected` gives the reason.
        """
        return self._spawn("restart_server", lambda: request_restart(self._role.link, self._role.locator))

    @cached_property  # unlike a property, this lets a program assign an `address` of its own
    def address(self) -> tuple[str, int]:
        """With `server`, the loopback address at which the client reaches the current server, by TCP or UDP.

        It stays the same while the game is open. A connection belongs to one server, so reconnect when it closes.
        After a few seconds without a server, connections are closed at once, and `prompt` explains why. Once
        the game is closed, as after a kick, no connection reaches a server.
        """
        raise _NoAddress('only share_hosting(..., server="server.py") has an address; otherwise, use host_address')

    @property
    def host_name(self) -> str:
        """The name of the player whose computer is the host, or "" while the game is connecting or paused."""
        return self._room.host_name

    @property
    def next_host_name(self) -> str:
        """The name of the player whose computer is first in line to replace the host, or "" if there is none."""
        return self._room.next_host_name

    @property
    def host_address(self) -> str | None:
        """The host's IPv4 address as of the latest `HostChanged`, such as "192.168.1.5", or "127.0.0.1" on it.

        It is None before the first such event, and while the game's sockets have no route to the host, as when
        only a relay connects the two. The server may not be listening yet, so retry until it is.
        """
        destination = self._destination
        return None if destination is None else destination.address

    @property
    def player_id(self) -> str:
        """Identifies this player across hosts, addresses and restarts, until `leave`. It is not a secret."""
        link = self._role.link
        return link.player_id_of(link.member.id)

    @property
    def computers(self) -> tuple[Computer, ...]:
        """Every computer that may become the host, including this one. It is empty until the game connects.

        Send the addresses to clients that are not members, such as browsers, which can then try them in turn.
        """
        link = self._role.link
        addresses = {link.player_id_of(member): each for member, each in self._role.locator.addresses.items()}
        return tuple(replace(each, addresses=addresses.get(each.player_id, ())) for each in self._room.computers)

    @property
    def prompt(self) -> Prompt[Reply[None]] | None:
        """Why the player is waiting, with any choices, or None. Draw it in every frame; see `Room.prompt`.

        It can hold a warning that is not urgent: that the host's saves are failing or slow, or with `server`, that
        the previous server has failed, that a computer cannot take over, or that the connection is too slow for
        the game. With `server`, a long wait or a doubtful server adds the choice "restart", which calls
        `restart_server`. Once `has_ended` is true, it has the text of `end`.

        After `end(..., rematch=True)`, it has that text, with the choices "again" and "quit". It then describes
        the lobby, where one player has the choice "start". `PhaseChanged` announces each of these prompts.
        """
        prompt = self._running_prompt()
        text = self._final_text or self._role.ending.text
        if not text:
            return prompt
        if prompt is not None and self._role.ending.phase is EndPhase.OFFERING and not self.is_closed:
            return replace(prompt, text=f"{text} {prompt.text}", is_urgent=True)
        return Prompt(text, (), seconds_left=None, is_urgent=True)

    def _running_prompt(self) -> Prompt[Reply[None]] | None:
        if self._room.is_closed:
            return self._room.prompt
        if self._is_closed:  # under trio, the room closes a moment later
            return None
        prompt = self._room.prompt
        problem = self._shown_problem()
        notice = self._role.notice
        if prompt is not None and prompt.is_urgent:
            return prompt
        choices = (*(prompt.choices if prompt else ()), *self._restart_choices())
        if problem is not None:
            return Prompt(problem.reason, choices, seconds_left=None, is_urgent=True)
        if notice is None:
            return prompt
        if prompt is None:
            return Prompt(notice.text, choices, seconds_left=None, is_urgent=False)
        return replace(prompt, text=f"{notice.text} {prompt.text}", choices=choices)

    @property
    def name(self) -> str:
        """This player's name as in `computers`. A saved game or `failover try` may have supplied it."""
        return self._role.link.name

    @property
    def code(self) -> str:
        """The short code with which other players join; see `Room.code`."""
        return self._room.code

    @property
    def ticket(self) -> str:
        """A long invitation, which also works on networks that block the lookup of a code."""
        return self._room.ticket

    @property
    def failures_survived(self) -> int:
        """How many computers can freeze or lose their connection without a pause; see `Room.failures_survived`."""
        return self._room.failures_survived

    @property
    def survives_crash(self) -> bool:
        """Whether the game would continue if it crashed on any one computer; see `Room.survives_crash`.

        With `server`, a computer does not count once it has reported that it cannot run the script. The same goes
        for `next_host_name` and `hand_over`.
        """
        return self._room.survives_crash

    @property
    def is_closed(self) -> bool:
        """Whether this program has closed the game, or `poll` has returned `RoomClosed`, as after a kick."""
        return self._is_closed

    @property
    def has_ended(self) -> bool:
        """Whether the server has ended the game, and `prompt` has its text. `RoomClosed` follows.

        Until `close`, this computer still passes the end on to players who have missed it.
        """
        return bool(self._final_text or self._role.ending.text)

    def kick(self, player: str) -> Reply[None]:
        """Remove a player, given a name or a `player_id`. Only the owner may, whom the overlay marks.

        That is the connected player who has had a seat for longest. In a lobby, those who wait come first.
        """
        by_id = {self._role.link.player_id_of(each.id): each for each in self._room.players}
        return self._room.kick(by_id.get(player, player))

    def close(self) -> None:
        """Commit the pending saves, hand over the host role, and disconnect. A `with` block does this for you.

        On a slow link, this waits up to a minute for the saves, and five seconds for players who lag behind the
        game's end. Once the game has a save, the player keeps a copy, and can return with the same code and name.
        """
        self._is_closed = True
        self._room.close()

    def leave(self) -> None:
        """Like `close`, but give up this player's place and saved copy for good."""
        self._is_closed = True
        self._room.leave()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _spawn(self, name: str, task: Callable[[], Awaitable[None]]) -> Reply[None]:
        reply: Reply[None] = Reply(worker=self._role.link.callbacks)
        self._role.link.spawn(name, lambda member: task(), reply)
        return reply

    def _is_over(self) -> bool:
        """Return whether the next poll has the last events, if any."""
        return self._room.is_closed or bool(self._final_text)

    def _poll_room(self) -> list[HostingEvent]:
        events: list[HostingEvent] = [
            each
            for each in self._room.poll()
            if isinstance(each, HostingEvent)
            and not isinstance(each, rooms.PhaseChanged)  # the room's own match starts with the first save
            and each != rooms.EventsMissed()  # there is no `GameEvent`
        ]
        ending = self._role.ending
        if self._final_text:
            return []
        if ending.phase is EndPhase.FINAL and not self._room.is_closed and (text := ending.text):
            self._final_text = text
            return [*events, rooms.RoomClosed(text, "ended")]
        return events

    def _restart_choices(self) -> list[Choice[Reply[None]]]:
        offer = self._role.offer
        return [Choice("restart", offer.label, offer.loss, 0, lambda _: self.restart_server())] if offer else []

    def _shown_problem(self) -> HostUnavailable | None:
        return self._problem

    def _log_failed_save(self, error: Exception) -> None:
        cause = re.sub(r"\[.*?\]|\d[\d,.]*", "", str(error))  # indexes, keys and sizes vary between frames
        if cause not in self._save_errors and len(self._save_errors) < SAVE_ERRORS_MAX:
            self._save_errors.add(cause)
            log.error("cannot save the world, so the next host would load an older one: %s", error)

    def _take_events(self) -> list[HostingEvent]:
        self._role.served = self._period  # the program has handled any earlier `StopHost`
        room_events = self._poll_room()
        if room_events and isinstance(room_events[-1], rooms.RoomClosed):
            self._is_closed = True
        if self._is_closed:
            self._problem = None
            reports: list[HostingEvent | Notice] = [*self._stop_serving(), *room_events]
        else:
            reports = [*self._follow_role(), *room_events]
        events = [_as_event(each) for each in reports]
        for listener, wants_warnings in self._listeners:
            listener(events if wants_warnings else [each for each in reports if not isinstance(each, Notice)])
        return events

    def _follow_role(self) -> list[HostingEvent | Notice]:
        self._check_lease()
        events: list[HostingEvent | Notice] = []
        period = self._role.period
        if period is not None and (period is not self._period or period.stop_reason):
            events += self._stop_serving()
            if not period.stop_reason and period.host.is_running():
                self._period = self._role.served = period
                # `HostChanged` waits for the next poll. If the port is taken and the program resigns, its client
                # must not connect to the other program that listens there.
                return [*events, BecomeHost(period.epoch)]
        return [*events, *self._follow_host()]

    def _check_lease(self) -> None:
        """Stop the server even if one of the program's callbacks is blocking the room's thread."""
        if self._period is None or self._period.host.is_running():
            self._lease_lost_at = math.inf
            return
        now = self._role.clock()
        self._lease_lost_at = min(self._lease_lost_at, now)
        if now - self._lease_lost_at >= LEASE_GRACE_S:
            self._period.saves.fail(StopReason.LEASE_LOST.value)

    def _stop_serving(self) -> list[StopHost]:
        period, self._period = self._period, None
        if period is None:
            return []
        event = StopHost(period.epoch, period.stop_reason or StopReason.CLOSED.value)
        return [mark_for_fitness(event, period.has_ended_for_fitness)]

    def _follow_host(self) -> list[HostingEvent | Notice]:
        events: list[HostingEvent | Notice] = []
        destination = self._role.destination
        problem = self._role.problem
        if destination is None:
            if problem is not None:
                self._destination = None
        elif destination is not self._destination and self._agrees_with_role(destination.event):
            self._destination = destination
            events.append(destination.event)
        if problem is not None and problem != self._problem:
            events.append(problem)
            has_overlay = not all(wants_warnings for _, wants_warnings in self._listeners)
            if not has_overlay and problem not in self._logged:
                self._logged.add(problem)
                log.warning("%s", problem)
        self._problem = problem
        notice = self._role.notice
        if notice is not None and notice != self._notice:
            self._notice = notice
            events.append(notice)
        return events

    def _agrees_with_role(self, event: HostChanged) -> bool:
        if self._period is None:
            return event.host != self._role.link.member.id
        return event.epoch == self._period.epoch

    def _room_time(self) -> float:
        """Return the time for `room_clock`. The host's is exact, so no saved reading lies in the future."""
        period = self._period
        if period is not None and period.host.is_running():
            return period.host.time
        return self._role.link.time


def _check_epoch(epoch: object) -> None:
    if not isinstance(epoch, Epoch):
        raise UsageError(f"epoch must be the epoch of this server's BecomeHost event, got {epoch!r:.80}")


def _as_event(report: HostingEvent | Notice) -> HostingEvent:
    """A terminal game prints the prompt only for an event, and programs expect this one for a warning."""
    if isinstance(report, Notice):
        return rooms.MoveRejected(report.topic, report.text)
    return report
