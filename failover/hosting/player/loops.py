"""Decides whether a thread or a task that has crashed was the game loop. It does no I/O.

Both a loop and one player's handler can keep saving. A loop's crash stops the game, so the server must be
replaced, whereas a handler's must not disturb the other players. They differ in what happens around them:

- A handler usually fails because its connection has closed, or closes it as it fails.
- A handler saves only as its player sends messages. If no player has sent enough, the saves came from a loop.
- If several players have, the handlers of the others would keep saving. So it was also a loop if all of those
  players keep sending, and nothing is saved any more.

Whatever else may have been a loop is left to the players, who get the choice to restart the server.
"""

import enum
import math
from collections import defaultdict, deque
from dataclasses import dataclass
from itertools import pairwise

AROUND_S = 1.0
"""How long before and after the crash the connections are observed."""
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
    is_steady: bool
    senders: list[bytes]
    """The players whose messages could have caused the saves."""


class LoopJudge:
    """Belongs to one server. Each method takes the current time."""

    def __init__(self) -> None:
        self.problem = ""
        """The `Failed.problem` that goes with `Verdict.REPLACE`."""
        self._sent_at: defaultdict[bytes, deque[float]] = defaultdict(lambda: deque(maxlen=MESSAGES_KEPT))
        self._closed_at = -math.inf
        self._saved_at = -math.inf
        self._crashes: deque[_Crash] = deque()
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
        """Record a save from any thread."""
        self._saved_at = now

    def on_crash(self, problem: str, save_ages_s: list[float], has_player: bool, now: float) -> None:
        """Begin to observe a crash, given the fields of its `SaverCrashed`."""
        last_second = [age for age in save_ages_s if age <= save_ages_s[-1] + AROUND_S]
        ages = save_ages_s[-max(SAVES_JUDGED_MIN, len(last_second)) :]
        gaps = sorted(earlier - later for earlier, later in pairwise(ages))
        median_s = gaps[len(gaps) // 2]
        is_steady = sum(gaps) >= STEADY_S and median_s >= sum(gaps) / len(gaps) / 2
        began = now - ages[0] - AROUND_S  # a handler can lag behind its messages
        counts = {player: sum(each >= began for each in times) for player, times in self._sent_at.items()}
        senders = [player for player, count in counts.items() if count >= len(ages) // SAVES_PER_MESSAGE_MAX]
        self._crashes.append(_Crash(now, problem, has_player, is_steady, senders))

    def judge(self, now: float) -> Verdict:
        """Return what to do now. Call this regularly."""
        while self._crashes and now >= self._crashes[0].at + AROUND_S:
            crash = self._crashes.popleft()
            has_closed = self._closed_at >= crash.at - AROUND_S
            if not has_closed and self._was_loop(crash):
                self.problem = crash.problem
                return Verdict.REPLACE
            if crash.is_steady or not (has_closed or crash.has_player):
                self._offered_at = crash.at
                self._offered_until = max(self._offered_until, now if has_closed else now + OFFER_S)
        is_stuck = self._offered_at < math.inf and not self._has_saved_since(self._offered_at)
        return Verdict.OFFER if is_stuck or now < self._offered_until else Verdict.NOTHING

    def _was_loop(self, crash: _Crash) -> bool:
        if crash.has_player or not crash.is_steady:
            return False
        if not crash.senders:
            return True
        keep_sending = all(self._sent_at[each][-1] >= crash.at + AROUND_S / 2 for each in crash.senders)
        return len(crash.senders) > 1 and keep_sending and not self._has_saved_since(crash.at)

    def _has_saved_since(self, crashed_at: float) -> bool:
        """The script sends its pending save before it reports a crash."""
        return self._saved_at > crashed_at
