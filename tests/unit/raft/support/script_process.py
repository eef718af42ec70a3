"""A member's process in a scenario script. The script controls its disk, and its actions are written to the
trace.
"""

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING, Self

from failover.ids import MemberId
from failover.raft.effects import Effects, Write
from failover.raft.messages import Entry
from failover.raft.status import Role
from failover.testing.simulation.simulated_disk import DurableState
from tests.simulation.support.core import world as shared
from tests.simulation.support.core.driver import DiskJob, Messages
from tests.unit.raft.support import script_trace as words

if TYPE_CHECKING:
    from tests.unit.raft.support.script_world import World


class Process(shared.Process):
    """One member of a script's cluster."""

    world: World

    def __init__(self, world: World, name: str, disk: DurableState) -> None:
        super().__init__(world, MemberId(name.encode()), disk)
        self.name = name
        self.disk_takes_s = 0.0
        """How long a write takes; infinite means until the script completes it."""
        self._jobs: list[tuple[DiskJob, str]] = []
        """Unfinished disk jobs, each with its description for the trace."""
        self._batch = 0
        """How many of the jobs are being written now. The others go into the next transaction together."""

    def start(self) -> None:
        """Start the process from its disk."""
        self._jobs, self._batch = [], 0
        self.load(lambda: self.me[-1] * 0.15 % 1)
        if self.life == 1:
            self.rank_by_name()
        self._shown_vote = (self.disk.hard_state.term, self.disk.hard_state.voted_for)
        self._shown_role, self._shown_commit = self._role(), self.core.commit_index
        self.round()

    def crash(self) -> None:
        super().crash()
        self._jobs, self._batch = [], 0

    def pause(self) -> None:
        self.paused_until = math.inf

    def resume(self) -> None:
        """End a pause: handle expired timers first, then what arrived in the meantime."""
        self.paused_until = 0.0
        self.tick()
        self.run_backlog()

    def run_at(self, rate: float) -> None:
        """Change the rate of the clock without making it jump."""
        self.rate, self.clock_origin = rate, self.clock() - self.world.now * rate
        self.round()

    def schedule_tick(self, when: float) -> None:
        """Replace the previous tick, so that a trace never shows the effect of an outdated deadline."""
        effects = self.effects

        def tick() -> None:
            if self.effects is effects and self.is_running:
                self.tick()

        if when < math.inf:
            self.world.at(when + shared.TICK_SLACK_S, tick)

    def tick(self) -> Self:
        only = self.world.only_stands
        if self.core._leader_role is None and only is not None and self.name not in only:
            return self  # the next round schedules another tick
        return super().tick()

    def send(self, messages: Messages) -> None:
        self.world.post(self.name, messages)

    # --- disk ---

    def submit(self, job: DiskJob) -> bool:
        text = self._describe(job)
        is_immediate = not self._jobs and not self.disk_takes_s
        if text:
            self._note(f"{'stores' if is_immediate else 'writes'} {text}")
        if is_immediate:
            return super().submit(job)
        self._jobs.append((job, text))
        self._begin_batch()
        return False

    def _begin_batch(self) -> None:
        if self._batch or not self._jobs or self.disk_takes_s == math.inf:
            return
        self._batch, life = len(self._jobs), self.life

        def end() -> None:
            if life == self.life:
                count, self._batch = self._batch, 0
                self.finish_writes(count)
                self._begin_batch()

        # `settle` does not wait for a slow disk.
        schedule = self.world.after_work if self.disk_takes_s < 0.1 else self.world.after
        schedule(self.disk_takes_s, end)

    def finish_writes(self, count: int | None = None) -> int:
        """Complete the first `count` disk jobs, or all of them, and return the number completed."""
        done = self._jobs[:count]
        self._jobs = self._jobs[len(done) :]
        for job, text in done:
            self.make_durable(job)  # the disk keeps working while the process is paused
            if text:
                self._note(f"has stored {text}")

        def report() -> None:
            for job, _ in done:
                self.report_durable(job)
            self.round()

        if done:
            self.run_when_awake(report, self.life)
        return len(done)

    def use_disk(self, takes_s: float) -> None:
        """Set the duration of later writes. Zero also completes the pending ones."""
        self.disk_takes_s = takes_s
        if not takes_s:
            self._batch = 0
            self.finish_writes()
        self._begin_batch()

    # --- trace ---

    def execute(self, effects: Effects) -> bool:
        if effects.stop_host is not None:
            self._note(f"STOPS HOSTING: {effects.stop_host.value}")
        if self._role() != self._shown_role:
            self._shown_role = self._role()
            self._note(self.describe_role())
        if self.core.commit_index > self._shown_commit:
            self._shown_commit = self.core.commit_index
            if not effects.apply:  # otherwise the line about applying shows it
                self._note(f"commits up to {self.core.commit_index}")
        has_more = super().execute(effects)
        if effects.become_host is not None:
            self.world.tenures.append((self.name, effects.become_host))
            self._note(f"BECOMES HOST in term {effects.become_host}")
        return has_more

    def apply(self, entries: Sequence[Entry]) -> bool:
        self._note(f"applies {words.entries(entries)}")
        return super().apply(entries)

    def _note(self, what: str) -> None:
        if self.world.trace.is_news(self.name, what):
            self.world.trace.write(self.name, what)

    def _role(self) -> tuple[object, ...]:
        return self.core.role, self.core.term, self.core.leader

    def _describe(self, job: DiskJob) -> str:
        content = job.content
        if not isinstance(content, Write):
            meta = words.snapshot(content)
            return f"the snapshot {meta} instead of its log" if job.replaces_log else f"a snapshot of {meta}"
        text = words.write(content, self._shown_vote)
        if content.hard_state is not None:
            self._shown_vote = (content.hard_state.term, content.hard_state.voted_for)
        return text

    def describe_role(self) -> str:
        """Describe the member's role and term for the trace."""
        core = self.core
        match core.role:
            case Role.LEADER:
                return f"leads term {core.term}"
            case Role.CANDIDATE:
                return f"stands in term {core.term}"
            case Role.PRE_CANDIDATE:
                return f"would stand in term {core.term + 1}"
            case Role.FOLLOWER:
                return f"follows {words.name(core.leader)} in term {core.term}"
