"""Configurable timeouts and limits of the Raft core. Durations are in seconds and sizes are in bytes.

The values are validated on construction. `Settings` provides presets for common networks.
"""

import math
from dataclasses import dataclass
from typing import Final

from failover.errors import BadSettings
from failover.raft.messages import HINT_MAX

LEASE_FRACTION = 0.81
"""The length of the leader's lease, as a fraction of the length of a follower's promise not to vote.

The value allows the leader's clock and a follower's clock to drift by 10 % each. To see why, suppose that a
heartbeat is sent at real time s. Let P be the length of the promise, and L the length of the lease.

- The promise begins after s. If the follower's clock runs 10 % fast, the promise lasts until at least s + P / 1.1.
- The lease begins at s. If the leader's clock runs 10 % slow, the lease lasts until s + L / 0.9.

The lease must end before the promise does, which requires L < 0.818 P.
"""

_DURATION_MIN_S: Final = 0.001
_BOUNDS: Final = {
    **dict.fromkeys(
        ("heartbeat_s", "promise_s", "promise_ceiling_first_s", "margin_s"), (_DURATION_MIN_S, math.inf)
    ),
    **dict.fromkeys(
        ("repeat_min_s", "write_stall_s", "hand_over_s", "voter_grace_s", "snapshot_replay_s"),
        (_DURATION_MIN_S, math.inf),
    ),
    **dict.fromkeys(("stagger_s", "notice_s", "swap_dwell_s", "fitter_dwell_s", "fitter_rest_s"), (0, math.inf)),
    **dict.fromkeys(("batch_bytes", "window_messages", "window_bytes", "uncommitted_bytes"), (1, math.inf)),
    **dict.fromkeys(("snapshot_entries", "snapshot_bytes", "snapshot_stretch"), (1, math.inf)),
    **dict.fromkeys(("kept_entries", "kept_bytes"), (0, math.inf)),
    "voters_kept": (1, 5),
    "swap_margin": (1, HINT_MAX),
    "fitter_margin": (0, HINT_MAX),
}
"""The allowed range of each `Timing` field. Constraints between fields are checked separately."""


class _Default(float):
    """Marks a value as a default, which `Timing` may adjust to fit the values that the user has set.

    `dataclasses.replace` copies the marked values, so `Timing` still recognizes them as defaults in the copy. As a
    result, `replace(Timing(), promise_s=0.1)` equals `Timing(promise_s=0.1)`.
    """


_PROMISE_S: Final = _Default(0.8)
_HEARTBEAT_S: Final = _Default(0.1)
_HEARTBEAT_MIN_S: Final = 0.020
_HEARTBEATS_PER_LEASE: Final = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """Timeouts and limits of the Raft core.

    The defaults suit any network, from loopback to players on Wi-Fi on different continents. Fields that end in
    `_s` are in seconds.

    Raises BadSettings if a value is out of range, or if two values conflict.
    """

    heartbeat_s: float = _HEARTBEAT_S
    """The interval between the host's heartbeats.

    If you set a shorter `promise_s` and leave this field at its default, the interval is shortened too. It never
    shrinks below 0.02 s.
    """
    promise_s: float = _PROMISE_S
    """The election timeout: how long the voters wait for an unresponsive host before they replace it.

    With each heartbeat, a voter promises to withhold its vote. The promise lasts `promise_s` seconds, plus an
    allowance for network latency. The host keeps its role through any pause or network outage shorter than
    `lease_s - heartbeat_s`. With the defaults, that is 0.54 s.

    If you set `promise_max_s` below this field's default, the default is lowered to match.
    """
    promise_max_s: float = 1.5
    """The upper limit on the election timeout, which grows with latency and after network stalls.

    All members must use the same value.
    """
    promise_ceiling_first_s: float = 0.100
    """The longest time that a new member may promise the host not to vote, in seconds.

    If the host asks for a longer time, the member must first write a higher limit to disk.
    """
    margin_s: float = 0.010
    """A safety margin: the host's server function is canceled this long before its lease expires."""
    stagger_s: float = 0.012
    """How much later each voter campaigns than the voter ranked just above it. This avoids split votes."""
    repeat_min_s: float = 0.005
    """The minimum retransmission timeout for heartbeats, log entries and leadership transfer requests."""
    notice_s: float = 0.002
    """How long the leader waits to piggyback a new commit index on log entries before sending it separately."""
    write_stall_s: float = 0.250
    """How long a disk write may take before the disk counts as stalled.

    A member does not campaign while its disk is stalled. A leader tolerates a longer stall: it transfers
    leadership only once a write has been pending for at least two seconds.
    """
    hand_over_s: float = 1.0
    """How long a leadership transfer waits for its target to catch up before it is aborted."""
    batch_bytes: int = 64 * 1024
    """The maximum size of the commands in one `AppendEntries` message. A single larger entry is sent by itself."""
    window_messages: int = 64
    """The maximum number of unacknowledged `AppendEntries` messages in flight to one follower."""
    window_bytes: int = 128 * 1024
    """The maximum number of unacknowledged command bytes in flight to one follower."""
    uncommitted_bytes: int = 16 * 1024 * 1024
    """The host's proposals are refused while more than this many bytes of entries are uncommitted."""
    snapshot_entries: int = 20_000
    """A snapshot is taken once this many entries have been applied since the previous one."""
    snapshot_bytes: int = 8 * 1024 * 1024
    """A snapshot is also taken once this many command bytes have been applied since the previous one."""
    snapshot_replay_s: float = 0.020
    """A snapshot is also taken once the entries since the previous one have taken this long to apply.

    This limits the time that a member spends on replaying the log when it joins or restarts. A large state is
    saved less often: the entries must also have taken longer than a snapshot takes, and these snapshots are spaced
    so that they use at most 5 % of the time. Set this field to `math.inf` to count only entries and bytes.
    """
    snapshot_stretch: int = 1
    """The factor by which a large state may exceed `snapshot_entries` and `snapshot_replay_s`.

    Within this factor, a snapshot waits until the log since the previous one is as large as that snapshot, with
    512 bytes added for each entry. A large state with small changes is then written to disk less often.
    """
    kept_entries: int = 5_000
    """The number of log entries retained after compaction. Must not exceed `snapshot_entries`.

    These entries let a briefly disconnected follower catch up without a snapshot. The leader retains more, up to
    `kept_bytes`, for a follower that is catching up from a snapshot.
    """
    kept_bytes: int = 64 * 1024 * 1024
    """The maximum size of the log entries retained after compaction, in memory and on disk.

    Keep this limit many times larger than `snapshot_bytes`. While a follower is receiving a snapshot, the leader
    keeps appending entries, and the follower needs those entries next. If they exceed this limit, the follower
    needs another snapshot. In a busy cluster, such a follower might never catch up.
    """
    voter_grace_s: float = 2.0
    """How long a voter may be unresponsive before a learner replaces it, if that improves fault tolerance."""
    voters_kept: int = 1
    """The minimum number of voters that remain when members close one by one.

    The setting matters only in clusters of three or more members. With `voters_kept=1`, the last open member can
    keep running alone, but the cluster cannot restart without that member. With `voters_kept=3`, no member can
    keep running alone, but any two of the last three members can restart the cluster.
    """
    swap_margin: int = 48
    """A learner replaces a voter if the learner's fitness score is higher by at least this many points.

    Scores range from 1 to 255. The difference must last for `swap_dwell_s`.
    """
    swap_dwell_s: float = 30.0
    """How long a learner must stay fitter than a voter by `swap_margin` before it replaces that voter."""
    fitter_margin: int = 64
    """The host hands over to a voter whose fitness score is higher by at least this many points.

    A member that is elected after the host has failed does so at once, before its server starts. A running host
    waits for `fitter_dwell_s` and `fitter_rest_s`. Scores range from 1 to 255. Set this field to 0 to disable both
    kinds of handover.
    """
    fitter_dwell_s: float = 30.0
    """How long a voter must stay fitter than the host by `fitter_margin` before the host hands over to it.

    The default is long enough to ignore a burst of congestion.
    """
    fitter_rest_s: float = 30.0
    """How long a new host must wait before it may hand over to a voter with a higher fitness score.

    Each time a member attempts such a handover, its waiting time doubles and starts again.
    """

    @property
    def lease_s(self) -> float:
        """The length of the host's lease, in seconds.

        If a quorum answers a heartbeat, the host may keep running for this long after it sent that heartbeat. The
        value is derived from the election timeout, `promise_s`. On a slow or unreliable network, the host
        increases the election timeout, so the actual lease can be longer.
        """
        return self.promise_s * LEASE_FRACTION - self.margin_s

    def __post_init__(self) -> None:
        """Adapt the fields left at their defaults to the fields that the user set, then validate all fields."""
        if isinstance(self.promise_s, _Default):
            object.__setattr__(self, "promise_s", _Default(min(_PROMISE_S, self.promise_max_s)))
        if isinstance(self.heartbeat_s, _Default):
            fitting_s = max(_HEARTBEAT_MIN_S, self.lease_s / _HEARTBEATS_PER_LEASE)
            object.__setattr__(self, "heartbeat_s", _Default(min(_HEARTBEAT_S, round(fitting_s, 3))))
        for name, (least, most) in _BOUNDS.items():
            if not least <= (value := getattr(self, name)) <= most:
                limit = "" if most == math.inf else f" and at most {most}"
                raise BadSettings(f"{name} must be at least {least}{limit}, got {value}")
        usable_s = self.lease_s
        if not self.heartbeat_s < usable_s:
            raise BadSettings(
                f"heartbeat_s must be less than the lease duration ({usable_s:.4f} s, derived from "
                f"promise_s = {self.promise_s} and margin_s = {self.margin_s}), got {self.heartbeat_s}"
            )
        for name, bound in (
            ("promise_s", "promise_max_s"),
            ("promise_ceiling_first_s", "promise_max_s"),
            ("kept_entries", "snapshot_entries"),
        ):
            value, most = getattr(self, name), getattr(self, bound)
            if not value <= most:
                raise BadSettings(f"{name} must be at most {bound} ({most}), got {value}")
