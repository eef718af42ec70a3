"""Executes the decision to give up this member's history: stores a plan, and stops the member.

The move itself happens on the member's next start (`node.bootstrap.rejoin`).
"""

from collections.abc import Sequence
from functools import partial

from failover.errors import Superseded
from failover.ids import Generation
from failover.messages import LINEAGE_MAX
from failover.node.bootstrap.fallback import NOTE_FALLBACK_PLAY, PLAY_CODEC, Play
from failover.node.bootstrap.rejoin import (
    NOTE_REJOIN,
    PAST_GENERATIONS_MAX,
    REJOIN_CODEC,
    REJOIN_CONTACTS_MAX,
    Rejoin,
    RejoinAsJoiner,
)
from failover.node.recovery.forks.fork_rules import Comparison
from failover.node.recovery.forks.generations import Generations
from failover.node.runtime.context import NodeContext
from failover.node.runtime.engine import Engine
from failover.raft.core import Core
from failover.state.log_records import MemberInfo, TermEnd


def stop_if_log_ends_at(engine: Engine, end: TermEnd) -> bool:
    """Stop the engine, unless the heartbeat thread has accepted entries that the decision did not cover."""

    def stop(core: Core, now: float) -> bool:
        is_unchanged = TermEnd(core.log.last_term, core.log.last_index) == end
        if is_unchanged:
            engine.stop()
        return is_unchanged

    return engine.with_core(stop)


def plan_rejoin(
    generations: Generations,
    target: Generation,
    comparison: Comparison,
    contacts: Sequence[MemberInfo],
    *,
    attempts: int = 1,
) -> Rejoin:
    """Return the plan to join the generation `target`. `Rejoin` documents the other arguments."""
    visited = sorted(generations.visited(), key=lambda each: (each != target, each))
    return Rejoin(
        generation=target,
        left=generations.lineage()[0].generation,
        end=comparison.end,
        fork_index=comparison.shared.index,
        moves_after=comparison.matched if comparison.has_moves else None,
        has_play=comparison.has_play or not comparison.is_final,
        been=tuple(visited[:PAST_GENERATIONS_MAX]),
        contacts=tuple(contacts[:REJOIN_CONTACTS_MAX]),
        is_by_request=True,
        attempts=attempts,
    )


def leave(
    context: NodeContext, generations: Generations, plan: Rejoin | RejoinAsJoiner, comparison: Comparison
) -> None:
    """Store the plan, and then stop the member with `Superseded`.

    The engine must have stopped already. Otherwise, it could confirm a move while the plan is being written.
    """
    generations.is_leaving = True
    error = Superseded(
        "this member stopped in order to move to another branch of the cluster's history (generation "
        f"{plan.generation.hex()[:6]}); open the same storage file again to finish rejoining"
    )
    if not generations.can_fall_back:  # a partial download does not replace the fallback
        kept = min(comparison.last_play, comparison.matched)  # the application has agreed to give up the rest
        play = PLAY_CODEC.encode(Play(generations.lineage()[:LINEAGE_MAX], kept))
        context.loop.engine.writer.run(partial(context.storage.set_note, NOTE_FALLBACK_PLAY, play), lambda _: None)
    note = partial(context.storage.set_note, NOTE_REJOIN, REJOIN_CODEC.encode(plan))
    context.loop.engine.writer.run(note, lambda _: context.lifecycle.stop(error))
