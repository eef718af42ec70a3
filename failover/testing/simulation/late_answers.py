"""Delivers messages that were meant for one process of a member to its next process.

Encryption keeps old datagrams from reaching a new process. A peer can still hold a request in a queue, and send
the answer over the new channel. This module imitates that for every type of message: whenever the new process
sends a request, the recipient first repeats what it sent to the old process.
"""

from functools import partial
from typing import TYPE_CHECKING, Any

from failover.ids import Generation, MemberId
from failover.testing.simulation.process import Process
from failover.testing.simulation.world import World

if TYPE_CHECKING:
    from failover.node.components import Components

KEPT = 3
"""How many of the first and how many of the last messages are kept, per sender and type."""
REPEATS_MAX = 4
"""How many requests of one type are followed by old messages."""


class LateAnswers:
    """Records the messages that one process receives, and replays those that its predecessor received."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._received: dict[tuple[Components, Generation, type], list[object]] = {}
        self._inherited: dict[tuple[Components, Generation, type], list[object]] = {}
        self._repeats: dict[tuple[MemberId, type], int] = {}

    def inherit(self, predecessor: LateAnswers) -> None:
        """Make this process receive the messages that an earlier process of the same member received."""
        self._inherited = predecessor._received

    def attach(self, process: Process, node: Components) -> None:
        """Start watching the messages of a member that has just been constructed."""
        me, engine, running = node.context.me, node.engine, self._world.running
        running[me] = process, node
        deliver, send = engine._deliver, node.loop.send

        def recording_deliver(*arguments: Any) -> float:
            for sender, message in engine._peers.inbox:
                kept = self._received.setdefault((running[sender][1], engine._peers.generation, type(message)), [])
                kept.append(message)
                if len(kept) > 2 * KEPT:
                    del kept[KEPT]
            return deliver(*arguments)

        def replaying_send(to: MemberId, message: object) -> None:
            repeats = self._repeats.get((to, type(message)), 0)
            if self._inherited and repeats < REPEATS_MAX and to != me and to in running:
                self._repeats[to, type(message)] = repeats + 1
                peer, peer_node = running[to]
                self._world.time.after(0.0, partial(peer.call, partial(self._replay, peer_node, me)))
            send(to, message)

        engine._deliver = recording_deliver  # type: ignore[method-assign]
        node.loop.send = replaying_send  # type: ignore[method-assign]

    def _replay(self, node: Components, to: MemberId) -> None:
        """Repeat what a member could still have queued. Its queue survives neither a rejoin nor a fork."""
        for (sender, generation, _), messages in self._inherited.items():
            if sender is node and generation == node.engine._peers.generation and not node.engine.is_stopped:
                self._world.happened["answered late"] += 1
                for message in messages:
                    node.loop.with_peers(lambda peers, now: peers.send(to, message, now))  # noqa: B023
