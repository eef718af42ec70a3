"""Decides whether a thread or a task that has crashed was the game loop. It does no I/O.

Both a loop and one player's handler can keep saving. A loop's crash stops the game, so the server must be
replaced, whereas a handler's must not disturb the other players. They differ in what happens around them:

- A handler usually fails because its connection has closed, or closes it as it fails.
- The other players' handlers keep saving, whereas a loop's saves are usually all that there are.
- A handler usually saves as its player sends messages. If one player has sent enough to explain the saves, or if
  any of several falls silent afterward, that player's handler may have been the only one at work.

Whatever else may have been a loop is left to the players, who get the choice to restart the server.
"""

import enum
import math
from collections import defaultdict, deque
from dataclasses import dataclass
from itertools import pairwise

AROUND_S = 1.0
"""How long before and after the crash the server is observed. A slow loop needs a few of its frames instead."""
FRAMES_BEFORE = 5
"""A handler that only sends may notice its closed connection this late."""
FRAMES_AFTER = 2
STEADY_S = 0.5
"""A shorter series of saves may be the burst that one message has caused."""
SAVES_JUDGED_MIN = 10
SAVES_PER_MESSAGE_MAX = 3
"""A handler that saves more often than this does so in bursts, and so is not steady."""
MESSAGES_KEPT = 250
OFFER_S = 30.0
"""How long the players keep the choice although the server saves, as the handlers beside a dead loop may."""


class Verdict(enum.Enum):
    """What the latest crash calls for."""

    NOTHING = enum.auto()
    OFFER = enum.auto()
    REPLACE = enum.auto()


@dataclass(frozen=True)
class _Crash:
    at: float
    problem: str
    has_player: bool
    frame_s: float
    """The time between its saves if they were steady, or else 0."""
    senders: list[bytes]
    """The players whose messages could have caused the saves."""

    @property
    def observed_from(self) -> float:
        return self.at - max(AROUND_S, FRAMES_BEFORE * self.frame_s)

    @property
    def observed_until(self) -> float:
        return self.at + max(AROUND_S, FRAMES_AFTER * self.frame_s)


class LoopJudge:
    """Belongs to one server. Each method takes the current time."""

    def __init__(self) -> None:
        self.problem = ""
        """The `Failed.problem` that goes with `Verdict.REPLACE`."""
        self._sent_at: defaultdict[bytes, deque[float]] = defaultdict(lambda: deque(maxlen=MESSAGES_KEPT))
        self._closed_at = -math.inf
        self._saved_at = -math.inf
        self._crashes: list[_Crash] = []
        """Those that are still being observed."""
        self._offered_at = math.inf
        self._offered_until = -math.inf

    def on_message(self, player: bytes, now: float) -> None:
        """Record that a player has sent something to the server."""
        self._sent_at[player].append(now)

    def on_close(self, now: float) -> None:
        """Record that either end has closed a connection."""
        self._closed_at = now

    def on_save(self, now: float) -> None:
        self._saved_at = now

    def on_crash(self, problem: str, save_ages_s: list[float], has_player: bool, now: float) -> None:
        """Begin to observe a crash, given the fields of its `ThreadCrashed`."""
        last_second = [age for age in save_ages_s if age <= save_ages_s[-1] + AROUND_S]
        ages = save_ages_s[-max(SAVES_JUDGED_MIN, len(last_second)) :]
        began = now - max(ages, default=0.0) - AROUND_S  # a handler can lag behind its messages
        counts = {player: sum(each >= began for each in times) for player, times in self._sent_at.items()}
        senders = [player for player, count in counts.items() if count >= len(ages) // SAVES_PER_MESSAGE_MAX]
        self._crashes.append(_Crash(now, problem, has_player, _steady_interval(ages), senders))

    def judge(self, now: float) -> Verdict:
        """Return what to do now. Call this regularly."""
        for crash in [each for each in self._crashes if now >= each.observed_until]:
            self._crashes.remove(crash)
            has_closed = self._closed_at >= crash.observed_from
            if not has_closed and self._was_loop(crash):
                self.problem = crash.problem
                return Verdict.REPLACE
            if crash.frame_s or not (has_closed or crash.has_player):
                self._offered_at = crash.at
                self._offered_until = max(self._offered_until, now if has_closed else now + OFFER_S)
        is_stuck = self._offered_at < math.inf and not self._has_saved_since(self._offered_at)
        return Verdict.OFFER if is_stuck or now < self._offered_until else Verdict.NOTHING

    def _was_loop(self, crash: _Crash) -> bool:
        if crash.has_player or not crash.frame_s or self._has_saved_since(crash.at):
            return False
        keep_sending = all(self._sent_at[each][-1] >= crash.at + AROUND_S / 2 for each in crash.senders)
        return len(crash.senders) != 1 and keep_sending

    def _has_saved_since(self, crashed_at: float) -> bool:
        """The script sends its pending save before it reports a crash."""
        return self._saved_at > crashed_at


def _steady_interval(ages_s: list[float]) -> float:
    """Return the median time between the saves, or 0 if they were few, brief, or in bursts."""
    gaps = sorted(earlier - later for earlier, later in pairwise(ages_s))
    if len(ages_s) < SAVES_JUDGED_MIN or sum(gaps) < STEADY_S:
        return 0.0
    median_s = gaps[len(gaps) // 2]
    return median_s if median_s >= sum(gaps) / len(gaps) / 2 else 0.0
