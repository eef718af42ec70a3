"""Sends a player's calls in order, and completes their replies.

Only one request is in flight, which is what keeps the order. The moves that are queued meanwhile form the next
request, so the round-trip time does not limit their rate.
"""

import itertools
import threading
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, NoReturn

from failover import Closed, Member, OutcomeUnknown
from failover.rooms.events import MoveRejected
from failover.rooms.game import InvalidMove
from failover.rooms.player.notifier import Notifier
from failover.rooms.player.requests import KeyedRequest
from failover.rooms.protocol.answers import OUTDATED, Outcome, batch_outcomes
from failover.rooms.protocol.commands import (
    BATCH_MAX,
    Batch,
    Command,
    Move,
    Ready,
    Start,
    Watch,
)
from failover.rooms.protocol.view import RoomView
from failover.rooms.reply import Reply
from failover.rooms.rules.schema import PAYLOAD_MAX
from failover.worlds.annotated.conversion import Mismatch

PENDING_MAX = 256
"""How many calls may wait to be sent. Further calls are rejected."""


@dataclass(frozen=True)
class Call:
    """A command that waits to be sent."""

    name: str
    """The name of the move or of the `Room` method, for `MoveRejected`."""
    command: Command
    reply: Reply[Any] = field(default_factory=Reply)
    load: Callable[[object], object] = lambda value: None
    """Converts the plain value of the answer to the reply's result."""
    run: int = 0
    """The `Published.run` of the state that the player was looking at, or 0 if there was none."""


class Outbox:
    """A player's unanswered calls. Any thread may call `send`, and the rest runs in the member's trio loop."""

    def __init__(self, notifier: Notifier) -> None:
        self._notifier = notifier
        self._calls: deque[Call] = deque()
        """A call stays here until it is answered, so the first ones may be in flight."""
        self._calls_lock = threading.Lock()
        self._in_flight: tuple[list[Call], KeyedRequest] | None = None
        """The unanswered request, with its calls. If the member stops, the next one sends it again."""
        self._asked_match = 0
        """The latest match that this player has asked for, or else the one in which the player arrived.

        A program may send a move right after `ready`, before its view shows the match that the move is meant for.
        """
        self._discarded_run = 0
        """The last run whose play was given up for another copy of the game."""

    @property
    def is_empty(self) -> bool:
        """Whether every call has been answered."""
        return not self._calls

    def send(self, call: Call) -> None:
        """Queue a call, or fail it if the room is closed or too many are waiting."""
        notifier = self._notifier
        with self._calls_lock:  # `fail_all` follows the closing, so it finds any call that passes this check
            is_closed = notifier.is_closed
            is_full = len(self._calls) >= PENDING_MAX
            if not is_closed and not is_full:
                self._calls.append(call)
        if is_closed:
            _fail_unsent(call)
        elif is_full:
            notifier.reject(call.name, call.reply, InvalidMove(f"{PENDING_MAX} earlier moves are still pending."))
        else:
            notifier.run_soon(notifier.changed.notify)

    def abandon_request(self) -> None:
        """Fail the calls that are in flight, because the room is about to be closed."""
        if self._in_flight is None:
            return
        calls, _ = self._in_flight
        self._in_flight = None
        for call in calls:
            self._notifier.queue(MoveRejected(call.name, "The connection ended before the move was confirmed."))
            call.reply.set_exception(OutcomeUnknown(f"the connection ended while {call.name} was pending"))
        self._remove_first(len(calls))

    def fail_all(self) -> list[str]:
        """Fail the waiting calls once the notifier is closed, and return their names."""
        with self._calls_lock:
            calls = self._calls
            self._calls = deque()
        for call in calls:
            _fail_unsent(call)
        return [each.name for each in calls]

    def on_play_discarded(self, run: int) -> None:
        """Reject the calls that the player chose while looking at this run or an earlier one."""
        self._discarded_run = run
        self._asked_match = 0

    async def run(self, member: Member[RoomView], arrival_match: int, publish: Callable[[], None]) -> NoReturn:
        """Send the calls until canceled, or until the member stops and its request raises an exception.

        Args:
            arrival_match: The match for moves that were sent before the player saw any state, or else 0.
            publish: Called before replies are completed, so that the player's view then includes the moves.
        """
        self._asked_match = max(self._asked_match, arrival_match)
        while True:
            while not self._calls:
                await self._notifier.changed.wait()
            call = self._calls[0]
            if self._in_flight is None and self._is_outdated(call):
                self._notifier.reject(call.name, call.reply, InvalidMove(OUTDATED))
                self._remove_first(1)
            else:
                await self._send_next(member, publish)

    async def _send_next(self, member: Member[RoomView], publish: Callable[[], None]) -> None:
        if self._in_flight is None:
            calls, command = self._next_request()
            self._in_flight = calls, KeyedRequest(member, command)
        calls, request = self._in_flight
        outcomes = await _outcomes_of(member, request, is_outdated=any(map(self._is_outdated, calls)))
        self._in_flight = None
        publish()
        for call, outcome in zip(calls, outcomes, strict=False):  # the host may have run only the first few
            self._complete(call, outcome)
        self._remove_first(len(outcomes))

    def _next_request(self) -> tuple[list[Call], Command]:
        """Return the calls for the next request, and its command. Consecutive moves share one."""
        with self._calls_lock:
            calls = list(itertools.islice(self._calls, BATCH_MAX))
        moves: list[Move] = []
        size = 0
        for call in calls:
            move = call.command
            if not isinstance(move, Move) or self._is_outdated(call):
                break
            size += len(move.arguments) + len(move.name.encode())
            if moves and size > PAYLOAD_MAX:
                break
            # Only now is it known whether an earlier `Start` or `Ready` was accepted.
            match = max(move.match, self._asked_match, 1)
            moves.append(Move(match, move.name, move.arguments))
        if not moves:
            return calls[:1], calls[0].command
        if len(moves) == 1:
            return calls[:1], moves[0]
        return calls[: len(moves)], Batch(tuple(moves))

    def _is_outdated(self, call: Call) -> bool:
        return 0 < call.run <= self._discarded_run

    def _complete(self, call: Call, outcome: Outcome) -> None:
        if outcome.error is not None:
            self._notifier.reject(call.name, call.reply, InvalidMove(outcome.error))
            return
        match call.command:
            case Start() | Ready(is_ready=True) if isinstance(outcome.value, int):
                self._asked_match = outcome.value
            case Ready(is_ready=False) | Watch(is_watching=True):
                self._asked_match = 0
        try:
            call.reply.set_result(call.load(outcome.value))
        except Mismatch as mismatch:  # the move was applied, but the host's rules return another type
            call.reply.set_exception(mismatch)

    def _remove_first(self, count: int) -> None:
        with self._calls_lock:
            for _ in range(count):
                self._calls.popleft()
        self._notifier.changed.notify()


async def _outcomes_of(member: Member[RoomView], request: KeyedRequest, *, is_outdated: bool) -> list[Outcome]:
    """Send a request, and return an outcome for each of its calls that the host has decided."""
    command = request.command
    if is_outdated:
        outcome = await request.withdraw(member) or Outcome(error=OUTDATED)
    else:
        outcome = await request.send(member)
    if not isinstance(command, Batch):
        return [outcome]
    if outcome.error is not None:
        return [outcome] * len(command.moves)
    return batch_outcomes(outcome)


def _fail_unsent(call: Call) -> None:
    call.reply.set_exception(Closed(f"the room is closed, so {call.name} was not sent"))
