"""What a program has asked for when it opens a room, and the member's options that follow from it."""

import inspect
from contextlib import AbstractAsyncContextManager, nullcontext
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any

import failover
from failover.rooms import codes
from failover.rooms.host.proposer import Proposer
from failover.rooms.player.link import Link
from failover.rooms.protocol.view import RoomView
from failover.rooms.rules.schema import Schema
from failover.rooms.saved import SavedRoom
from failover.rooms.session.log_filter import filtering_disk_callbacks
from failover.rooms.session.runtime import Runtime
from failover.worlds import Loss, SavedWorld

DIGEST_EVERY = 16
BLOCKED_MAX_S = 30.0
"""How long the rules may block the host. A migration rarely helps, because the next host runs the same code."""
LOOP_TIMING: dict[str, Any] = {"snapshot_entries": 300, "kept_entries": 300, "snapshot_replay_s": 0.2}
"""A loop soon logs far more than its state holds, so a returning player is better served by a snapshot."""
LOOP_SNAPSHOT_STRETCH = 10
"""With `LOOP_TIMING` alone, a world of 1 MB would be written every 10 to 30 s, however little of it changes."""
_GATEWAY_OPTIONS = ("guest_bind", "guest_port", "guest_url", "guest_proxy")
_SESSION_ARGUMENTS = {"machine", "storage", "ticket", "create", "serve", "name"}
_NETWORK_OPTIONS = {*inspect.signature(failover.open_member).parameters, *_GATEWAY_OPTIONS} - _SESSION_ARGUMENTS


class Extension:
    """The calls with which a session runs a higher layer, all in the member's trio loop. These do nothing."""

    commits_often = False
    digest_every = DIGEST_EVERY

    def opened(self) -> AbstractAsyncContextManager[None]:
        """Return a block that surrounds the whole session."""
        return nullcontext()

    async def check_saved(self, saved: SavedWorld, *, may_predate_constants: bool) -> Loss | None:
        """Raise WrongVersion if the server could not load the world of a saved room that is about to open.

        Returns what the server would lose of it, if the room's own codec cannot tell.
        """
        return None

    def is_from_peer(self) -> bool:
        """Return `SavedWorld.is_from_peer` for the current world, once the player has entered the room."""
        return True

    def attach(self, member: failover.Member[RoomView], link: Link, options: RoomOptions) -> None:
        """Switch to a newly opened member, before `run` and before any of its events."""

    def on_event(self, event: failover.Event) -> None:
        """Handle one of the member's events."""

    async def run(self) -> None:
        """Run until the member stops."""

    async def serve(self, link: Link, host: failover.Host[RoomView], proposer: Proposer) -> None:
        """Run while the member is the host. The state fits this program, but `attach` may be yet to come."""

    async def finish(self) -> None:
        """Complete the pending work in a bounded time, because the room is closing."""


@dataclass(frozen=True)
class RoomOptions:
    """The arguments of `open_room`."""

    schema: Schema
    target: str | SavedRoom | None
    """A code or a ticket as it was typed, a saved room, or None for a new room."""
    name: str
    """The name as it was typed, which selects the saved room. `Link.name` is the one in use."""
    listed: bool
    plays: bool
    network: dict[str, Any]
    """The remaining keyword arguments, for `open_member` and for the gateway."""
    runtime: Runtime = Runtime()
    extension: Extension = field(default_factory=Extension)
    source_digest: bytes = b""
    """Identifies this copy of the rules; see `util.sources`."""

    @property
    def code(self) -> str | None:
        """The code or ticket without the punctuation around it, or None if the target is something else."""
        if isinstance(self.target, str):
            return codes.cleaned(self.target)
        return None

    @property
    def has_loop(self) -> bool:
        """Whether the state may change many times a second."""
        return bool(self.schema.tick_rates) or self.extension.commits_often

    @cached_property
    def surroundings(self) -> failover.Surroundings:
        """The member's source of time and randomness."""
        return self.network.get("surroundings") or failover.Surroundings()

    def for_member(self) -> dict[str, Any]:
        """Return the keyword arguments for `open_member`."""
        options = {name: value for name, value in self.network.items() if name not in _GATEWAY_OPTIONS}
        options["settings"] = room_settings(options.get("settings"), self.extension.digest_every)
        if self.has_loop:
            options["settings"] = _with_short_log(options["settings"])
        options["surroundings"] = filtering_disk_callbacks(self.surroundings)
        return options

    def for_lookup(self) -> dict[str, Any]:
        """Return the keyword arguments for `ticket_by_code`."""
        relay = self.network.get("relay")
        if relay is None and self.network.get("transport") is not None:
            relay = ""  # like `open_member`, ignore FAILOVER_RELAY if there is a custom transport
        options = {"surroundings": self.surroundings, "relay": relay}
        bind = self.network.get("bind", "::")
        if ":" not in bind:  # codes are looked up over IPv4
            options["bind"] = bind
        return options


def check_option_names(network: dict[str, Any]) -> None:
    """Raise TypeError for an unknown keyword argument, as Python would if there were no `**options`."""
    for name in network:
        if name not in _NETWORK_OPTIONS:
            raise TypeError(
                f"unknown option {name!r}; besides its named arguments, this function takes only network options "
                "such as bind, port, addresses, relay, port_mapping and settings"
            )


def room_settings(settings: failover.Settings | None, digest_every: int = DIGEST_EVERY) -> failover.Settings:
    """Return an author's settings, with a room's defaults for the options that have the library's defaults.

    A room has few commands, so its members compare states often. The host also announces each commit at once,
    instead of waiting for another command to carry the news, because a player is waiting to see the move.
    """
    default = failover.Settings()
    settings = replace(settings or default, unreliable_across_hosts=True)
    if settings.digest_every == default.digest_every:
        settings = replace(settings, digest_every=digest_every)
    if settings.serve_hang_s == default.serve_hang_s:
        settings = replace(settings, serve_hang_s=BLOCKED_MAX_S)
    if settings.timing.notice_s == default.timing.notice_s:
        settings = replace(settings, timing=replace(settings.timing, notice_s=0.0))
    if settings.survivor_continues is None and settings.timing.voters_kept == 1:
        settings = replace(settings, survivor_continues=True)
    return settings


def _with_short_log(settings: failover.Settings) -> failover.Settings:
    default = failover.Settings().timing
    changes = LOOP_TIMING | {"snapshot_stretch": LOOP_SNAPSHOT_STRETCH}
    if any(getattr(settings.timing, name) != getattr(default, name) for name in changes):
        return settings
    return replace(settings, timing=replace(settings.timing, **changes))
