"""The end of a game on one computer, as a state machine that does no I/O.

The end begins once this computer's copy holds the text that a server's `end` has committed. The time since then
decides the server's `Stage`. Every wait is bounded, because a client may never read, and the host may fail:

    RUNNING --> LAST_MESSAGES --> DRAINING --> EXPIRED

The player's `EndPhase` also depends on `EndFacts`, so `advance` may be called at any time:

    PLAYING --> RECEIVING --+-- the player was playing -----------------------> FINAL
                            +-- the copy was reopened --> SEARCHING <--> OFFERING <--> FINAL

The last three phases show the text, and publish `Ability.ENDED`. A reopened copy moves freely between them,
because an ended copy must not lock its player out of the other side of a split. Giving up the copy leads back to
PLAYING. A poll in FINAL returns `RoomClosed`, after which the program keeps the text, whatever happens here. The
member runs until the program closes the game, and so passes the end on to players who have missed it.
"""

import enum
from collections.abc import Callable, Set
from dataclasses import dataclass

LAST_MESSAGES_S = 1.25
"""The server is promised one second, and the first step, of a quarter of a second, can come at once."""
LAGGING_S = 5.0
"""How long a client's last data may take after that, and how long closing waits for the other players."""
REOPENED_S = 3.0
"""How long a copy in which the player has not just played looks for the others, before the game is closed."""


class Stage(enum.Enum):
    """What the server may still do."""

    RUNNING = enum.auto()
    LAST_MESSAGES = enum.auto()
    """It runs on, so that it can answer the last move."""
    DRAINING = enum.auto()
    """The host ends each connection after the data so far. A client that closes its side has read everything."""
    EXPIRED = enum.auto()


class EndPhase(enum.Enum):
    """What the player sees."""

    PLAYING = enum.auto()
    RECEIVING = enum.auto()
    """The text waits for the server's last data."""
    SEARCHING = enum.auto()
    """Another copy of the game may still be running."""
    OFFERING = enum.auto()
    """The player is being asked to keep this copy, or to join that one."""
    FINAL = enum.auto()


@dataclass(frozen=True, kw_only=True)
class EndFacts:
    """What this computer observes at one moment."""

    text: str
    """The committed text, or "" if there is none, or if the player has given up this copy."""
    has_tunnel: bool
    """Whether the client can reach a server."""
    is_client_reading: bool
    """Whether the client has a connection on which more data can arrive."""
    is_rejoin_offered: bool
    is_resolving_code: bool


class WindDown:
    """Times the stages after a game or a match has ended."""

    def __init__(self) -> None:
        self._ended_s = 0.0

    @property
    def stage(self) -> Stage:
        if not self._ended_s:
            return Stage.RUNNING
        if self._ended_s < LAST_MESSAGES_S:
            return Stage.LAST_MESSAGES
        return Stage.DRAINING if self._ended_s < LAST_MESSAGES_S + LAGGING_S else Stage.EXPIRED

    def step(self, step_s: float, *, has_ended: bool) -> None:
        """Advance the stage. Counting steps excludes a freeze."""
        self._ended_s = self._ended_s + step_s if has_ended else 0.0

    def has_server_finished(self, *, has_tunnels: bool) -> bool:
        """Return whether a server has no more use."""
        return self.stage is Stage.EXPIRED or (self.stage is Stage.DRAINING and not has_tunnels)

    def is_receiving(self, facts: EndFacts) -> bool:
        """Return whether the text must wait for the server's last data."""
        is_draining = self.stage is Stage.DRAINING and facts.is_client_reading
        return facts.has_tunnel and (is_draining or self.stage in (Stage.RUNNING, Stage.LAST_MESSAGES))


class Ending(WindDown):
    """Outlives a member that is reopened. Any thread may read `phase` and `text`, which change separately."""

    def __init__(self) -> None:
        super().__init__()
        self.phase = EndPhase.PLAYING
        self.text = ""
        """The server's text, once the player should see it."""
        self._was_playing = False
        self._awaited: set[bytes] = set()
        """The other players who have been connected since the end."""
        self._informed: set[bytes] = set()

    def advance(self, facts: EndFacts) -> bool:
        """Enter the phase that the facts call for. Return whether anything has changed."""
        before = self.phase, self.text
        phase = self._next_phase(facts)
        if phase is EndPhase.PLAYING:
            self._was_playing = facts.has_tunnel
        self.text = "" if phase in (EndPhase.PLAYING, EndPhase.RECEIVING) else facts.text
        self.phase = phase
        return (self.phase, self.text) != before

    def record_players(self, connected: Set[bytes], has_text: Callable[[bytes], bool]) -> None:
        """After the end, record the other players who are connected, and which of them have seen it."""
        self._awaited |= connected
        self._informed.update(filter(has_text, self._awaited))

    def has_lagging_players(self, disconnected: Set[bytes]) -> bool:
        """Return whether another player may still need this member, for the end or for the host's majority."""
        # Those whom continuing alone has left behind are not members, but are about to rejoin.
        return self.stage is Stage.RUNNING or bool(self._awaited - self._informed - disconnected)

    def _next_phase(self, facts: EndFacts) -> EndPhase:
        if not facts.text:
            return EndPhase.PLAYING
        if self.phase in (EndPhase.PLAYING, EndPhase.RECEIVING) and self.is_receiving(facts):
            return EndPhase.RECEIVING
        if self._was_playing:
            return EndPhase.FINAL
        if facts.is_rejoin_offered:
            return EndPhase.OFFERING
        if self._ended_s < REOPENED_S or facts.is_resolving_code:
            return EndPhase.SEARCHING
        return EndPhase.FINAL
