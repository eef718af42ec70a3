"""Streams the replicated state to the connected game.

The game receives:

- The latest snapshot of the game state, and the commands that follow it.
- Changes to the shared key-value store.
- Cluster events, and the state of the connection to the relay.
- Unreliable messages from other players.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import trio

import failover
from failover.http.member_api.member_handlers import to_json_value
from failover.machines.tree import Tree, differences
from failover.sidecar import json_text
from failover.sidecar.calls import Object
from failover.sidecar.game import Game
from failover.sidecar.machine import GameCommand
from failover.sidecar.session import Session, epoch_text, event_message
from failover.util.trio_tools import open_unwrapping_nursery

COMMAND_BATCH_MAX = 64
"""Maximum number of commands sent to the game in one batch. The member's other tasks run between batches."""
KEYS_BATCH_SIZE = 64 * 1024
"""Approximate size limit for the keys and values in one `keys` message, in bytes.

Entries are added until the limit is reached, so the last entry may take the message over it.
"""
SNAPSHOT_AFTER, SNAPSHOT_AFTER_SIZE = 4_096, 1024 * 1024
"""Thresholds for asking the game for a new snapshot: a number of commands, and their total size in bytes.

Both are counted since the game's last snapshot, and reaching either one triggers the request.
"""
COMPARE_EVERY = 256
"""The players' games compare hashes of their states each time this many commands have been applied."""
STATE_SIZE_MAX = 64 * 1024 * 1024
BATCH_INTERVAL_S = 0.005
"""Seconds between batches of unreliable messages, so that messages from many players share one write."""
POLL_INTERVAL_S = 0.5
"""Seconds between checks for changes to the member list and to the relay's state, and for overdue calls."""
PONG_TIMEOUT_S = 1.5


class StateStreamer:
    """Keeps one connected game up to date, until the game disconnects or the member stops."""

    def __init__(self, session: Session, game: Game) -> None:
        self._session = session
        self._game = game
        self._log = session.machine.game
        self._wakeup = trio.Event()
        self._restores = -1
        self._sent_count = 0
        """Number of commands that have been sent to the game, counting those included in a snapshot."""
        self._index = 0
        """Raft log index of the last command that the game has received."""
        self._tree: Tree[bytes] = Tree()
        """The version of the dictionary that is being sent to the game.

        The game's copy will match this version once all changes in `_changes` have been sent.
        """
        self._changes: Iterator[tuple[bytes, bytes | None, bytes | None]] = iter(())
        self._differing: tuple[failover.MemberId, ...] = ()
        self._members: object = None
        """The member list that was last sent to the game."""
        self._relay: object = None
        """The state of the relay that was last sent to the game."""
        self._presence: dict[str, str] = {}
        """The type of the last presence event that was sent to the game, by member ID."""
        self._is_current = False
        """Whether this member has applied everything that was committed before the game connected."""
        self._is_ready = False
        self._pending_snapshot: tuple[int, int] | None = None
        """The position of the snapshot that the game has been asked for, or None if no snapshot is pending.

        The position is a pair: the number of commands that the snapshot will include, and the log index of the
        last of those commands.
        """
        self._parts: list[bytes] = []
        self._has_overdue_calls = False
        self._replaces_old_state = game.has_given_up
        """Whether the game may still be showing the copy that it gave up."""
        game.has_given_up = False
        game.pong = trio.Event()

    def check_not_outdated(self) -> None:
        """Raise Refused if the game sent its current message while it still had the copy that it gave up."""
        if self._replaces_old_state and not self._game.pong.is_set():
            raise failover.Refused("this was sent before the state arrived after `rejoin`, so it had no effect")

    def wake(self) -> None:
        """Wake the streaming task to check for new data to send."""
        self._wakeup.set()

    async def send_opened(self) -> None:
        """Send the `opened` message, with this member's ID and name."""
        member = self._session.member
        await self._game.send({"type": "opened", "member": member.id.hex(), "name": member.status().name})

    async def run(self) -> None:
        """Stream state and events to the game until cancelled."""
        session = self._session
        session.reset_events()
        session.wake = self.wake
        if (epoch := session.member.epoch) is not None:
            session.queue_event({"type": "become_host", "epoch": epoch_text(epoch)})
        for each in session.member.members:
            if each.is_connected and each.id != session.member.id:
                session.queue_event(event_message(failover.MemberConnected(each.id, each.name)))
        with session.dictionary.view.hub.listening(self.wake):
            async with open_unwrapping_nursery() as nursery:
                for task in (self._poll_status, self._forward_unreliable, self._wait_until_current):
                    nursery.start_soon(task)
                nursery.start_soon(self._detect_missing_commands)
                await self._stream_state()

    async def _stream_state(self) -> None:
        if self._replaces_old_state:
            # Messages are handled in order, so the pong separates those about the old state from the later ones.
            await self._game.send({"type": "ping"}, *self._restored())
            with trio.move_on_after(PONG_TIMEOUT_S):
                await self._game.pong.wait()
            self._replaces_old_state = False
        while True:
            self._wakeup = trio.Event()
            # The snapshot goes first, because a game has no state to draw until it has been restored.
            messages = [*self._restored(), *self._events(), *self._commands(), *self._expired_calls()]
            messages = messages or list(self._keys())
            if messages:
                await self._game.send(*messages)
            elif self._is_current and not self._is_ready:
                self._is_ready = True
                await self._game.send({"type": "ready"})
            else:
                await self._wakeup.wait()

    def _events(self) -> Iterator[Object]:
        if self._session.events:
            yield from self._changed_members()  # first, so that the list is current when the game handles an event
        while self._session.events:
            if not self._is_repeated(event := self._session.events.popleft()):
                yield event
        if (differing := self._session.machine.comparison.differing) != self._differing:
            self._differing = differing
            if differing and self._is_ready:
                index = self._session.machine.comparison.index
                yield {"type": "diverged", "index": index, "members": to_json_value(differing)}

    def _is_repeated(self, event: Object) -> bool:
        """Record a presence event, and return whether the game already knows it.

        A game that has just connected is sent `member_connected` for each member that is online. The library's own
        events about those members may still be on their way.
        """
        if event["type"] not in ("member_connected", "member_disconnected"):
            return False
        is_repeated: bool = self._presence.get(event["member"], "member_disconnected") == event["type"]
        self._presence[event["member"]] = event["type"]
        return is_repeated

    def _restored(self) -> Iterator[Object]:
        """Yield the `restore` messages that carry the latest snapshot to the game, if the game needs it.

        The game needs the snapshot in two cases: the game has just connected, or this member has just replaced its
        own state with a snapshot from the host.
        """
        log = self._log
        if self._restores == log.restores:
            return
        self._restores, self._sent_count, self._index, self._pending_snapshot = (
            log.restores,
            log.first,
            log.state_index,
            None,
        )
        parts = [part.decode() for part in log.state] or [""]
        for number, part in enumerate(parts, 1):
            yield {"type": "restore", "index": self._index, "part": part, "more": number < len(parts)}

    def _commands(self) -> Iterator[Object]:
        log = self._log
        begin = self._sent_count - log.first
        for record in log.records[begin : begin + COMMAND_BATCH_MAX]:
            command = GameCommand.decode(record)
            self._sent_count, self._index = self._sent_count + 1, command.index
            message: dict[str, Any] = {
                "type": "command",
                "index": command.index,
                "time": command.time_us / 1_000_000,
                "from": command.sender.hex() or None,
                "body": value_of(command.body),
            }
            yield from self._game.pending.complete(message, command.tag, command.body)
            if self._is_ready and self._sent_count % COMPARE_EVERY == 0:
                yield {"type": "digest", "index": command.index}
        is_long = len(log.records) >= SNAPSHOT_AFTER or log.size >= SNAPSHOT_AFTER_SIZE
        if is_long and self._pending_snapshot is None and self._sent_count > log.first:
            self._pending_snapshot, self._parts = (self._sent_count, self._index), []
            yield {"type": "snapshot", "index": self._index}

    def _expired_calls(self) -> Iterator[Object]:
        """Yield the errors for overdue calls, but only after all commands, which might complete those calls."""
        if self._has_overdue_calls and self._sent_count == self._log.end:
            self._has_overdue_calls = False
            yield from self._game.pending.expire(trio.current_time())

    async def _detect_missing_commands(self) -> None:
        """Expire the calls whose command was lost in a host migration, or was replaced by a snapshot.

        After a read barrier, this member has every command that was committed before it. A call that is still
        pending once the game has received those commands has nothing left to wait for.
        """
        member = self._session.member
        with suppress(failover.Closed):
            while True:
                await trio.sleep(POLL_INTERVAL_S)
                decided = [call for call in self._game.pending if call.is_decided(member.epoch)]
                if decided:
                    await member.read_barrier()
                for call in decided:
                    call.deadline = trio.current_time()

    def _keys(self) -> Iterator[Object]:
        """Yield one `keys` message with the next batch of changed keys, if there are any."""
        found: dict[str, Any] = {}
        size = 0
        while size < KEYS_BATCH_SIZE:
            change = next(self._changes, None)
            if change is not None:
                key, _, value = change
                found[key.decode()] = None if value is None else value_of(value)
                size += len(key) + len(value or b"")
                continue
            now = self._session.dictionary.view.tree
            if now is self._tree:
                break
            self._changes, self._tree = differences(self._tree, now), now
        if found:
            yield {"type": "keys", "keys": found}

    def snapshot_part(self, index: int, part: str, *, more: bool) -> None:
        """Collect one part of the snapshot that the game is sending.

        When the last part arrives, store the snapshot and discard the commands that it includes.
        """
        if self._pending_snapshot is None or self._pending_snapshot[1] != index:
            raise failover.UsageError(f"the sidecar is not waiting for a snapshot at log index {index}")
        self._parts.append(part.encode())
        if sum(map(len, self._parts)) > STATE_SIZE_MAX:
            self._pending_snapshot = None
            raise failover.UsageError(f"a snapshot must be at most {STATE_SIZE_MAX} bytes")
        if not more:
            self._log.compact(*self._pending_snapshot, tuple(self._parts))
            self._pending_snapshot = None

    async def _wait_until_current(self) -> None:
        # Ignore `Closed`, which is raised if the member stops during the wait. The sidecar handles the stop
        # elsewhere, when it receives the member's `Stopped` event.
        with suppress(failover.Closed):
            await self._session.member.read_barrier()
            self._is_current = True
            self.wake()

    async def _poll_status(self) -> None:
        """Catch the changes that cause no event, such as the loss of the host or of the relay."""
        while True:
            if self._restores == self._log.restores:
                await self._game.send(*self._changed_members(), *self._changed_relay())
            if any(call.deadline <= trio.current_time() for call in self._game.pending):
                self._has_overdue_calls = True
                self.wake()
            await trio.sleep(POLL_INTERVAL_S)

    def _changed_members(self) -> Iterator[Object]:
        member = self._session.member
        host = member.status().host
        members = [
            {
                "member": each.id.hex(),
                "name": each.name,
                "is_me": each.id == member.id,
                "is_host": each.id == host,
                "is_witness": each.is_witness,
                "is_connected": each.is_connected,
            }
            for each in member.members
        ]
        if members != self._members:
            self._members = members
            yield {"type": "members", "members": members}

    def _changed_relay(self) -> Iterator[Object]:
        relay = self._session.member.status().relay
        # The round-trip time is left out of the comparison, because it changes with every measurement.
        if relay is not None and (state := (relay.problem, relay.public_address)) != self._relay:
            self._relay = state
            yield {"type": "relay", **to_json_value(relay)}

    async def _forward_unreliable(self) -> None:
        member = self._session.member
        async for first in member.unreliable():
            await self._game.send(*map(unreliable_message, (first, *member.poll_unreliable())))
            await trio.sleep(BATCH_INTERVAL_S)


def unreliable_message(item: failover.Unreliable) -> Object:
    """Convert a received unreliable message to its form in the sidecar protocol."""
    return {
        "type": "message",
        "from": item.sender.hex(),
        "from_host": item.is_from_host,
        "body": value_of(item.body),
    }


def value_of(text: bytes) -> Any:
    """Decode a stored value as JSON. If the value is not valid JSON, return its text as a string.

    Invalid JSON can come from programs other than the game, such as HTTP clients.
    """
    try:
        return json_text.read_untrusted(text)
    except failover.MalformedBytes:
        return text.decode("utf-8", "replace")
