"""The arguments with which a game runs its server script."""

from collections.abc import Collection
from dataclasses import dataclass

from failover.hosting.children.command import Command
from failover.hosting.player.child import EarlyStandby


@dataclass(frozen=True)
class Launch:
    """What `launch` passes to `share_hosting`, in a private option."""

    has_lobby: bool
    """Whether the players of a new game gather before its first match."""
    shares_terminal: bool
    """Whether the client must have the terminal to itself."""
    standby: EarlyStandby | None = None


@dataclass(frozen=True, kw_only=True)
class Setup:
    """The arguments of `share_hosting` that concern the script."""

    command: Command
    origins: Collection[str]
    options: bytes
    """The encoded `server_options`, which count only if the game has none yet."""
    freeze_timeout_s: float
    port_key: str
    """Identifies the player and the game, for `bind_usual_pair`."""
    launch: Launch | None
