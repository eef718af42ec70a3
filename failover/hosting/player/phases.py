"""The life of a server script on one computer, as a state machine that does no I/O.

A computer runs at most one process of the script, which is in one of these phases:

    ABSENT --LAUNCH--> LAUNCHING --> STANDBY <--> CLAIMING --START--> STARTING --> SERVING
       ^                                                                ^  |          |
       |                                                         RESUME |  v          |
       +---- the next step ---- STOPPED <---- KILL (any server) ------- HELD <--------+

The words on the arrows are the `Action`s that the supervisor performs. The last three phases are a *server*: a
process that has received the world. Two rules keep an outdated server from overwriting a newer one's saves:

- A standby becomes a server only once the log names it. It *claims* the world by committing a new random id, after
  all pending saves, so the world that it then receives is the latest.
- A server acts only in a period as host whose log still names it. Without the lease, it is HELD: its process runs
  on, but its saves and its traffic wait. As soon as the log names another server, it is killed.

Most transitions depend on `Facts`, and not on events. The supervisor may thus call `advance` at any time, and it
does not matter in which order it notices a new epoch and a new log entry, or if it misses a short period entirely.

A failure is the exception. `on_failure` leads from any phase to ABSENT, or after `FAILURES_MAX` in a row, to
RETIRED. If this computer is the host, it must then resign, so that another one gets its turn. RETIRED lasts until
the script is edited, or a player asks for a restart. A computer that has retired as a standby also gets one more
attempt if it becomes the host.
"""

import enum
from collections.abc import Callable
from dataclasses import dataclass

from failover import Epoch

START_TIMEOUT_S = 10.0
"""How long a script may take to attach and to listen. Each failure doubles this, for a slow computer or game."""
FAILURES_MAX = 3
RECOVERED_S = 30.0
"""A server that has served for this long ends a series of failures."""


class Phase(enum.Enum):
    """See the module's description."""

    ABSENT = enum.auto()
    LAUNCHING = enum.auto()
    STANDBY = enum.auto()
    """The process is waiting in `attach`."""
    CLAIMING = enum.auto()
    STARTING = enum.auto()
    SERVING = enum.auto()
    """The server is listening."""
    HELD = enum.auto()
    STOPPED = enum.auto()
    """The server was killed. The next process waits for a step, in which the game may close."""
    RETIRED = enum.auto()


class Action(enum.Enum):
    """What the supervisor must do before it calls `advance` again."""

    NOTHING = enum.auto()
    LAUNCH = enum.auto()
    START = enum.auto()
    RESUME = enum.auto()
    KILL = enum.auto()


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What the supervisor observes at one moment."""

    epoch: Epoch | None
    """Identifies the period as host, if there is one that accepts saves."""
    named_id: bytes
    """The server that the log names."""
    is_attached: bool
    is_listening: bool
    is_suspended: bool
    """Whether no server may run here, because of a long pause, or because the member has stopped."""
    is_closing: bool
    """Whether no further server may start, because the game is being closed or has ended."""
    is_gathering: bool = False
    """Whether the standby must wait, because the match has yet to start."""


class Life:
    """Outlives the script's processes. `new_id` returns random bytes."""

    def __init__(self, new_id: Callable[[], bytes]) -> None:
        self.phase = Phase.ABSENT
        self.server_id = b""
        """The id of the latest claim."""
        self.served_s = 0.0
        """For how long the latest server has been SERVING."""
        self.launching_s = 0.0
        """For how long there has been no process that has reached `attach`."""
        self._new_id = new_id
        self._epoch: Epoch | None = None
        """The period in which the process is CLAIMING, STARTING or SERVING."""
        self._failed_in: Epoch | None = None
        self._failure_count = 0
        self._awaited_in: Epoch | None = None
        self._awaited_s = 0.0
        """For how long that period has been waiting for a server that listens."""

    @property
    def has_given_up(self) -> bool:
        """Whether becoming the host would cause no further attempt."""
        return self.phase is Phase.RETIRED and self._failed_in is not None

    @property
    def is_late(self) -> bool:
        """Whether the script is taking so long to reach `attach` that the other players cannot count on it."""
        return self.launching_s >= START_TIMEOUT_S and self.phase in (Phase.ABSENT, Phase.LAUNCHING)

    def must_resign(self, epoch: Epoch | None) -> bool:
        """Return whether this computer must give up a period as host."""
        return epoch is not None and (epoch == self._failed_in or self.has_given_up)

    def advance(self, facts: Facts) -> Action | None:
        """Make one transition, or return None if the facts call for none."""
        may_serve = facts.epoch is not None and not self.must_resign(facts.epoch)
        may_claim = may_serve and not (facts.is_suspended or facts.is_closing or facts.is_gathering)
        is_named = facts.named_id == self.server_id
        match self.phase:
            case Phase.ABSENT if not facts.is_closing:
                return self._enter(Phase.LAUNCHING, Action.LAUNCH)
            case Phase.RETIRED if may_claim:
                return self._enter(Phase.LAUNCHING, Action.LAUNCH)
            case Phase.LAUNCHING if facts.is_attached:
                self.launching_s = 0.0
                return self._enter(Phase.STANDBY)
            case Phase.STANDBY if may_claim:
                self.server_id = self._new_id()
                self.served_s = 0.0
                self._epoch = facts.epoch
                return self._enter(Phase.CLAIMING)
            case Phase.CLAIMING if not may_claim or facts.epoch != self._epoch:
                return self._enter(Phase.STANDBY)
            case Phase.CLAIMING if is_named:
                return self._enter(Phase.STARTING, Action.START)
            case Phase.STARTING | Phase.SERVING | Phase.HELD if not is_named or facts.is_suspended:
                return self._enter(Phase.STOPPED, Action.KILL)
            case Phase.STARTING | Phase.SERVING if facts.epoch != self._epoch:
                return self._enter(Phase.HELD)
            case Phase.STARTING if facts.is_listening:
                return self._enter(Phase.SERVING)
            case Phase.HELD if may_serve:
                self._epoch = facts.epoch
                return self._enter(Phase.STARTING, Action.RESUME)
        return None

    def on_failure(self, epoch: Epoch | None) -> None:
        """Record that the process has ended by itself or been found faulty, in `Facts.epoch`."""
        self._failed_in = epoch
        self._awaited_s = 0.0
        if self._failure_count + 1 < FAILURES_MAX:
            self._failure_count += 1
            self.phase = Phase.ABSENT
        else:
            self.phase = Phase.RETIRED

    def on_restart(self, epoch: Epoch) -> None:
        """Record that the host has ended its process for a player. It must resign, but has not failed."""
        self._failed_in = epoch
        self.phase = Phase.ABSENT

    def retry(self) -> bool:
        """Launch the script again, and return True, unless the process is a server or is starting normally."""
        if self.phase not in (Phase.RETIRED, Phase.STANDBY) and not self.is_late:
            return False
        if not self.is_late:  # a slow computer keeps its longer timeout
            self._failure_count = 0
        self.phase = Phase.ABSENT
        return True

    def step(self, step_s: float, epoch: Epoch | None, *, is_paused: bool) -> str:
        """Advance the timers. Return why the process has taken too long, or "". Steps exclude a freeze."""
        if self.phase is Phase.STOPPED:
            self.phase = Phase.ABSENT
        if self.phase is Phase.LAUNCHING:
            self.launching_s += step_s
        if self.phase is Phase.SERVING:
            self.served_s += step_s
            if self.served_s >= RECOVERED_S:
                self._failure_count = 0
        if self.phase is Phase.SERVING or epoch != self._awaited_in:
            self._awaited_in = epoch
            self._awaited_s = 0.0
        if epoch is None or is_paused:
            return ""
        self._awaited_s += step_s
        timeout_s = START_TIMEOUT_S * 2**self._failure_count
        if self._awaited_s >= timeout_s and self.phase is Phase.LAUNCHING:
            return f"did not call failover.hosting.attach() within {timeout_s:.0f} seconds"
        if self._awaited_s >= timeout_s and self.phase is Phase.STARTING:
            return f"did not listen on host.address within {timeout_s:.0f} seconds"
        return ""

    def _enter(self, phase: Phase, action: Action = Action.NOTHING) -> Action:
        self.phase = phase
        return action
