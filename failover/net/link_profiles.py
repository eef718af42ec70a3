"""Named profiles that model the delay, loss and stalls of one computer's network link.

Both `FaultSettings` and the simulator use these profiles. This module only defines the parameters.
`diagnostics.faulty_link.AccessLink` is the class that delays and drops the datagrams.

Some parameter values come from published sources, and the rest are our own choices. See
docs/network/debugging.md for the origin of each value.
"""

from dataclasses import dataclass

from failover.errors import BadSettings


@dataclass(frozen=True, slots=True, kw_only=True)
class Episodes:
    """The schedule of a recurring disturbance on a network link, such as a stall or congestion."""

    every_s: float
    """The time between disturbances, in seconds.

    If `is_periodic` is true, disturbances recur at this interval. Otherwise, the intervals are random and
    exponentially distributed, and this value is their mean.
    """
    length_s: tuple[float, float]
    """The range from which the duration of each disturbance is drawn uniformly, in seconds."""
    is_periodic: bool = False
    burst: int = 1
    """How many disturbances occur in a row, `gap_s` seconds apart.

    For example, a Wi-Fi scan stalls the link once for each radio channel that it scans.
    """
    gap_s: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkProfile:
    """The delay, loss and stalls of the link between one computer and the rest of the network.

    A datagram crosses two links: the sender's and the receiver's. If both computers use this profile, a round trip
    therefore takes four times `delay_s`.
    """

    delay_s: tuple[float, float] = (0.0, 0.0)
    """The range from which each datagram's one-way delay on this link is drawn uniformly, in seconds."""
    loss: float = 0.0
    """The probability that a datagram is lost on this link."""
    stalls: tuple[Episodes, ...] = ()
    """The schedules on which the link stalls.

    During a stall, the link holds back all datagrams in both directions. Afterward, it delivers them in order.
    """
    congestion: tuple[Episodes, ...] = ()
    """The periods of congestion, during which each datagram is delayed by an extra `queue_delay_s`."""
    queue_delay_s: float = 0.0


_WIFI_DELAY_S = (0.001, 0.002)
_WIFI_LOSS = 0.0005

PROFILES = {
    "wired": LinkProfile(delay_s=(0.00005, 0.0001)),
    "office": LinkProfile(
        delay_s=_WIFI_DELAY_S, loss=_WIFI_LOSS, stalls=(Episodes(every_s=67, length_s=(0.1, 0.28)),)
    ),
    "mac": LinkProfile(
        delay_s=_WIFI_DELAY_S,
        loss=_WIFI_LOSS,
        stalls=(
            # Stalls caused by Apple's peer-to-peer Wi-Fi, which AirDrop uses.
            Episodes(every_s=0.5, length_s=(0.08, 0.09), is_periodic=True),
            Episodes(every_s=30, length_s=(0.2, 0.25), is_periodic=True),
        ),
    ),
    "scanning": LinkProfile(
        delay_s=_WIFI_DELAY_S,
        loss=_WIFI_LOSS,
        stalls=(Episodes(every_s=60, length_s=(0.11, 0.13), is_periodic=True, burst=10, gap_s=0.18),),
    ),
    # These values were fitted to round-trip times of 20 ms (median), 100 ms (90th percentile) and 250 ms (99th).
    "crowded": LinkProfile(
        delay_s=(0.002, 0.007),
        loss=0.005,
        stalls=(Episodes(every_s=1.5, length_s=(0.05, 0.2)), Episodes(every_s=18, length_s=(0.2, 0.4))),
    ),
    "hotspot": LinkProfile(
        delay_s=(0.008, 0.015), loss=0.0025, stalls=(Episodes(every_s=90, length_s=(0.2, 0.3)),)
    ),
    "congested": LinkProfile(
        delay_s=(0.006, 0.009),
        loss=0.0005,
        congestion=(Episodes(every_s=120, length_s=(10, 10), is_periodic=True),),
        queue_delay_s=0.15,
    ),
    "intercontinental": LinkProfile(delay_s=(0.0625, 0.075), loss=0.0025),
}


def find_profile(name: str) -> LinkProfile:
    """Return the profile with this name, ignoring case.

    Raises:
        BadSettings: If there is no such profile.
    """
    if not isinstance(name, str) or name.lower() not in PROFILES:
        raise BadSettings(f"unknown link profile {name!r}; choose one of {', '.join(PROFILES)}")
    return PROFILES[name.lower()]
