"""A member's settings: immutable, validated on construction, and convertible to and from TOML."""

import dataclasses
from dataclasses import dataclass, field
from typing import Any, cast

from failover.errors import BadSettings
from failover.net.settings import NetSettings
from failover.raft.timing import Timing

BYTES_PER_S_MAX = 125_000_000
READS = ("lease", "quorum")
CONFIRM_WITHIN_MAX_S = 600.0
_KINDS: dict[object, tuple[tuple[type, ...], str]] = {
    float: ((int, float), "a number"),
    int: ((int,), "an integer"),
    str: ((str,), "a string"),
    bool: ((bool,), "true or false"),
    bool | None: ((bool,), "true or false"),
}
"""Maps each field type to the TOML value types that it accepts and to a description for error messages."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """Timeouts, limits and options of a member. All members of a cluster should use the same settings.

    The defaults suit games on any network, including Wi-Fi and the internet. On a wired LAN, use
    `Settings.wired()` to replace an unresponsive host sooner. For long-running services, use `Settings.steady()`.

    The constructor raises `BadSettings` if a value is invalid.
    """

    timing: Timing = field(default_factory=Timing)
    """Timeouts and limits of the Raft core; see `Timing`."""
    request_timeout_s: float = 30.0
    """How long a request waits for its reply, in seconds.

    When the time is up, the request raises `OutcomeUnknown`, or `NotHost` if it was never sent to a host.
    """
    serve_hang_s: float = 5.0
    """How long a request may wait for the host's `serve` function to read it, in seconds.

    If a request waits longer, the host hands its role to another member. The host also loses its role if the game
    blocks the member's thread for this long.
    """
    alive_s: float = 2.0
    """The longest time allowed between two calls to `host.alive()`, in seconds.

    The limit applies only after the host's `serve` function has called `host.alive()` for the first time.
    """
    serve_back_off_s: float = 10.0
    """Seconds for which this member avoids the host role after its `serve` function has failed.

    During that time, elections favor other members. The time doubles with each failure, up to 300 seconds.
    """
    disconnect_after_s: float = 3.0
    """How long a member must be unresponsive to count as disconnected, in seconds; at least 1.

    This affects only `MemberDisconnected` and `Host.members`. It does not affect host migration.
    """
    digest_every: int = 256
    """How often the members compare hashes of their states to detect divergence, as a number of log entries."""
    confirm_identity: bool = False
    """Whether the application on the host must approve each joiner (see `JoinRequested`)."""
    confirm_within_s: float = 120.0
    """Seconds that the host's application has to approve a joining member, from 1 to 600.

    A member that is not approved in time is refused.
    """
    reads: str = "lease"
    """How `read_barrier` rules out stale reads: "lease" or "quorum".

    With "lease", the host relies on its lease: a period during which no other member can be elected. This needs no
    extra round trip, but assumes that clock rates are accurate to within 10%.

    With "quorum", the host asks a quorum of voters to confirm each read. This assumes nothing about clocks.
    """
    unreliable_peer_bytes_per_s: int = 64_000
    """The rate limit for unreliable messages to each other member, in bytes per second.

    Messages that exceed the limit are dropped, so a limit of 0 drops them all. Headers count toward the limit: a
    body of n bytes costs n + 88 bytes. Members may use different values.
    """
    unreliable_bytes_per_s: int = 256_000
    """The rate limit for unreliable messages to all members together, in bytes per second (2 Mbit/s by default).

    Keep it at or below half of the slowest player's upload bandwidth, because a saturated link delays heartbeats.
    """
    unreliable_across_hosts: bool = False
    """Whether to accept an unreliable message from a member that knows of another host than this member does.

    Messages between members then keep arriving throughout a host migration, but may be reordered across it.
    Messages to and from the server function are not affected. Rooms always turn this on.
    """

    rejoins: bool = True
    """Whether this member automatically rejoins a cluster that has continued without it.

    When another member calls `continue_alone`, it starts a new branch of the cluster's history. This member
    joins a branch that has a host if that loses no move that was, or may have been, confirmed. If this
    setting is false, the application must call `Member.rejoin` to switch.
    """
    lan_discovery: bool = True
    """Whether a member that cannot reach the other members searches for them on the LAN with mDNS.

    The member then also announces its own address, in a form that only members of its cluster can recognize.
    """
    port_mapping: bool = False
    """Whether to ask the router to forward this member's UDP port, with UPnP, NAT-PMP or PCP.

    If the router agrees, its public address comes first in this member's tickets, so players on other networks can
    join without a relay. If not, the member logs a warning and works as usual. An invitation that is created right
    after opening waits up to four seconds for the router. The mapping is removed when the member closes, and
    expires within ten minutes of a crash. Members may use different values. The keyword argument `port_mapping`
    overrides this setting.
    """
    exit_notice: bool = True
    """Whether a watchdog process notifies the other members when this process dies.

    The other members can then elect a new host without waiting for the election timeout. Turn this setting off if
    your `serve` function starts child processes that could keep doing the host's work after this process has died.
    Members may use different values.
    """
    survivor_continues: bool | None = None
    """Whether the game continues as players crash one after another, down to the last one.

    A crashed member loses its vote until it returns, and the survivor of two voters continues alone. No confirmed
    command is lost, and there is never a second host. A crash must be proved by the watchdog (see `exit_notice`),
    so a power cut, a frozen process or a lost connection still pauses a game of two. Both voters need this
    setting.

    The price is that a game can be resumed only with the player who was the last to remain. The setting therefore
    cannot be combined with `Timing.voters_kept`. The default, None, means on in rooms and off elsewhere.
    """
    net: NetSettings = field(default_factory=NetSettings)
    """Network diagnostics and fault injection; see `NetSettings`."""

    def __post_init__(self) -> None:
        for name in ("request_timeout_s", "serve_hang_s", "alive_s", "serve_back_off_s"):
            value = getattr(self, name)
            if not 0 < value <= 86_400:
                raise BadSettings(f"{name} must be greater than 0 and at most 86400 seconds, got {value}")
        for name in ("unreliable_peer_bytes_per_s", "unreliable_bytes_per_s"):
            if not 0 <= getattr(self, name) <= BYTES_PER_S_MAX:
                raise BadSettings(
                    f"{name} must be from 0 to {BYTES_PER_S_MAX} bytes per second, got {getattr(self, name)}"
                )
        if not 1 <= self.confirm_within_s <= CONFIRM_WITHIN_MAX_S:
            raise BadSettings(
                f"confirm_within_s must be from 1 to {CONFIRM_WITHIN_MAX_S:g} seconds, got {self.confirm_within_s}"
            )
        if not 1 <= self.disconnect_after_s <= 86_400:
            raise BadSettings(f"disconnect_after_s must be from 1 to 86400 seconds, got {self.disconnect_after_s}")
        if self.digest_every < 1:
            raise BadSettings(f"digest_every must be at least 1, got {self.digest_every}")
        for name in ("rejoins", "lan_discovery", "port_mapping", "exit_notice"):
            if not isinstance(getattr(self, name), bool):
                raise BadSettings(f"{name} must be true or false, got {getattr(self, name)!r}")
        if not isinstance(self.survivor_continues, bool | None):
            raise BadSettings(f"survivor_continues must be true or false, got {self.survivor_continues!r}")
        if self.survivor_continues and self.timing.voters_kept > 1:
            raise BadSettings(
                f"survivor_continues needs voters_kept = 1, got {self.timing.voters_kept}; turn one of the two off"
            )
        if self.reads not in READS:
            raise BadSettings(f"the `reads` setting must be one of {', '.join(READS)}, got {self.reads!r}")

    @classmethod
    def wired(cls) -> Settings:
        """Return settings for lightly loaded computers on a wired LAN.

        An unresponsive host is replaced after 75 ms, and heartbeats are sent five times as often as by default.
        Any stall longer than 30 ms causes a host migration, so do not use these settings on Wi-Fi.
        """
        return cls(timing=Timing(heartbeat_s=0.020, promise_s=0.075))

    @classmethod
    def internet(cls) -> Settings:
        """Return settings for high-latency links.

        These settings allow more unacknowledged data in flight, and wait longer before retransmitting. A failed
        host is detected as quickly as with the default settings.
        """
        return cls(timing=Timing(stagger_s=0.060, repeat_min_s=0.020, notice_s=0.010, window_bytes=512 * 1024))

    @classmethod
    def steady(cls) -> Settings:
        """Return settings that avoid unnecessary host migrations, for services and busy computers.

        A stall shorter than a second never causes a host migration. The price is that detecting a crash takes up
        to two seconds. A healthy host keeps its role even if another member would make a better host.

        Fast crash detection (`exit_notice`) is off. Work that a service has started can continue after the service
        crashes, so a new host should not take over immediately.

        The cluster keeps three voters even while some of them are offline. After a three-computer cluster has been
        shut down, any two of its computers can therefore restart it. The order in which the computers stopped does
        not matter. One computer alone cannot keep the cluster running.
        """
        return cls(
            timing=Timing(
                heartbeat_s=0.200,
                promise_s=1.6,
                promise_ceiling_first_s=1.6,
                promise_max_s=4.0,
                margin_s=0.030,
                stagger_s=0.060,
                write_stall_s=2.0,
                voter_grace_s=10.0,
                voters_kept=3,
                fitter_margin=0,
            ),
            exit_notice=False,
        )

    @classmethod
    def from_toml(cls, text: str) -> Settings:
        """Parse settings from a TOML string. Omitted options keep their defaults.

        Raises:
            BadSettings: The string is not valid TOML, names an unknown option, or has a value of the wrong type or
                out of range.
        """
        import tomllib  # noqa: PLC0415

        try:
            values = tomllib.loads(text)
        except (ValueError, RecursionError) as error:  # RecursionError: deeply nested brackets
            raise BadSettings(f"the settings are not valid TOML: {error}") from None
        return cast(Settings, _read_table(cls, values, "the settings"))

    def to_toml(self) -> str:
        """Return all settings as a TOML string, which `from_toml` parses back to an equal value."""
        import tomli_w  # noqa: PLC0415

        return tomli_w.dumps(
            {name: value for name, value in dataclasses.asdict(self).items() if value is not None}
        )


def _tables(cls: type[Any]) -> dict[str, type[Any]]:
    """Return the fields of `cls` that are nested TOML tables, as a dict from field name to class."""
    found: dict[str, type[Any]] = {}
    for each in dataclasses.fields(cls):
        factory: Any = each.default_factory
        if isinstance(factory, type) and dataclasses.is_dataclass(factory):
            found[each.name] = factory
    return found


def _read_table(cls: type[Any], values: dict[str, Any], where: str) -> object:
    """Build an instance of `cls` from a TOML table, rejecting unknown options and values of the wrong type."""
    tables = _tables(cls)
    known = {f.name: f for f in dataclasses.fields(cls)}
    read: dict[str, Any] = {}
    for name, value in values.items():
        if name not in known:
            raise BadSettings(f"unknown option {name} in {where}; valid options are {', '.join(sorted(known))}")
        if name in tables:
            if not isinstance(value, dict):
                raise BadSettings(f"[{name}] must be a table")
            read[name] = _read_table(tables[name], value, f"[{name}]")
            continue
        wanted, kind = _KINDS[known[name].type]
        if not isinstance(value, wanted) or isinstance(value, bool) is not (wanted == (bool,)):
            raise BadSettings(f"{name} must be {kind}, got {value!r}")
        read[name] = value
    return cls(**read)
