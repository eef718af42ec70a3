"""Stores this member's checkpoints, and acts on the conflicts that they reveal. See `runtime.checkpoints`.

Conflicting logs have forked without a new generation, so neither can follow the other. The engine already keeps
them apart. A room also starts the missing generation, so that its players are asked which side to keep. Any other
application decides that itself, with `continue_alone`.
"""

import logging
import math
from contextlib import suppress
from functools import partial
from typing import NoReturn

import trio

from failover.errors import Refused
from failover.ids import MemberId
from failover.node.bootstrap.history_notes import NOTE_CHECKPOINTS, encode_checkpoints, stored_checkpoints
from failover.node.bootstrap.startup import searches_for_game
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.forks.generations import Generations
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")

POLL_S = 1.0
STORE_S = 3.0
"""After a crash, the stored checkpoints can lack the commits of this many seconds."""
FORK_S = 10.0
"""How long a room may still fork after the conflicting peer has disconnected, as it does by forking first."""


@ki_protected
class ConflictWatch:
    """Create it before the engine's first step, so that the stored checkpoints apply to every message."""

    def __init__(self, context: NodeContext, directory: PeerDirectory, generations: Generations) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._directory = directory
        self._generations = generations
        self._reported: set[MemberId] = set()
        self._forks_until = -math.inf
        generation = self._engine.generation
        stored = stored_checkpoints(context.storage, generation)
        last_index = self._engine.with_core(Core.status).last_index  # an archive can have a shortened log
        self._engine.checkpoints.add(each for each in stored if each.index <= last_index)
        self._stored = generation, self._engine.checkpoints.own

    async def run(self) -> NoReturn:
        while True:
            for _ in range(round(STORE_S / POLL_S)):
                await trio.sleep(POLL_S)
                self._review()
            self.store()

    def store(self) -> None:
        """Queue a write of the checkpoints if they have changed."""
        latest = self._engine.generation, self._engine.with_core(self._engine.checkpoints.update)
        if latest != self._stored and not self._engine.is_stopped:
            self._stored = latest
            write = partial(self._context.storage.set_note, NOTE_CHECKPOINTS, encode_checkpoints(*latest))
            self._engine.writer.run(write, lambda _: None)

    def _review(self) -> None:
        conflicts = self._engine.with_core(lambda *_: self._engine.checkpoints.conflicts.copy())
        for member in sorted(conflicts - self._reported):
            log.warning(
                "ignoring %s, whose log contradicts this member's committed commands; a member has run from a "
                "backup of its storage file",
                self._directory.info(member).sanitized().name,
            )
        now = self._context.loop.clock()
        if conflicts - self._reported or any(map(self._engine.is_connected, conflicts)):
            self._forks_until = now + FORK_S
        self._reported = conflicts
        if conflicts and now < self._forks_until and searches_for_game(self._context.replica.machine):
            with suppress(Refused):  # this side still has a quorum, or is not yet sure that it has none
                self._generations.begin(accept_loss=True)
