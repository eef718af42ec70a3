"""How long a promise a leader asks for: long enough that its lease outlasts the delays that are to be expected.

    promise  = (delay + margin_s) / LEASE_FRACTION, at least `promise_s` and at most `promise_max_s`
    delay    = the larger of: measured (+ BULK_DELAY_S while everybody is busy); false alarms; blocked
    measured = missed rounds * heartbeat_s + DELAY_HEADROOM * quorum delay + lateness

    missed rounds   this many rounds of heartbeats in a row may be lost (`MissedRounds`); 1 where nothing is lost
    quorum delay    the longest time lately in which a quorum answered
    lateness        the longest time lately by which this member was called too late
    busy            much waits to be committed, a snapshot is being sent, or the application blocks its thread
    blocked         BULK_DELAY_S after an application has done that, forgotten by halves
    false alarms    what was seen of leaders that were given up and were still there (`FalseAlarms`)

Where a promise is too short, a healthy host loses its lease. Where it is too long, the others wait for its end
after the host has failed.
"""

from __future__ import annotations

import math

from failover.ids import MemberId
from failover.raft.estimators import DecayingMax
from failover.raft.timing import LEASE_FRACTION, Timing

HALF_LIFE_S = 5.0
"""How fast measured delays are forgotten."""
DELAY_HEADROOM = 2
"""A quorum may take this many times longer than the longest time seen lately, before the lease is lost."""
MISSED_HALF_LIFE_S = 60.0
MISSED_RISK = 1e-8
"""Of losing the lease in any one round because heartbeats or answers are lost: with ten to fifty rounds a second,
once in 500 hours or more, if losses are independent."""
BULK_BYTES = 64 * 1024
BULK_ENTRIES = 64
"""Where more than either waits to be committed, or a snapshot is being sent, everybody is busy ..."""
BULK_DELAY_S = 0.100
"""... and answers later, before the measured delays say so. A crash meanwhile is noticed that much later. With 500
entries the first burst of a new cluster cost the role in 8 of 24 runs beside one busy program, with 64 in none."""
FRAME_S = 0.016
"""An application that keeps the main loop's thread for longer than a frame blocks it. Another thread goes on with
heartbeats, and is late where all members are as busy on few cores."""
BLOCKED_S = 0.080
"""One that has done so for this long is expected to do it again."""
FIRST_OUTLASTED_MAX_S = 0.110
"""Promises do not grow beyond this for a first false alarm: a real failover would have to wait for their end. One
shows no habit: the role has moved, and whoever has it now may never be late."""
ALARM_HEADROOM = 2
"""Promises outlast this many times the delay: the same stall may begin later between two heartbeats. After another
one while the first is remembered, however long: a late failover is then better than one that nobody needs."""
ALARM_HALF_LIFE_S = 600.0
HABIT_S = 2 * ALARM_HALF_LIFE_S


def is_bulk(entries: int, size: int) -> bool:
    """Whether this many entries, or bytes of them, that wait to be committed keep everybody busy."""
    return entries > BULK_ENTRIES or size > BULK_BYTES


class PromiseLength:
    """What this member has measured, and the length that follows. Lives as long as the member.

    Else a leadership that was lost because its promises were shorter than the round trip would be followed by
    others with promises just as short.
    """

    def __init__(self, me: MemberId, timing: Timing) -> None:
        self._me = me
        self._timing = timing
        self.missed_rounds = MissedRounds()
        self.quorum_delay = DecayingMax(HALF_LIFE_S)
        """How long a quorum took to answer."""
        self.lateness = DecayingMax(HALF_LIFE_S)
        """How late this member was called, compared with the deadlines that it gave."""
        self.false_alarms = FalseAlarms(me, timing.promise_max_s)
        self._blocked = DecayingMax(ALARM_HALF_LIFE_S)
        self._blocked_at = -math.inf

    def seconds(self, now: float, *, is_busy: bool) -> float:
        """The length to ask for now."""
        delay_s = self._measured_s(now) + (BULK_DELAY_S if is_busy else 0.0)
        return self._against(max(delay_s, self.false_alarms.to_outlast_s(now), self._blocked.value(now)))

    def application_was_busy(self, for_s: float, now: float) -> None:
        """It kept the main loop from its turns for so long: it will do so again, and on all members."""
        if for_s <= BLOCKED_S:
            return
        if now - self._blocked_at < HABIT_S:  # once may be the start of the game
            self.false_alarms.avoided(now)
        self._blocked.add(BULK_DELAY_S, now)
        self._blocked_at = now

    def leader_asked(self, promise_s: float) -> None:
        """Another member leads, and asks this one for so long a promise."""
        self.false_alarms.leader_allows(LEASE_FRACTION * promise_s - self._timing.margin_s)

    def leadership_begins(self) -> None:
        """Count missed rounds from the start: between two leaderships none were sent."""
        self.missed_rounds = MissedRounds()

    def quorum_answered(self, sent_at: float, now: float) -> None:
        """The newest heartbeat that a quorum has answered was sent at that moment."""
        timing, before = self._timing, self.missed_rounds.reached_at
        if not before < sent_at < math.inf:
            return
        self.missed_rounds.reached(sent_at, timing.heartbeat_s)
        if LEASE_FRACTION * timing.promise_s - timing.margin_s < now - before < timing.promise_max_s:
            self.false_alarms.outlasted(now - before, now)

    def lease_ran_out(self, reached_at: float, now: float) -> None:
        """No quorum answered in time what was sent after `reached_at`: ask for more the next time.

        How long the answers would have taken is not known. Those that come after the end of the lease are not
        counted, so without this the measured delays would never exceed what the promises allow for.
        """
        self.false_alarms.begin(self._me, reached_at)
        promise_s = self._against(self._measured_s(now))  # without the false alarms: they are no measurement
        self.quorum_delay.add(LEASE_FRACTION * promise_s / DELAY_HEADROOM, now)

    def _measured_s(self, now: float) -> float:
        heartbeats_s = self.missed_rounds.to_allow_for() * self._timing.heartbeat_s
        return heartbeats_s + DELAY_HEADROOM * self.quorum_delay.value(now) + self.lateness.value(now)

    def _against(self, delay_s: float) -> float:
        timing = self._timing
        return min(max(timing.promise_s, (delay_s + timing.margin_s) / LEASE_FRACTION), timing.promise_max_s)


class MissedRounds:
    """How often a round of heartbeats finds no quorum, forgotten by halves; and for how many in a row to allow."""

    def __init__(self) -> None:
        self.reached_at = -math.inf
        self._rounds = 0.0
        self._gaps = 0.0

    def reached(self, sent_at: float, interval_s: float) -> None:
        """A quorum has now answered what was sent at that moment; rounds are sent at this interval."""
        if sent_at == math.inf:
            return  # a leader alone is a quorum at all times
        gap_s, self.reached_at = sent_at - self.reached_at, max(sent_at, self.reached_at)
        if not 0.0 < gap_s < math.inf:
            return
        kept = math.exp2(-gap_s / MISSED_HALF_LIFE_S)
        self._rounds = kept * self._rounds + gap_s / interval_s
        # However long a gap is, it counts once: a stall says little about the links.
        self._gaps = kept * self._gaps + (gap_s > 1.5 * interval_s)

    def to_allow_for(self) -> float:
        """How many missed rounds in a row to allow for: so many miss with the probability `MISSED_RISK`.

        At least 1, which is what there must be where nothing is ever lost. A single gap shows no habit.
        """
        if self._gaps <= 1.0:
            return 1.0
        share = min(0.5, (self._gaps - 1.0) / self._rounds)
        return max(1.0, math.log(MISSED_RISK) / math.log(share))


class FalseAlarms:
    """Leaders that were given up, and were only late: from then on promises outlast such a delay.

    Where a busy machine keeps a process waiting once, it will do so again. What is measured before a lease is lost
    shows it too late, and is soon forgotten; a lost lease costs every player a moment, so it is remembered for
    longer. (Chandra and Toueg 1996, "Unreliable failure detectors": a member that suspected wrongly waits longer
    the next time.)
    """

    def __init__(self, me: MemberId, promise_max_s: float) -> None:
        self._me = me
        self._promise_max_s = promise_max_s
        self._delays = DecayingMax(ALARM_HALF_LIFE_S)
        self._last_at = -math.inf
        self._leader: MemberId | None = None
        self._since = -math.inf
        self._allowed_s = 0.0
        self._first_max_s = FIRST_OUTLASTED_MAX_S

    def leader_allows(self, delay_s: float) -> None:
        """The promises that another leader asks for outlast this delay.

        Only the old and the new leader see a false alarm, so the first for this member may not be the cluster's
        first. Then this delay is long already, and was too short.
        """
        self._allowed_s = delay_s

    def begin(self, leader: MemberId, since: float) -> None:
        """`leader` is given up (by itself, if it is this member): until that moment all was well with it."""
        self._leader, self._since = leader, since
        allowed_s = 0.0 if leader == self._me else self._allowed_s
        self._first_max_s = max(FIRST_OUTLASTED_MAX_S, ALARM_HEADROOM * allowed_s)

    def restarted(self, member: MemberId) -> None:
        """`member` is a new process: it was given up for a good reason."""
        if self._leader in (member, self._me):
            self._leader = None

    def end(self, member: MemberId, now: float) -> None:
        """`member` leads, or answers to this one as its leader: so it is there, and there is a quorum again."""
        if self._leader not in (member, self._me):
            return
        self._leader = None
        delay_s = now - self._since
        if delay_s >= self._promise_max_s:
            return  # no promise could outlast it: that machine slept
        is_habit = now - self._last_at < HABIT_S
        self._delays.add(min(ALARM_HEADROOM * delay_s, math.inf if is_habit else self._first_max_s), now)
        self._last_at = now

    def avoided(self, now: float) -> None:
        """Only the stand-in thread prevented a false alarm: delays count as they do after a real one.

        A game that blocks keeps its computer busy, and that makes stalls likely.
        """
        self._last_at = now

    def outlasted(self, delay_s: float, now: float) -> None:
        """With the shortest promise this delay would have been a false alarm; after a real one it counts as one.

        Else a game that saves itself every minute would lose its host each time that the last loss is forgotten.
        """
        if now - self._last_at < HABIT_S:
            self._delays.add(ALARM_HEADROOM * delay_s, now)
            self._last_at = now

    def to_outlast_s(self, now: float) -> float:
        """The delay that promises should outlast for what was seen, forgotten by halves; 0 if nothing was."""
        return self._delays.value(now)
