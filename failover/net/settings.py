"""Settings for packet capture and network fault injection. All of them are off by default."""

from dataclasses import dataclass, field

from failover.errors import BadSettings

CAPTURE_SIZE_MAX = 64 << 20
RATE_MIN = 1_000
DELAY_MAX_S = 10.0
STALL_MAX_S = 60.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Faults:
    """The network faults to inject in one direction. The default, `Faults()`, injects none."""

    loss: float = 0.0
    """The fraction of datagrams that are dropped, from 0 to 1."""
    duplication: float = 0.0
    """The fraction of datagrams that are delivered twice, from 0 to 1."""
    delay_s: float = 0.0
    """The latency added to every datagram, in seconds, on top of the real network's."""
    jitter_s: float = 0.0
    """The maximum random delay added to each datagram, in seconds. Jitter can also reorder datagrams."""
    reordering: float = 0.0
    """The fraction of datagrams, from 0 to 1, that are delayed by `reordering_s` to reorder them."""
    reordering_s: float = 0.020
    """The extra delay of a reordered datagram, in seconds."""
    rate_bytes_per_s: float = 0.0
    """The bandwidth limit in bytes per second, or 0 for none. Excess datagrams are queued for up to `queue_s`."""
    queue_s: float = 0.2
    """The longest queuing delay under the bandwidth limit, in seconds.

    A datagram that would have to wait longer is dropped.
    """

    def __post_init__(self) -> None:
        for name in ("loss", "duplication", "reordering"):
            if not 0 <= getattr(self, name) <= 1:
                raise BadSettings(f"{name} must be a fraction from 0 to 1, got {getattr(self, name)}")
        for name in ("delay_s", "jitter_s", "reordering_s", "queue_s"):
            if not 0 <= getattr(self, name) <= DELAY_MAX_S:
                raise BadSettings(f"{name} must be 0 to {DELAY_MAX_S:g} seconds, got {getattr(self, name)}")
        if self.rate_bytes_per_s and not RATE_MIN <= self.rate_bytes_per_s <= 1e12:
            raise BadSettings(
                f"rate_bytes_per_s must be 0 (no limit) or from {RATE_MIN} to 1e12, got {self.rate_bytes_per_s}"
            )

    @property
    def is_on(self) -> bool:
        """Whether any fault is enabled."""
        shares = self.loss or self.duplication or self.reordering
        return bool(shares or self.delay_s or self.jitter_s or self.rate_bytes_per_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class FaultSettings:
    """Network faults to inject, so that you can try your game on a bad connection."""

    profile: str = ""
    """The kind of network link to emulate, or "" for none.

    The choices are "wired", "office", "mac", "scanning", "crowded", "hotspot", "congested" and "intercontinental",
    and are case-insensitive. The other fault settings apply on top of the profile.
    """
    stall_s: float = 0.0
    """The duration of each injected stall, in seconds, or 0 for no stalls.

    During a stall, datagrams in both directions are held back and then released in order, as happens on Wi-Fi.
    """
    stall_every_s: float = 30.0
    """The mean time between the stalls set by `stall_s`, in seconds. Stalls occur at random."""
    sent: Faults = field(default_factory=Faults)
    """The faults applied to the datagrams that this member sends."""
    received: Faults = field(default_factory=Faults)
    """The faults applied to the datagrams that this member receives."""
    seed: int = 1
    """The seed for all random faults.

    Give each member a different seed. Otherwise, members that start at the same time also stall at the same time.
    """

    def __post_init__(self) -> None:
        if self.profile != "":
            from failover.net.link_profiles import find_profile  # noqa: PLC0415

            find_profile(self.profile)
        if not 0 <= self.stall_s <= STALL_MAX_S:
            raise BadSettings(f"stall_s must be 0 to {STALL_MAX_S:g} seconds, got {self.stall_s}")
        if not 0.01 <= self.stall_every_s <= 86_400:
            raise BadSettings(f"stall_every_s must be 0.01 to 86400 seconds, got {self.stall_every_s}")

    @property
    def is_on(self) -> bool:
        """Whether any fault is enabled."""
        return bool(self.profile or self.stall_s) or self.sent.is_on or self.received.is_on


@dataclass(frozen=True, slots=True, kw_only=True)
class NetSettings:
    """Settings for network diagnostics and fault injection. They may differ between members."""

    key_log: str = ""
    """The path of a file to write all encryption keys to, for decrypting packet captures, or "" for none.

    Anyone with this file can decrypt the traffic. The environment variable FAILOVER_KEY_LOG also sets this path.
    """
    capture: str = ""
    """The path of a pcap file that records every datagram in decrypted form, or "" to capture nothing.

    You can also set the path with the environment variable FAILOVER_CAPTURE.
    """
    capture_size_max: int = CAPTURE_SIZE_MAX
    """The size limit of the capture file, in bytes. Capturing stops when the limit is reached."""
    faults: FaultSettings = field(default_factory=FaultSettings)
    """The network faults to inject, such as packet loss and latency."""

    def __post_init__(self) -> None:
        if not 4_096 <= self.capture_size_max <= 1 << 40:
            raise BadSettings(f"capture_size_max must be from 4096 bytes to 1 TiB, got {self.capture_size_max}")

    @classmethod
    def emulating(cls, profile: str, *, seed: int = 1) -> NetSettings:
        """Return settings that emulate a named link: `Settings(net=NetSettings.emulating("hotspot"))`.

        Raises:
            BadSettings: If the name is not one of those listed under `FaultSettings.profile`.
        """
        return cls(faults=FaultSettings(profile=profile, seed=seed))
