"""Implements linearizable reads.

A member asks the leader for the current commit index. It then waits until it has applied the log up to that index.
"""

from collections.abc import Callable
from dataclasses import field

import trio

from failover.ids import LogIndex, MemberId, mutable
from failover.messages import AnswerReadIndex, AskReadIndex
from failover.node.requests.host_session import HostSession
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.raft.effects import ReadAnswer
from failover.util.trio_tools import ki_protected

RETRY_DELAY_S = 0.1


@mutable
class _Read:
    answered: trio.Event = field(default_factory=trio.Event)
    asked: set[MemberId] = field(default_factory=set)
    index: LogIndex | None = None


@ki_protected
class ReadBarriers:
    """Implements linearizable reads with Raft's read index protocol.

    It performs this member's own read barriers. While this member is the leader, it also answers the other
    members' read index requests.
    """

    def __init__(self, context: NodeContext) -> None:
        self._context = context
        self._loop = context.loop
        self._reads: dict[int, _Read] = {}
        self._last_number = int.from_bytes(context.surroundings.entropy(8)) >> 2
        """The number of this member's latest read.

        The leader may answer a read after this member has restarted. Each process therefore starts at a random
        number, so that such an answer matches none of its own reads.
        """
        self._asked_core: dict[int, Callable[[LogIndex], None]] = {}
        """The callback of each pending read, keyed by the number that `Core.read` returned.

        This dictionary needs no size limit of its own. The Raft core limits the number of pending reads, and
        eventually completes every read.
        """

    async def barrier(self) -> None:
        """Wait until this member has applied every entry that was committed before the call."""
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
                    with trio.move_on_after(RETRY_DELAY_S):
                        await read.answered.wait()
        finally:
            del self._reads[number]
        while replica.applied_index < read.index:
            lifecycle.check_open()
            await lifecycle.changed.wait()

    def on_response(self, sender: MemberId, message: AnswerReadIndex) -> None:
        """Handle a read index response. It is ignored unless this member sent the request to that sender."""
        if (read := self._reads.get(message.number)) is not None and sender in read.asked:
            read.index = LogIndex(message.index)
            read.answered.set()

    def on_request(self, sender: MemberId, number: int, session: HostSession | None) -> None:
        """Handle a member's request for the read index. `session` is None unless this member is the host.

        Only a host session's clock detects a fork or a paused virtual machine, so a leader without a session
        always confirms the read with a quorum. If the Raft core cannot provide an index, no response is sent, and
        the sender retries.
        """

        def answer(index: LogIndex) -> None:
            self._loop.send(sender, AnswerReadIndex(number, index))

        if self._context.settings.reads == "lease" and session is not None:
            if (index := self._loop.engine.with_core(Core.read_index)) is not None and session.is_running():
                answer(index)
        elif (asked := self._loop.command(Core.read)) is not None:
            self._asked_core[asked] = answer

    def on_confirmed(self, answers: tuple[ReadAnswer, ...]) -> None:
        """Send each read index that a quorum has confirmed to its requester, and drop the reads that failed."""
        for each in answers:
            answer = self._asked_core.pop(each.number)
            if each.index is not None:
                answer(each.index)
