"""Exchanges the players' live values, which bypass the log.

Each player sends their latest value straight to the others, as an unreliable message: a `Member.new_key`, which
increases even across restarts, and then the encoded value. The value with the highest key wins.

In a streamed game, each member also tells the senders whether its program reads `Room.live`. One that does not
gets only a few values a second, unless it is the host. A member whose rules do not stream sends no such notice,
and so gets every value. A notice sorts before every key.
A game's own server reports its lesser troubles in notices: any value would mean that it has stopped.
The requests to restart it and the messages of `copies` are notices too.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from typing import Literal, NoReturn

import trio

from failover import Closed, Member, MemberId, Unreliable
from failover.node.member_internals import MemberInternals
from failover.rooms.player import copies
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

KEY_SIZE = 16
INTERVAL_S = 0.01
"""The shortest time between two messages, so that an uncapped frame rate cannot flood the network."""
FIRST_REPEAT_S = 0.05
"""A new value is repeated early, because a lost one would leave a key pressed."""
REPEAT_S = 0.2
"""An unchanged value is sent again this often, to replace a lost message and to reach newcomers."""
CLEARING_S = 3.0
"""For how long a player without a value sends an empty one, to replace any that an earlier process published."""
NOT_READING = b"\0"
READING = b"\0\0"
SAVES_FAILING = b"\0\0\0"
SAVES_SLOW = b"\0\0\0\0"
THREAD_CRASHED = b"\0\0\0\0\0"
RESTART = copies.PREFIX + b"R"
"""The term of the host whose server is meant follows."""
TERM_SIZE = KEY_SIZE - len(RESTART)
NOTICE_S = 2.0
NOTICE_VALID_S = 5.0
"""A notice expires, because the program may be restarted with rules that do not stream."""
BACKGROUND_S = 0.35
"""The shortest time between two values for a member that does not read them, but may begin to, or become host."""


class LiveValues:
    """The encoded live values that one player knows. `run` executes in the member's trio loop."""

    def __init__(
        self,
        run_soon: Callable[[Callable[[], None]], None],
        on_digest: Callable[[MemberId, bytes], None],
        *,
        is_streamed: bool = False,
    ) -> None:
        self._run_soon = run_soon
        self._on_digest = on_digest
        self._is_streamed = is_streamed
        self._member: Member[RoomView] | None = None
        self._received: dict[bytes, bytes] = {}
        """The latest message from each of the other people."""
        self.saves_failed_at: dict[bytes, float] = {}
        """When each member last sent `SAVES_FAILING`."""
        self.reported_at = dict.fromkeys((SAVES_SLOW, THREAD_CRASHED), -math.inf)
        """When any member, including this one, last sent these notices."""
        self.on_restart: Callable[[MemberId, int], None] = lambda sender, term: None

        self._own = b""
        self._is_unsent = False
        self._sent_at = -math.inf
        self._cleared_at = 0.0
        self._due_at = 0.0
        self._timer = trio.CancelScope()
        """Expires at `_due_at`. Moving its deadline wakes no task."""

        # These matter only in a streamed game.
        self._is_reading = False
        self._is_awaited = True
        """Whether any other member needs this player's values at once."""
        self._broadcast_at = -math.inf
        self._not_reading_until: dict[bytes, float] = {}
        self._notified_at: dict[bytes, float] = {}

    # --- any thread ---

    def publish(self, value: bytes) -> None:
        """Replace this player's value."""
        if value != self._own:
            self._own = value
            if not self._is_unsent:
                self._is_unsent = True
                if self._is_awaited:
                    self._run_soon(self._send_soon)

    def latest(self, me: bytes) -> dict[bytes, bytes]:
        """Return each person's latest value, by id."""
        values = {sender: message[KEY_SIZE:] for sender, message in self._received.copy().items()}
        return values | {me: self._own}

    def subscribe(self) -> None:
        """Ask for every value from now on, even while this member is not the host."""
        if self._is_streamed and not self._is_reading:
            self._is_reading = True
            self._run_soon(self._announce_reading)

    # --- the member's trio loop ---

    def forget_disconnected(self, room: RoomState) -> None:
        """Drop the values of disconnected players, so that a key is not pressed again when one returns."""
        for player in room.players:
            if not player.is_connected and player.id in self._received:
                self._received[player.id] = self._received[player.id][:KEY_SIZE]

    def report_failing_saves(self) -> None:
        """Send `SAVES_FAILING` to the other members, once."""
        self._send(SAVES_FAILING, "all")

    def report(self, notice: bytes) -> None:
        """Send a key of `reported_at` to the other members, once."""
        self.reported_at[notice] = trio.current_time()
        self._send(notice, "all")

    def request_restart(self, term: int) -> None:
        """Call every member's `on_restart`, unless the message is lost."""
        if self._member is not None:
            self._send(RESTART + term.to_bytes(TERM_SIZE), "all")
            self.on_restart(self._member.id, term)

    async def run(self, member: Member[RoomView]) -> NoReturn:
        """Send and receive values until canceled."""
        internals = MemberInternals(member)
        self._member = member
        self._due_at = trio.current_time()
        self._cleared_at = self._due_at + CLEARING_S
        try:
            for message in member.poll_unreliable():
                self._on_message(message)
            with internals.receiving_unreliable(self._on_message), internals.watching_leader(self._on_new_reader):
                while True:
                    with trio.CancelScope(deadline=self._due_at) as self._timer:
                        await trio.sleep_forever()
                    if trio.current_time() >= self._due_at:
                        self._send_value(member)
        finally:
            self._member = None

    def _send_soon(self) -> None:
        if self._member is None or not self._is_unsent:
            return
        allowed_at = self._sent_at + INTERVAL_S
        if self._is_streamed and trio.current_time() >= allowed_at:
            self._send_value(self._member)
        else:
            self._due_at = self._timer.deadline = allowed_at

    def _send_value(self, member: Member[RoomView]) -> None:
        now = self._sent_at = trio.current_time()
        recipients = self._choose_recipients(member, now) if self._is_streamed else None
        is_new = self._is_unsent
        self._is_unsent = False
        message = member.new_key() + self._own
        has_value = bool(self._own) or now < self._cleared_at
        if not has_value and self._is_awaited:
            repeat_s = math.inf
        elif is_new and self._is_awaited:
            repeat_s = FIRST_REPEAT_S
        else:
            repeat_s = REPEAT_S
        self._due_at = self._timer.deadline = now + repeat_s
        if recipients is None:
            self._send(message, "all")
        elif has_value:
            for each in recipients:
                self._send(message, each)

    def _choose_recipients(self, member: Member[RoomView], now: float) -> list[MemberId]:
        others = [each for each in member.state.room.people if not each.is_guest and each.id != member.id]
        leader = MemberInternals(member).latest_leader
        readers = [
            MemberId(each.id)
            for each in others
            if each.is_connected and each.id != leader and self._not_reading_until.get(each.id, now) <= now
        ]
        if leader is not None and leader != member.id:
            readers.insert(0, leader)
        self._is_awaited = bool(readers)
        if now < self._broadcast_at + BACKGROUND_S:
            return readers
        self._broadcast_at = now
        return readers + [MemberId(each.id) for each in others if each.id not in readers]

    def _send(self, message: bytes, to: MemberId | Literal["all"]) -> None:
        if self._member is not None:
            with suppress(Closed):
                self._member.send_unreliable(message, to)

    def _announce_reading(self) -> None:
        self._notified_at.clear()  # each sender's next value repeats the notice
        self._send(READING, "all")

    def _on_new_reader(self) -> None:
        if self._is_streamed:
            self._is_unsent = True
            self._send_soon()

    def _on_message(self, item: Unreliable) -> None:
        sender, _, _, message = item
        now = trio.current_time()
        if sender not in self._received:
            self._forget_departed()
        if message == NOT_READING:
            self._not_reading_until[sender] = now + NOTICE_VALID_S
        elif message == SAVES_FAILING:
            self.saves_failed_at[sender] = now
        elif message in self.reported_at:
            self.reported_at[message] = now
        elif message == READING:
            if self._not_reading_until.pop(sender, None) is not None:
                self._on_new_reader()
        elif message.startswith(RESTART):
            self.on_restart(sender, int.from_bytes(message[len(RESTART) : KEY_SIZE]))
        elif message.startswith(copies.PREFIX):
            self._on_digest(sender, message)
        elif message[:KEY_SIZE] > self._received.get(sender, b"")[:KEY_SIZE]:
            self._received[sender] = message
            if self._is_streamed and now >= self._notified_at.get(sender, -math.inf) + NOTICE_S:
                self._notified_at[sender] = now
                self._send(READING if self._is_reading else NOT_READING, sender)

    def _forget_departed(self) -> None:
        assert self._member is not None
        room = self._member.state.room
        for table in (self._received, self._not_reading_until, self._notified_at, self.saves_failed_at):
            for key in [each for each in table if room.find(each) is None]:
                del table[key]
