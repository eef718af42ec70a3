"""Options: frozen, checked at birth, in and out of TOML. A misspelt or impossible option is loud."""

from __future__ import annotations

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
    "float": ((int, float), "a number"),
    "int": ((int,), "a whole number"),
    "str": ((str,), "a text"),
    "bool": ((bool,), "true or false"),
}
"""What TOML may give for a field of this type."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """How a member behaves. All members of a cluster should use equal settings.

    `Settings()` suits games on any network, Wi-Fi and the internet included. `Settings.wired()` replaces a silent
    host sooner on a wired LAN, and `Settings.steady()` is for services.
    """

    timing: Timing = field(default_factory=Timing)
    """Durations of the core; see `Timing` for each."""
    request_timeout_s: float = 30.0
    """A request without an answer for this long ends with `OutcomeUnknown`; with `NotHost` if nobody was asked."""
    serve_hang_s: float = 5.0
    """Requests that wait for longer while the server function takes none make the host hand over; so does a game
    that keeps its member's thread busy for longer."""
    alive_s: float = 2.0
    """A server function that calls `host.alive()` must do so again within this time."""
    serve_back_off_s: float = 10.0
    """A member whose server function failed stands last for this long; doubled each time, to at most 300 s."""
    digest_every: int = 256
    """Members compare the digests of their states every so many entries."""
    confirm_identity: bool = False
    """Whether the application is asked about each joiner (`JoinRequested`) before it is admitted, on the host."""
    confirm_within_s: float = 120.0
    """A joiner about whom the application says nothing for this long is refused; at most 600."""
    reads: str = "lease"
    """How `read_barrier` makes sure that it is not told the past: by the host's "lease", at once, which trusts
    that clocks run within a tenth of true time; or by a round of the "quorum", which trusts no clock."""
    unreliable_peer_bytes_per_s: int = 64_000
    """This much leaves in unreliable messages for one other member; what is above is dropped. Whole datagrams
    count, headers included: a body of n bytes counts n + 88. 0 = none leaves; may differ among members."""
    unreliable_bytes_per_s: int = 256_000
    """This much leaves in unreliable messages for all members together: 2 Mbit/s. It should be no more than half
    of what the slowest player's line carries upwards, since a line that is full makes heartbeats late."""

    rejoins: bool = True
    """Whether a member without a quorum gives up its generation when it meets one that came from it and has a
    host: another member went on with `continue_alone`. Off, the application decides (`Member.rejoin`)."""
    lan_discovery: bool = True
    """Whether a member that misses others says on its LAN, to them alone, where it is, and looks for them."""
    exit_notice: bool = True
    """Whether a watchdog process tells the other members when this process dies, so that they elect a new host
    without waiting for the timeout. Turn it off if the server function starts processes that could keep acting as
    host after this one has died. It may differ among members."""
    net: NetSettings = field(default_factory=NetSettings)
    """Looking inside the net, and faults on demand: see `NetSettings`."""

    def __post_init__(self) -> None:
        """Refuse what cannot work."""
        for name in ("request_timeout_s", "serve_hang_s", "alive_s", "serve_back_off_s"):
            value = getattr(self, name)
            if not 0 < value <= 86_400:
                raise BadSettings(f"{name} = {value} must be above 0 and at most 86400 seconds")
        for name in ("unreliable_peer_bytes_per_s", "unreliable_bytes_per_s"):
            if not 0 <= getattr(self, name) <= BYTES_PER_S_MAX:
                raise BadSettings(f"{name} = {getattr(self, name)} must be 0 to {BYTES_PER_S_MAX}")
        if not 1 <= self.confirm_within_s <= CONFIRM_WITHIN_MAX_S:
            raise BadSettings(
                f"confirm_within_s = {self.confirm_within_s} must be 1 to {CONFIRM_WITHIN_MAX_S:g} s"
            )
        if self.digest_every < 1:
            raise BadSettings(f"digest_every = {self.digest_every} must be at least 1")
        for name in ("rejoins", "lan_discovery", "exit_notice"):
            if not isinstance(getattr(self, name), bool):
                raise BadSettings(f"{name} = {getattr(self, name)!r} must be true or false")
        if self.reads not in READS:
            raise BadSettings(f"reads = {self.reads!r} must be one of {', '.join(READS)}")

    @classmethod
    def wired(cls) -> Settings:
        """For idle computers on a wired LAN: a silent host is replaced after 75 ms.

        A stall of more than 30 ms causes a host migration, which rules out Wi-Fi, and heartbeats are five times
        as frequent.
        """
        return cls(timing=Timing(heartbeat_s=0.020, promise_s=0.075))

    @classmethod
    def internet(cls) -> Settings:
        """The default timeouts, with a larger window and fewer retransmissions for high-latency links."""
        return cls(timing=Timing(stagger_s=0.060, repeat_min_s=0.020, notice_s=0.010, window_bytes=512 * 1024))

    @classmethod
    def steady(cls) -> Settings:
        """For services, and for computers that are busy with other things: no stall below a second moves the host.

        In return, a crash is noticed after up to two seconds. There is no exit notice, because a service's work
        may outlive its process, and a healthy host never hands over to a fitter one. Any two of three computers
        can start the cluster, whichever was stopped last, so one computer cannot continue alone.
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
        """Read settings; options that are not named keep their defaults.

        Raises:
            BadSettings: no TOML, an unknown option, or a value of the wrong type or range.
        """
        import tomllib  # noqa: PLC0415

        try:
            values = tomllib.loads(text)
        except (ValueError, RecursionError) as error:  # the second: brackets in brackets in brackets
            raise BadSettings(f"the settings are not TOML: {error}") from None
        return cast(Settings, _read_table(cls, values, "the settings"))

    def to_toml(self) -> str:
        """All settings as TOML that `from_toml` reads back to an equal value."""
        import tomli_w  # noqa: PLC0415

        return tomli_w.dumps(dataclasses.asdict(self))


def _tables(cls: type[Any]) -> dict[str, type[Any]]:
    """The fields of `cls` that are tables of their own, and what they hold."""
    found: dict[str, type[Any]] = {}
    for each in dataclasses.fields(cls):
        factory: Any = each.default_factory
        if isinstance(factory, type) and dataclasses.is_dataclass(factory):
            found[each.name] = factory
    return found


def _read_table(cls: type[Any], values: dict[str, Any], where: str) -> object:
    """An object of `cls` with these values, each known and of the type of its field."""
    tables = _tables(cls)
    known = {f.name: f for f in dataclasses.fields(cls)}
    read: dict[str, Any] = {}
    for name, value in values.items():
        if name not in known:
            raise BadSettings(f"unknown option {name} in {where}; known are {', '.join(sorted(known))}")
        if name in tables:
            if not isinstance(value, dict):
                raise BadSettings(f"[{name}] must be a table")
            read[name] = _read_table(tables[name], value, f"[{name}]")
            continue
        wanted, kind = _KINDS[known[name].type]
        if not isinstance(value, wanted) or isinstance(value, bool) is not (wanted == (bool,)):
            raise BadSettings(f"{name} = {value!r} must be {kind}")
        read[name] = value
    return cls(**read)
