"""What the laptops and phones of a simulated room share."""

from collections.abc import Callable
from dataclasses import dataclass, field
from random import Random
from typing import Any

from failover.errors import UsageError
from failover.rooms.game import Game, has_actions, has_guests
from failover.rooms.protocol.state import SCREENS_MAX
from failover.rooms.room import Room
from failover.rooms.rules.actions import match_offers, random_call
from failover.rooms.rules.schema import schema_of
from failover.testing.simulation.rooms.ledger import Ledger
from failover.testing.simulation.rooms.ports import Ports
from failover.testing.simulation.world import World

Act = Callable[[Room[Any], Random], object]


class Scenario:
    """The arguments of `simulate` that concern a game, adjusted to its limits. All runs share them."""

    def __init__(
        self,
        game: type[Game[Any]],
        *,
        play: Act | None,
        lobby: Act | None,
        members: int,
        guests: int,
        splits: bool,
    ) -> None:
        self.schema = schema_of(game).strict
        if type(guests) is not int or guests < 0:
            raise UsageError(f"guests must be a number of phones, 0 or more, got {guests!r}")
        if guests and not has_guests(self.schema.game):
            raise UsageError(f"to simulate guests, set {self.schema.qualified('guests')} = True")
        self.play = play
        if play is None and has_actions(game):
            self.play = self._play_at_random
        self.lobby = lobby
        self.splits = splits
        self.guests = min(guests, game.max_players)
        self._laptop_seats = game.max_players - self.guests
        other_places = SCREENS_MAX if guests else game.max_spectators
        members = max(members, game.min_players - self.guests, 1)
        self.members = min(members, self._laptop_seats + other_places)

    def is_screen(self, number: int) -> bool:
        """Return whether a laptop only watches, so that the guests have seats."""
        return self.guests > 0 and number >= self._laptop_seats

    def _play_at_random(self, room: Room[Any], rng: Random) -> None:
        if offers := match_offers(self.schema, room._frame.room, room.player):
            method, arguments = random_call(offers, rng)
            room.send(method, **arguments)


@dataclass
class Party:
    """The people of one run."""

    world: World
    scenario: Scenario
    ledger: Ledger = field(default_factory=Ledger)
    ports: Ports = field(default_factory=Ports)
    rooms: list[Room[Any]] = field(default_factory=list)
    """The rooms that are open. Newcomers read the code from one of them."""
    has_gathered: bool = False
    """Whether everyone has arrived. The players wait for that, so that the first match includes all of them."""
    has_faults: bool = False
    """Whether faults are being injected now."""
    must_stay_split: bool = False
    """Whether the players have found that they do not all fit into one copy of the game."""
    matches: int = 0
    """How many matches have started, as far as the players have seen."""
