"""Configurable timeouts and limits of the Raft core. Durations are in seconds and sizes are in bytes.

The values are validated on construction. `Settings` provides presets for common networks.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

from failover.errors import BadSettings
from failover.raft.messages import HINT_MAX

LEASE_FRACTION = 0.81
"""The length of a lease as a fraction of the promise that backs it. This tolerates 10 % clock drift on each side.

Suppose that a heartbeat is sent at real time s. The promise P is granted after that, so even if the follower's
clock runs 10 % fast, it ends no earlier than s + P / 1.1. Even if the leader's clock runs 10 % slow, the lease L
ends no later than s + L / 0.9. The lease must end first, which requires L < 0.818 P.
"""

_DURATION_MIN_S: Final = 0.001
_BOUNDS: Final = {
    **dict.fromkeys(
        ("heartbeat_s", "promise_s", "promise_ceiling_first_s", "margin_s"), (_DURATION_MIN_S, math.inf)
    ),
    **dict.fromkeys(
        ("repeat_min_s", "write_stall_s", "hand_over_s", "voter_grace_s"), (_DURATION_MIN_S, math.inf)
    ),
    **dict.fromkeys(("stagger_s", "notice_s", "swap_dwell_s", "fitter_dwell_s", "fitter_rest_s"), (0, math.inf)),
    **dict.fromkeys(("batch_bytes", "window_messages", "window_bytes", "uncommitted_bytes"), (1, math.inf)),
    **dict.fromkeys(("snapshot_entries", "snapshot_bytes"), (1, math.inf)),
    **dict.fromkeys(("kept_entries", "kept_bytes"), (0, math.inf)),
    "voters_kept": (1, 5),
    "swap_margin": (1, HINT_MAX),
    "fitter_margin": (0, HINT_MAX),
}
"""The allowed range of each `Timing` field. Constraints between fields are checked separately."""


class _Default(float):
    """Marks a value as a default, which `Timing` may adjust to fit the values that the user has set.

    The type survives `dataclasses.replace`, so `replace(Timing(), promise_s=0.1)` equals `Timing(promise_s=0.1)`.
    """


_PROMISE_S: Final = _Default(0.8)
_HEARTBEAT_S: Final = _Default(0.1)
_HEARTBEAT_MIN_S: Final = 0.020
_HEARTBEATS_PER_LEASE: Final = 6


@dataclass(frozen=True, slots=True, kw_only=True)
class Timing:
    """Timeouts and limits of the Raft core. The defaults suit anything from loopback to intercontinental Wi-Fi.

    Fields that end in `_s` are in seconds. Raises BadSettings if a value is out of range or conflicts with
    another.
    """

    heartbeat_s: float = _HEARTBEAT_S
    """The interval between the host's heartbeats.

    If you set a shorter `promise_s` and leave this field at its default, the interval shrinks to match. It never
    shrinks below 0.02 s.
    """
    promise_s: float = _PROMISE_S
    """The election timeout: how long the voters wait for an unresponsive host before they replace it.

    With each heartbeat, a voter promises not to vote for this long, plus an allowance for network latency. The
    host survives any stall shorter than `lease_s - heartbeat_s`, which is 0.54 s by default.

    If you leave this field at its default, it is capped at `promise_max_s`.
    """
    promise_max_s: float = 1.5
    """The upper limit on the election timeout, which grows with latency and after network stalls.

    All members must use the same value.
    """
    promise_ceiling_first_s: float = 0.100
    """The initial limit on how long a new member may promise not to vote.

    The member must store a higher limit on disk before it grants a longer promise.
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

    A member does not campaign while its disk is stalled. A leader with a stalled disk transfers leadership, but
    not before the write has taken at least two seconds.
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
    kept_entries: int = 5_000
    """The number of log entries retained after compaction. Must not exceed `snapshot_entries`.

    These entries let a briefly disconnected follower catch up without a snapshot.
    """
    kept_bytes: int = 64 * 1024 * 1024
    """The maximum size of the log entries retained after compaction, in memory and on disk.

    Keep this limit many times larger than `snapshot_bytes`. After a follower has installed a snapshot, it needs
    the entries that were appended during the transfer. If a busy leader has already deleted those entries, the
    follower needs another snapshot and may never catch up.
    """
    voter_grace_s: float = 2.0
    """How long a voter may be unresponsive before a learner replaces it, if that improves fault tolerance."""
    voters_kept: int = 1
    """The minimum number of voters that remain when members close one by one.

    This applies to clusters of three or more members.

    - With `voters_kept=1`, the last member can keep running alone. However, the cluster cannot restart without
      that member.
    - With `voters_kept=3`, any two of the last three members can restart the cluster. However, one member cannot
      keep running alone.
    """
    swap_margin: int = 48
    """How much higher than a voter's fitness score (1 to 255) a learner's must be to replace that voter.

    The difference must last for `swap_dwell_s`.
    """
    swap_dwell_s: float = 30.0
    """How long a learner must stay fitter than a voter by `swap_margin` before it replaces that voter."""
    fitter_margin: int = 64
    """How much higher than the host's fitness score (1 to 255) a voter's must be to take over as host.

    0 disables these leadership transfers. See also `fitter_dwell_s` and `fitter_rest_s`.
    """
    fitter_dwell_s: float = 30.0
    """How long a voter must stay fitter than the host by `fitter_margin` before the host hands over to it.

    The default is long enough to ignore a burst of congestion.
    """
    fitter_rest_s: float = 30.0
    """How long a host must wait before it may transfer leadership to a fitter voter.

    The wait starts when the host is elected, and starts again after each attempted transfer. Each attempt doubles
    the wait for that member.
    """

    @property
    def lease_s(self) -> float:
        """The length of the host's lease: how long the host may keep running after an answered heartbeat.

        The value is derived from `promise_s`. It is a minimum, because the host requests longer election timeouts
        on networks that are slow or that stall.
        """
        return self.promise_s * LEASE_FRACTION - self.margin_s

    def __post_init__(self) -> None:
        """Adjust the defaults to suit the values that were set, and reject combinations that cannot work."""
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
                f"heartbeat_s must be less than the lease ({usable_s:.4f} s with promise_s = "
                f"{self.promise_s} and margin_s = {self.margin_s}), got {self.heartbeat_s}"
            )
        for name, bound in (
            ("promise_s", "promise_max_s"),
            ("promise_ceiling_first_s", "promise_max_s"),
            ("kept_entries", "snapshot_entries"),
        ):
            value, most = getattr(self, name), getattr(self, bound)
            if not value <= most:
                raise BadSettings(f"{name} must be at most {bound} ({most}), got {value}")
