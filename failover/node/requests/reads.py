"""Linearizable reads: from which place in the log on this member's state holds all that was accepted before."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

import trio

from failover.ids import LogIndex, MemberId
from failover.messages import AnswerReadIndex, AskReadIndex
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import unbroken
from failover.raft.core import Core
from failover.raft.effects import ReadAnswer

READ_AGAIN_S = 0.1


@dataclass(slots=True)
class _Read:
    answered: trio.Event = field(default_factory=trio.Event)
    asked: set[MemberId] = field(default_factory=set)
    index: LogIndex | None = None


@unbroken
class ReadBarriers:
    """One member's reads, and its answers to those of others while it leads."""

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._loop = context.loop
        self._reads: dict[int, _Read] = {}
        self._last_number = 0
        self._asked_core: dict[int, Callable[[LogIndex], None]] = {}
        """What to do with the core's answers; bounded, since the core bounds what waits and answers all of it."""

    async def barrier(self) -> None:
        """Return when this member has applied all that was committed when it was called."""
        lifecycle, replica = self._context.lifecycle, self._context.replica
        self._last_number += 1
        number, read = self._last_number, _Read()
        self._reads[number] = read
        try:
            while read.index is None:
                lifecycle.check_open()
                if (leader := self._loop.engine.view.leader) is not None:
                    read.asked.add(leader)
                    self._loop.send(leader, AskReadIndex(number))
                if read.index is None:
                    with trio.move_on_after(READ_AGAIN_S):
                        await read.answered.wait()
        finally:
            del self._reads[number]
        while replica.applied_index < read.index:
            lifecycle.check_open()
            await lifecycle.changed.park()

    def on_response(self, sender: MemberId, message: AnswerReadIndex) -> None:
        """The leader says what was committed when it was asked; nobody else can."""
        if (read := self._reads.get(message.number)) is not None and sender in read.asked:
            read.index = LogIndex(message.index)
            read.answered.set()

    def on_request(self, sender: MemberId, number: int) -> None:
        """A member asks this one. If the core cannot say, nothing is answered: the sender asks again."""

        def answer(index: LogIndex) -> None:
            self._loop.send(sender, AnswerReadIndex(number, index))

        if self._context.settings.reads == "lease":
            if (index := self._loop.engine.with_core(Core.read_index)) is not None:
                answer(index)
        elif (asked := self._loop.command(Core.read)) is not None:
            self._asked_core[asked] = answer

    def on_confirmed(self, answers: tuple[ReadAnswer, ...]) -> None:
        """A quorum has confirmed this leader, or it no longer leads."""
        for each in answers:
            answer = self._asked_core.pop(each.number)
            if each.index is not None:
                answer(each.index)
