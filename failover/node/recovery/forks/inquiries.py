"""Sends `Inquiry` messages to peers with which this member cannot connect as a member.

It connects as a joiner does. That authenticates this member's key, but needs no current `psk`, and gives the peer
no access to the log.
"""

import math
from collections.abc import Mapping, Sequence

from failover.ids import MemberId, immutable, mutable
from failover.messages import Inquiry
from failover.net.addresses import Address
from failover.net.peers import Peers
from failover.net.secrets import Credentials

ROUTE_TIMEOUT_S = 3.0
"""How long a route may go without an answer before the next one is tried."""
REPEAT_S = 1.0
BACKOFF_MIN_S = 1.0


@immutable
class Route:
    """One way to connect to a peer."""

    addresses: tuple[Address, ...]
    credentials: Credentials
    is_typed: bool = False
    """Whether the route comes from a code or ticket that the player has entered."""


@mutable
class _Attempt:
    """The progress with one peer."""

    deadline: float
    """When to try the next route."""
    route: Route | None = None
    """The route in use, or None during the backoff after the last one."""
    tried: int = 0
    backoff_s: float = BACKOFF_MIN_S
    answered_at: float | None = None


class Inquiries:
    """Tries each peer's routes in turn, and stays on one for as long as the peer answers."""

    def __init__(self) -> None:
        self._attempts: dict[MemberId, _Attempt] = {}

    def route_to(self, member: MemberId) -> Route | None:
        """Return the route on which a peer is being asked, if any."""
        attempt = self._attempts.get(member)
        return attempt.route if attempt is not None else None

    def is_answering(self, member: MemberId) -> bool:
        """Return whether a peer has answered on its current route."""
        return member in self._attempts and self._attempts[member].answered_at is not None

    def record_answer(self, member: MemberId, now: float) -> None:
        """Keep using the current route to a peer."""
        attempt = self._attempts[member]
        attempt.answered_at = now
        attempt.deadline = now + ROUTE_TIMEOUT_S
        attempt.backoff_s = BACKOFF_MIN_S
        attempt.tried = 0

    def restart(self, member: MemberId) -> None:
        """Begin again with a peer's first route at the next `advance`."""
        self._attempts[member] = _Attempt(deadline=-math.inf)

    def advance(
        self, routes: Mapping[MemberId, Sequence[Route]], backoff_max_s: float, peers: Peers, now: float
    ) -> None:
        """Connect, send and time out as due. Disconnect from the peers that `routes` no longer lists."""
        for member in [each for each in self._attempts if each not in routes]:
            del self._attempts[member]
            peers.disconnect_contact(member)
        for member, candidates in routes.items():
            attempt = self._attempts.setdefault(member, _Attempt(deadline=now))
            if attempt.route is None:
                attempt.deadline = min(attempt.deadline, now + backoff_max_s)
            if now >= attempt.deadline:
                peers.disconnect_contact(member)
                attempt = self._attempts[member] = _next_attempt(attempt, candidates, backoff_max_s, now)
                if attempt.route is not None:
                    peers.connect_as_joiner(member, attempt.route.addresses, attempt.route.credentials, now)
                    peers.send_as_joiner(member, Inquiry(peers.generation), now)
            elif peers.is_contact_connected(member) and (
                attempt.answered_at is None or now - attempt.answered_at >= REPEAT_S
            ):
                peers.send_as_joiner(member, Inquiry(peers.generation), now)


def _next_attempt(last: _Attempt, routes: Sequence[Route], backoff_max_s: float, now: float) -> _Attempt:
    if last.tried < len(routes):
        return _Attempt(now + ROUTE_TIMEOUT_S, routes[last.tried], last.tried + 1, last.backoff_s)
    return _Attempt(now + last.backoff_s, backoff_s=min(2 * last.backoff_s, backoff_max_s))
