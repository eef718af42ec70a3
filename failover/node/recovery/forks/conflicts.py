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
from failover.node.bootstrap.startup import StartupState, searches_for_game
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
"""How long a room may still fork after the conflicting peer has disconnected, as it does by forking first.

A host with other voters waits this long for the peer to fork instead, because it would leave them behind.
"""
TERM_SKIP_MODULUS = 997
"""A prime, so that starts a whole number of seconds apart get different remainders."""


def term_skip_for(startup: StartupState, machine: object) -> int:
    """Return `Core`'s `term_skip`. Only a resumed room has one, because only players restore their backups."""
    previous, current = startup.peers.copy_detector.history.runs[-2:]
    return current % TERM_SKIP_MODULUS if previous and searches_for_game(machine) else 0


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
        self._connected_s = 0.0
        """How long a conflicting peer has stayed connected."""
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
        is_connected = any(map(self._is_in_this_generation, conflicts))
        self._connected_s = self._connected_s + POLL_S if is_connected else 0.0
        if is_connected or conflicts - self._reported:
            self._forks_until = now + FORK_S
        self._reported = conflicts
        if conflicts and now < self._forks_until and searches_for_game(self._context.replica.machine):
            self._fork()

    def _is_in_this_generation(self, peer: MemberId) -> bool:
        return self._engine.with_peers(
            lambda peers, _: peers.is_connected(peer) and peer not in peers.of_other_generations
        )

    def _fork(self) -> None:
        view = self._engine.view
        has_other_voters = view.membership is not None and view.membership.all_voters != {self._context.me}
        if view.leader is None or not has_other_voters or self._connected_s >= FORK_S:
            with suppress(Refused):  # another member is the host, or may be about to be
                self._generations.begin(accept_loss=True)
