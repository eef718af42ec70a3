"""Tells a game what the members share: commands from its last snapshot on, keys and values, events, messages."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import trio

import failover
from failover.machines.tree import Tree, differences
from failover.node.runtime.trio_tools import open_hidden_nursery
from failover.service.http.member_calls import plain
from failover.sidecar import json_text
from failover.sidecar.calls import Object
from failover.sidecar.game import Game
from failover.sidecar.machine import GameCommand
from failover.sidecar.session import Session, epoch_text

TOGETHER_MAX = 64
"""Commands told at once; the member has turns in between."""
TOGETHER_SIZE = 64 * 1024
"""Bytes of keys and values in one message, or a little more."""
SNAPSHOT_AFTER, SNAPSHOT_AFTER_SIZE = 4_096, 1024 * 1024
"""So many commands, or so many bytes of them, after its last snapshot a game is asked for the next."""
COMPARE_EVERY = 256
"""Commands between two digests of the games' own states."""
STATE_SIZE_MAX = 64 * 1024 * 1024
GATHER_S = 0.005
"""Between two tellings of unreliable messages: those of many players travel together."""
LOOK_S = 0.5
"""Between two looks at who is connected."""


class Follower:
    """Of one game, for as long as both it and the member are there."""

    def __init__(self, session: Session, game: Game) -> None:
        self._session = session
        self._game = game
        self._log = session.machine.game
        self._news = trio.Event()
        self._restores = -1
        self._told = 0
        """How many commands the game has, from the first one on."""
        self._index = 0
        """Of the last of them."""
        self._tree: Tree[bytes] = Tree()
        """Keys and values as the game has them, once it was told all of `changes`."""
        self._changes: Iterator[tuple[bytes, bytes | None, bytes | None]] = iter(())
        self._differing: tuple[failover.MemberId, ...] = ()
        self._is_current = False
        """Whether all that was accepted before the game came is in this member's state."""
        self._is_ready = False
        self._asked: tuple[int, int] | None = None
        """For a snapshot after so many commands, the last of which has this index."""
        self._parts: list[bytes] = []

    def wake(self) -> None:
        """There may be something to tell."""
        self._news.set()

    async def greet(self) -> None:
        """Say whom the game has here."""
        member = self._session.member
        await self._game.tell({"type": "opened", "member": member.id.hex(), "name": member.status().name})

    async def run(self) -> None:
        """Tell all of it, until cancelled."""
        session = self._session
        session.events.clear()
        session.wake = self.wake
        if (epoch := session.member.epoch) is not None:
            session.tell({"type": "become_host", "epoch": epoch_text(epoch)})
        with session.dictionary.picture.hub.listening(self.wake):
            async with open_hidden_nursery() as nursery:
                for task in (self._look_at_members, self._tell_unreliable, self._wait_until_current):
                    nursery.start_soon(task)
                await self._tell_state()

    async def _tell_state(self) -> None:
        while True:
            self._news = trio.Event()
            messages = [*self._events(), *self._restored(), *self._commands()] or list(self._keys())
            if messages:
                await self._game.tell(*messages)
            elif self._is_current and not self._is_ready:
                self._is_ready = True
                await self._game.tell({"type": "ready"})
            else:
                await self._news.wait()

    def _events(self) -> Iterator[Object]:
        while self._session.events:
            yield self._session.events.popleft()
        if (differing := self._session.machine.comparison.differing) != self._differing:
            self._differing = differing
            if differing and self._is_ready:
                index = self._session.machine.comparison.index
                yield {"type": "diverged", "index": index, "members": plain(differing)}

    def _restored(self) -> Iterator[Object]:
        """The game's last snapshot, where it has to begin (again)."""
        log = self._log
        if self._restores == log.restores:
            return
        self._restores, self._told, self._index, self._asked = log.restores, log.first, log.state_index, None
        parts = [part.decode() for part in log.state] or [""]
        for number, part in enumerate(parts, 1):
            yield {"type": "restore", "index": self._index, "part": part, "more": number < len(parts)}

    def _commands(self) -> Iterator[Object]:
        log = self._log
        begin = self._told - log.first
        for record in log.records[begin : begin + TOGETHER_MAX]:
            command = GameCommand.decode(record)
            self._told, self._index = self._told + 1, command.index
            message: dict[str, Any] = {
                "type": "command",
                "index": command.index,
                "time": command.time_us / 1_000_000,
                "from": command.sender.hex() or None,
                "body": value_of(command.body),
            }
            if (number := self._game.id_of(command.tag)) is not None:
                message["id"] = number
            yield message
            if self._is_ready and self._told % COMPARE_EVERY == 0:
                yield {"type": "digest", "index": command.index}
        is_long = len(log.records) >= SNAPSHOT_AFTER or log.size >= SNAPSHOT_AFTER_SIZE
        if is_long and self._asked is None and self._told > log.first:
            self._asked, self._parts = (self._told, self._index), []
            yield {"type": "snapshot", "index": self._index}

    def _keys(self) -> Iterator[Object]:
        """Some of the keys that have other values than the game knows; the rest comes next."""
        found: dict[str, Any] = {}
        size = 0
        while size < TOGETHER_SIZE:
            change = next(self._changes, None)
            if change is not None:
                key, _, value = change
                found[key.decode()] = None if value is None else value_of(value)
                size += len(key) + len(value or b"")
                continue
            now = self._session.dictionary.picture.tree
            if now is self._tree:
                break
            self._changes, self._tree = differences(self._tree, now), now
        if found:
            yield {"type": "keys", "keys": found}

    def snapshot_part(self, index: int, part: str, *, more: bool) -> None:
        """The game gives a piece of its state as it was when it was asked."""
        if self._asked is None or self._asked[1] != index:
            raise failover.UsageError(f"no snapshot at index {index} was asked for")
        self._parts.append(part.encode())
        if sum(map(len, self._parts)) > STATE_SIZE_MAX:
            self._asked = None
            raise failover.UsageError(f"a snapshot has at most {STATE_SIZE_MAX} bytes")
        if not more:
            self._log.compact(*self._asked, tuple(self._parts))
            self._asked = None

    async def _wait_until_current(self) -> None:
        # If the member stops meanwhile, its `Stopped` event decides what happens next, such as a rejoin.
        with suppress(failover.Closed):
            await self._session.member.read_barrier()
            self._is_current = True
            self.wake()

    async def _look_at_members(self) -> None:
        member, before = self._session.member, None
        while True:
            told = [
                {
                    "member": each.member.hex(),
                    "name": each.name,
                    "is_me": each.member == member.id,
                    "is_host": each.is_host,
                    "is_connected": each.is_connected,
                }
                for each in member.status().members
            ]
            if told != before:
                before = told
                await self._game.tell({"type": "members", "members": told})
            await trio.sleep(LOOK_S)

    async def _tell_unreliable(self) -> None:
        member = self._session.member
        async for first in member.unreliable():
            await self._game.tell(*map(unreliable_message, (first, *member.poll_unreliable())))
            await trio.sleep(GATHER_S)


def unreliable_message(item: failover.Unreliable) -> Object:
    """What a member or the host sent without a promise."""
    return {
        "type": "message",
        "from": item.sender.hex(),
        "from_host": item.is_from_host,
        "body": value_of(item.body),
    }


def value_of(text: bytes) -> Any:
    """What games write is JSON; what other programs write is a text if it is none."""
    try:
        return json_text.read_untrusted(text)
    except failover.MalformedBytes:
        return text.decode("utf-8", "replace")
