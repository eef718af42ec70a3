"""The settings for creating, joining or resuming a game."""

import ipaddress
import math
import os
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import failover
from demo_game.play.host_function import Pace
from demo_game.play.journal import Journal
from demo_game.play.player import Player
from demo_game.rules.bots import Skill
from demo_game.table.commands import AddBot, Command, Option, SetOption

CONTINUE_AFTER_S = 5.0


@dataclass(frozen=True, slots=True)
class SessionConfig:
    """The settings for creating, joining or resuming a game session."""

    name: str
    data: Path
    ticket: str | None = None
    create: bool = False
    port: int = 0
    bind: str = "::"
    addresses: tuple[str, ...] = ()
    """Public addresses at which other members can reach this one; passed to `failover.open_member`."""
    relay: str | None = field(default=None, repr=False)
    """The relay, possibly with an access key. None reads FAILOVER_RELAY, and "" forbids any relay."""
    map_port: bool = False
    """Whether to ask the router to forward the member's port."""
    pace: Pace = field(default_factory=Pace)
    journal: Journal = field(default_factory=Journal)
    plays: Callable[[bytes], Player] | None = None
    """If set, an automatic player makes the moves instead of a human.

    The value is a function that takes the member ID and returns the automatic player.
    """
    save_replay: Path | None = None
    """If set, save a replay to this file after each game and when the session ends."""
    setup_commands: tuple[Command, ...] = ()
    """The commands that set up the lobby if this session creates a game; see `lobby_setup_commands`."""
    solo: bool = False
    """Whether this is a game against bots, which starts automatically and has no invitation."""
    is_listed: bool = False
    """Whether the lobby appears in the menus on the local network, so that anyone there can join."""
    is_in_window: bool = False
    """Whether the player has a window, which offers a ticket for late spectators only on request."""
    dev: bool = False
    """Whether other players may crash this process while it is the host, for testing."""
    fitness: int | None = None
    """A fixed fitness score, or None for the library's own."""

    @property
    def member_name(self) -> str:
        """The name, cut to the library's limit of 64 bytes. The game stores and shows the full name."""
        return self.name.encode(errors="replace")[:64].decode(errors="ignore") or "player"

    @property
    def has_code(self) -> bool:
        """Whether the lobby offers a short code.

        An automatic player on loopback does not, because a code's socket triggers a firewall prompt on Windows.
        """
        is_local = self.is_on_loopback and not (self.relay or (self.relay is None and os.getenv("FAILOVER_RELAY")))
        return not self.solo and not (self.plays is not None and is_local)

    @property
    def has_lasting_ticket(self) -> bool:
        """Whether this session creates a ticket that stays valid after the game has started.

        A script can pass that ticket to late spectators. A listed game has only the ticket that belongs to its
        code, because anyone on the network could have obtained it.
        """
        return self.create and not self.solo and not ((self.is_listed or self.is_in_window) and self.has_code)

    @property
    def is_on_loopback(self) -> bool:
        """True if the member is bound to an address that other computers cannot reach."""
        with suppress(ValueError):  # the library reports an invalid address
            return ipaddress.ip_address(self.bind).is_loopback
        return False

    @property
    def continue_after_s(self) -> float | None:
        """The delay for `Member.watch_outages`. An automatic player has none, because it cannot end a split."""
        return CONTINUE_AFTER_S if self.plays is None else None

    @property
    def settings(self) -> failover.Settings:
        """The member's settings. mDNS is off on loopback, where it could only trigger a firewall prompt."""
        # A replay begins at the latest snapshot that this member has restored, so snapshots should stay rare.
        timing = replace(failover.Settings().timing, snapshot_replay_s=math.inf)
        return failover.Settings(
            timing=timing,
            survivor_continues=True,
            port_mapping=self.map_port,
            lan_discovery=not self.is_on_loopback,
        )

    def as_solo(self) -> SessionConfig:
        """Return a copy for a solo game, which contacts neither a relay nor the router."""
        return replace(self, solo=True, relay="", map_port=False)


def lobby_setup_commands(
    players: int, size: int, turn_s: int, rounds: int, bots: tuple[Skill, ...]
) -> tuple[Command, ...]:
    """Return the lobby setup commands for the given command-line options."""
    options = ((Option.PLAYERS, players), (Option.MAP, size), (Option.TURN, turn_s), (Option.ROUNDS, rounds))
    from_options = tuple(SetOption(option, value) for option, value in options)
    return from_options + tuple(AddBot(skill) for skill in bots)
