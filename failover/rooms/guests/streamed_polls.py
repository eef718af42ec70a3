"""Decides when a guest's poll is answered in a game with streamed ticks.

In such a game, the committed revision does not show whether a guest's view has changed. A streamed revision would
not do either, because it can go back or be reused. So a guest gets only committed revisions, and the gateway
compares each new report with the last one that it sent to that guest.

That record can be wrong, as when two tabs share a seat. It then delays a change until the next heartbeat, which
includes the state whenever the committed revision has changed.
"""

from dataclasses import dataclass

import trio

from failover import Member
from failover.rooms.game import Player
from failover.rooms.guests.report import Reporter, public_timers
from failover.rooms.player.link import Link
from failover.rooms.player.publisher import Published
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView

GUEST_INTERVAL_S = 1 / 30
"""The least time between two views of one guest. It leaves half of the limit on polls for those after a call."""
GATEWAY_INTERVAL_S = 1 / 120
"""The least time between the views of any two guests, which also bounds the cost of their HTTP requests."""
REST_FACTOR = 5
"""The next view waits this many times as long as the last one took, because the ticks run on the same thread."""
REST_MAX_S = 0.5
"""A view also seems to take long if the process was suspended in the middle of it."""


@dataclass(frozen=True)
class _Sent:
    """The last response with a state that a guest was sent."""

    revision: int
    content: object
    source: Published | None
    at: float


class StreamedPolls:
    """Holds each poll of one gateway until there is something new for its guest."""

    def __init__(self, member: Member[RoomView], link: Link, reporter: Reporter) -> None:
        self._member = member
        self._link = link
        self._reporter = reporter
        self._sent: dict[bytes, _Sent] = {}
        self._call_revisions: dict[bytes, int] = {}
        """The revision in the response to each guest's last call. A client holds its next call until it has it."""
        self._turn = trio.StrictFIFOLock()
        self._next_turn_at = trio.current_time()

    def report_state(self, guest: Player) -> str:
        """Return the `state` object with the newest streamed view, and record that the guest is being sent it."""
        room = self._link.streamed.shown_room(self._member.state.room)
        for gone in self._sent.keys() - room.guests.keys():
            del self._sent[gone]
        content = self._content(room, guest)
        self._sent[guest.id] = _Sent(room.revision, content, self._link.publisher.latest, trio.current_time())
        return self._reporter.state(room, guest)

    def on_call_answered(self, guest_id: bytes) -> None:
        """End the guest's poll unless it has the current revision."""
        room = self._member.state.room
        for gone in self._call_revisions.keys() - room.guests.keys():
            del self._call_revisions[gone]
        self._call_revisions[guest_id] = room.revision
        self._link.notifier.changed.notify()

    async def wait(self, guest_id: bytes, revision: int | None, event: int | None) -> None:
        """Wait until a guest with this revision and event number should be sent a state."""
        sent = self._sent.get(guest_id)
        if sent is None or sent.revision != revision:
            return
        connectivity = self._link.connectivity
        interruption = connectivity.status.text

        def is_urgent() -> bool:
            is_behind_call = sent.revision < self._call_revisions.get(guest_id, 0)
            return is_behind_call or connectivity.status.text != interruption

        async def end_when_urgent() -> None:
            await self._link.notifier.wait_until(is_urgent)
            nursery.cancel_scope.cancel()

        async with trio.open_nursery() as nursery:
            nursery.start_soon(end_when_urgent)
            await self._wait_for_change(guest_id, sent, event)
            nursery.cancel_scope.cancel()

    async def _wait_for_change(self, guest_id: bytes, sent: _Sent, event: int | None) -> None:
        publisher = self._link.publisher
        compared = sent.source
        compared_at = sent.at
        has_changed = False
        while not has_changed:
            await trio.sleep_until(compared_at + GUEST_INTERVAL_S)
            while publisher.latest is compared:
                await publisher.changed.wait()
            async with self._turn:
                await trio.sleep_until(self._next_turn_at)
                compared = publisher.latest
                compared_at = trio.current_time()
                has_changed = self._has_changed(guest_id, sent, event)
                now = trio.current_time()
                rest_s = min(REST_FACTOR * (now - compared_at), REST_MAX_S)
                self._next_turn_at = max(compared_at + GATEWAY_INTERVAL_S, now + rest_s)

    def _has_changed(self, guest_id: bytes, sent: _Sent, event: int | None) -> bool:
        room = self._link.streamed.shown_room(self._member.state.room)
        guest = room.find(guest_id)
        if guest is None or self._content(room, guest) != sent.content:
            return True
        news = self._reporter.events(self._member.state, guest, event)
        del news["event"]  # it also counts the other players' events
        return any(news.values())

    def _content(self, room: RoomState, guest: Player) -> object:
        """Return what a guest must learn of at once. The generation is a part of `basis`."""
        return self._reporter.state(room, guest), public_timers(room), self._member.state.generation
