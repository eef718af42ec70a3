"""One seeded simulation run: a fault phase that checks safety, followed by a recovery phase that checks liveness.

In the recovery phase, a quorum is healthy and must make progress. The other members may stay crashed, partitioned
or reachable in one direction only, and must not disrupt the quorum.
"""

import random
from collections import Counter
from collections.abc import Callable
from dataclasses import replace

from failover.ids import MemberId
from failover.raft.core import Core
from failover.raft.messages import HINT_MAX, Entry
from failover.raft.timing import LEASE_FRACTION
from failover.testing.checkers import NoProgress, Violation
from failover.testing.simulation.trial import TrialResult
from tests.simulation.support.core.plan import Plan
from tests.simulation.support.core.schedule import Schedule, healthy_quorum, newest_first
from tests.simulation.support.core.simulation import CoreSimulation

FAULT_PHASE_S = 20.0
ELECTS_WITHIN_S = 15.0
AGREES_WITHIN_S = 10.0
SETTLES_WITHIN_S = 5.0
CALM_S = 5.0
LEARNS_DELAYS_WITHIN_S = 15.0
MESSAGES_PER_S_MAX = 1500
"""The most messages per second that a member of an idle cluster may send, to all other members combined."""


class Trial:
    """The simulation run for one seed."""

    def __init__(
        self,
        seed: int,
        *,
        plan: Plan | None = None,
        stormy_s: float = FAULT_PHASE_S,
        trace: Callable[[str], None] | None = None,
    ) -> None:
        self._seed = seed
        self._stormy_s = stormy_s
        self.plan = plan or Plan.draw(seed)
        self.simulation = CoreSimulation(
            seed,
            self.plan.voters,
            timing=self.plan.timing,
            faults=self.plan.faults,
            learners=self.plan.learners,
            witnesses=self.plan.witnesses,
            trace=trace,
        )
        self._healthy: set[MemberId] = set()

    def run(self) -> TrialResult:
        """Run both phases.

        Raises:
            Violation: If a guarantee is broken or the cluster makes no progress in time.
        """
        simulation = self.simulation
        Schedule(simulation, self._seed, self.plan, self._stormy_s)
        simulation.run(self._stormy_s)
        self._make_healthy()
        elected_s = agreed_s = 0.0
        try:
            elected_s = simulation.run_until(self._has_host, ELECTS_WITHIN_S)
            agreed_s = self._agree()
            self._stay_calm()
        except NoProgress:
            if self._is_still_quorum():
                raise
            simulation.happened["quorum moved away"] += 1
        return TrialResult(
            simulation.digest,
            simulation.now,
            simulation.one_host.tenures,
            len(simulation.one_history.committed),
            elected_s,
            agreed_s,
            simulation.happened,
        )

    def _make_healthy(self) -> None:
        """Heal a quorum of members, and give each of the others a random permanent fault, or none."""
        simulation = self.simulation
        self._healthy = healthy_quorum(simulation, self._seed)
        simulation.cut.clear()
        faults = simulation.faults
        slow = max(faults.delay_s[1], 0.001)
        simulation.faults = replace(
            faults,
            delay_s=(0.0001, slow),
            late=0.0,
            loss=0.0,
            double=0.0,
            disk_s=(0.0, 0.002),
            crash_after_vote=0.0,
            crash_after_answer=0.0,
            slow_answers=0.0,
            entries_lost=0.0,
        )
        dice = random.Random(f"sick {self._seed}")
        for me, member in simulation.members.items():
            member.change_fitness(HINT_MAX)  # otherwise the host might legitimately hand over to a fitter member
            if me in self._healthy:
                member.wake()
                if not member.alive:
                    member.start()
                continue
            others = [other for other in simulation.members if other != me]
            sickness = dice.choice(("dead", "cut off", "mute", "deaf", "reaches one", "well"))
            simulation.happened[f"sick: {sickness}"] += 1
            if sickness == "dead" and member.alive:
                member.crash()
            if sickness in ("mute", "cut off"):
                simulation.cut.update((me, other) for other in others)
            if sickness in ("deaf", "cut off"):
                simulation.cut.update((other, me) for other in others)
            if sickness == "reaches one":
                friend = dice.choice(others)
                simulation.cut.update((me, other) for other in others if other != friend)
                simulation.cut.update((other, me) for other in others if other != friend)

    def _is_still_quorum(self) -> bool:
        """Return whether the healthy members form a quorum of the newest membership that any of them has.

        The membership may have changed since they were chosen: a learner may have been promoted just before it
        became unreachable, or the quorum may now depend on a faulty member.
        """
        best = newest_first([self.simulation.members[me] for me in sorted(self._healthy)])[0].core.log.membership
        if best is None or not best.voters_that_may_host & self._healthy:
            return False
        return best.has_quorum(self._healthy)

    def _has_host(self) -> bool:
        host = self.simulation.host()
        # A faulty member may still believe that it is the host until its lease expires.
        return host is not None and host.core.commit_index >= len(self.simulation.one_history.committed)

    def _agree(self) -> float:
        """Run until the healthy members have applied a new proposal, and return the time that took."""
        simulation = self.simulation
        goal: Entry | None = None

        def is_done() -> bool:
            nonlocal goal
            host = simulation.host()
            if host is not None and (goal is None or host.core.log.term_at(goal.index) not in (None, goal.term)):
                # The first attempt, or a retry after the entry was lost with its host.
                goal = host.propose(b"goal")
            elif host is not None and goal is not None and host.core.log.last_index < goal.index:
                goal = None
            if goal is None or len(simulation.one_history.committed) < goal.index:
                return False
            if simulation.one_history.committed[goal.index - 1][0] != goal.term:
                goal = None
                return False
            membership = simulation.one_history.membership
            assert membership is not None
            reached = [simulation.members[m] for m in sorted(self._healthy & membership.members)]
            agree = [member.me for member in reached if member.core.applied_index >= goal.index]
            if host is None or host.me not in self._healthy:
                return membership.has_quorum(agree) or membership.has_quorum([host.me, *agree] if host else agree)
            return len(agree) == len(reached)

        return simulation.run_until(is_done, AGREES_WITHIN_S)

    def _stay_calm(self) -> None:
        """Check that an idle cluster keeps its host and sends few messages."""
        simulation = self.simulation
        # The leader may still be waiting for the server function of an earlier host session to stop, or for a
        # hand-over to a member that has stopped receiving messages.
        cores = [simulation.members[me].core for me in sorted(self._healthy)]
        simulation.run_until(lambda: all(map(has_settled, cores)) and self._has_host(), SETTLES_WITHIN_S)
        # Leave time for voter selection, catch-up and a newly elected host to settle. If the round-trip time
        # exceeds what the initial promises cover, leaders lose a few leases until they have measured it.
        timing = self.plan.timing
        needed = timing.heartbeat_s + 2 * simulation.faults.delay_s[1] + timing.margin_s
        simulation.run(1.0 if needed < LEASE_FRACTION * timing.promise_s else LEARNS_DELAYS_WITHIN_S)
        tenures, sent = simulation.one_host.tenures, Counter(simulation.sent)
        host = simulation.host()
        if not self._is_still_quorum():  # the host depends on faulty members, so it may not last
            raise NoProgress("the quorum depends on a faulty member")
        simulation.run(CALM_S)
        if simulation.one_host.tenures != tenures or host is None or simulation.host() is not host:
            raise NoProgress(f"unexpected host migration in an idle cluster: {simulation.picture()}")
        for me, number in simulation.sent.items():
            if number - sent[me] > MESSAGES_PER_S_MAX * CALM_S:
                raise Violation(
                    f"{me!r} sent {number - sent[me]} messages in {CALM_S} s while the cluster was idle"
                )


def has_settled(core: Core) -> bool:
    """Return whether the core is neither handing over nor waiting for an old server function to stop."""
    is_handing_over = core._leader_role is not None and core._leader_role.transfer is not None
    return not is_handing_over and (core._state.host_is_stopped or core.host_term is not None)
