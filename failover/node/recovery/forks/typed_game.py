"""Tracks which copy of the game the player has asked for, by typing a code or ticket."""

import math
from collections.abc import Callable, Sequence

from failover.ids import Generation, MemberId
from failover.node.recovery.forks.fork_rules import Typed

RESOLVE_S = 8.0
"""How long the invitation's issuer gets to respond. That allows for a lookup and two attempts to connect."""
REMOVAL_EXPIRY_S = 3.0
"""A removal is reported at least once a second."""


class TypedGame:
    """The typed game is the generation of the member that issued the ticket, wherever that member goes.

    Args:
        generation_of: Returns a peer's generation, or None unless that peer is responding.
    """

    def __init__(self, clock: Callable[[], float], generation_of: Callable[[MemberId], Generation | None]) -> None:
        self._clock = clock
        self._generation_of = generation_of
        self._contacts: Sequence[MemberId] = ()
        self._resolving_until = -math.inf
        self._removed_from: Generation | None = None
        self._removal_expires_at = -math.inf
        self.is_pending = False
        """Whether the player has typed an invitation, and has yet to arrive in its game."""
        self.is_new = False
        """Whether the invitation is new to the saved room. All copies share older ones, so those choose none."""

    def begin(self, *, is_new: bool) -> None:
        """Record that the player has typed an invitation."""
        self._resolving_until = self._clock() + RESOLVE_S
        self.is_pending = True
        self.is_new = is_new

    def on_running(self, generation: Generation, *, knows_ticket: bool) -> None:
        """Record that this member has a leader in `generation`. `knows_ticket` is whether it has its entry key."""
        is_unanswered = self.generation is None and not self.is_resolving
        if self.generation == generation or (is_unanswered and knows_ticket):
            self.is_pending = False

    def on_rejoin_chosen(self, generation: Generation) -> None:
        """Record the player's choice of a copy, which replaces that of the invitation."""
        self.is_pending = self.is_pending and generation == self.generation

    def set_contacts(self, contacts: Sequence[MemberId]) -> None:
        """Record the contacts of the latest ticket for the invitation. The first is its issuer."""
        self._contacts = contacts

    def on_lookup_failed(self) -> None:
        """Stop expecting a response, unless the invitation is new."""
        if not self.is_new:
            self._resolving_until = -math.inf

    @property
    def generation(self) -> Generation | None:
        """The typed game, if it is responding. The other contacts may have moved, so a new issuer goes first."""
        awaits_issuer = self.is_new and self._clock() < self._resolving_until
        contacts = self._contacts[:1] if awaits_issuer else self._contacts
        return next(filter(None, map(self._generation_of, contacts)), None)

    @property
    def is_resolving(self) -> bool:
        """Whether the typed game may be about to respond."""
        return self._clock() < self._resolving_until and self.generation is None

    def defers_removal(self, generation: Generation) -> bool:
        """Return whether to ignore a report that `generation` has removed this member. Peers repeat such reports.

        The typed game may be another copy, in which the player has a seat that only this storage's key can claim.
        """
        self._removed_from = generation
        self._removal_expires_at = self._clock() + REMOVAL_EXPIRY_S
        return self._may_be_outside(generation)

    @property
    def is_removal_likely(self) -> bool:
        """Whether a removal has been reported, and the typed game has not been found elsewhere."""
        return self._clock() < self._removal_expires_at and self.generation in (None, self._removed_from)

    def leads_to(self, generation: Generation) -> Typed:
        """Return the value of `MeetingFacts.typed` for a peer in `generation`."""
        if not (self.is_pending and self.is_new):
            return Typed.NOTHING
        if self._may_be_outside(generation):
            return Typed.ELSEWHERE
        return Typed.UNANSWERED if self.generation is None else Typed.THEIRS

    def _may_be_outside(self, generation: Generation) -> bool:
        return self.is_pending and (self.is_resolving or self.generation not in (None, generation))
