"""Runs the background work of a member that uses a relay server, and reports the state of its registration."""

from collections import Counter
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from typing import NoReturn

import trio

from failover.logs import player_logger, remembering
from failover.net.addresses import Address
from failover.net.relay.client import RelayClient
from failover.net.relay.names import RelayName
from failover.net.tickets import Ticket
from failover.node.discovery.relay_codes import RelayCodes
from failover.node.discovery.relay_lookup import keep_resolved
from failover.node.runtime.context import NodeContext
from failover.state.log_records import OpenInvite
from failover.util.trio_tools import ki_protected

log = remembering(player_logger())

POLL_S = 1.0
WARN_AFTER_POLLS = 5
"""An outage is logged only after this many polls, because a relay restart or a Wi-Fi stall needs no attention."""


@dataclass(frozen=True, slots=True)
class RelayStatus:
    """The state of a member's connection to its relay server."""

    name: str
    """The relay's host and port, without the access key."""
    is_connected: bool
    """Whether the member is registered with the relay. Direct paths between members work either way."""
    problem: str
    """Why the member is not connected and what to do about it, in one line, or "" if it is connected."""
    public_address: str
    """The member's address as the relay last saw it, or "" if the relay has never responded."""
    round_trip_ms: float | None
    """The latest round-trip time to the relay in milliseconds, or None until it has been measured."""
    cause: str = field(default="", compare=False)
    """The kind of `problem`, as a value that a program can test, or "" if the member is connected.

    It is `unresolved` if the relay's name was not found, and `unresponsive` if the relay does not respond. If the
    relay has refused this member, it is `access key`, `full`, `network quota`, or else `refused`.
    """


@ki_protected
class RelayLink:
    """Connects a member's relay client to DNS, to the short codes and to the log. Without a relay, it is idle.

    Args:
        context: the objects that this member's components share.
        client: this member's registration with the relay, or None.
        relays: the relays that the application named.
        open_invites: a callback that returns the invites that have an open code, newest first.
        ticket: a callback that builds a ticket for an invite.
        dropped: counts dropped datagrams, by reason.
    """

    def __init__(
        self,
        context: NodeContext,
        client: RelayClient | None,
        relays: Sequence[RelayName],
        *,
        open_invites: Callable[[], list[OpenInvite]],
        ticket: Callable[[OpenInvite], Ticket],
        dropped: Counter[str],
    ) -> None:
        self._context, self._client, self._relays = context, client, relays
        self._codes: RelayCodes | None = None
        if client is not None:
            self._codes = RelayCodes(context, client, open_invites=open_invites, ticket=ticket, dropped=dropped)

    def status(self) -> RelayStatus | None:
        """Return the state of the registration, or None if this member uses no relay."""
        client = self._client
        if client is None:
            return None
        round_trip_ms = None if client.round_trip_s is None else client.round_trip_s * 1_000
        problem = client.problem
        address = str(client.public_address or "")
        return RelayStatus(str(client.name), not problem, problem, address, round_trip_ms, client.cause)

    @asynccontextmanager
    async def reserve_slot(self) -> AsyncIterator[bytes | None]:
        """Yield the secret for a new code's invite, and hold the code's slot on the relay during the block.

        Yields None if this member uses no relay.
        """
        if self._codes is None:
            yield None
            return
        secret = await self._codes.reserve(self._relays)
        try:
            yield secret
        finally:
            self._codes.unreserve(secret)

    async def run(self) -> None:
        """Serve the short codes, keep the relay's name resolved and log outages, until canceled."""
        client, loop = self._client, self._context.loop
        if client is None or self._codes is None:
            return

        def set_addresses(found: tuple[Address, ...]) -> None:
            loop.with_peers(lambda _, now: client.set_addresses(found, now))

        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(keep_resolved, client, self._context.surroundings, set_addresses)
                nursery.start_soon(self._codes.run)
                nursery.start_soon(_log_outages, client)
        finally:
            loop.engine.with_peers(lambda _, now: client.close(now))


async def _log_outages(client: RelayClient) -> NoReturn:
    failed_polls = 0
    while True:
        await trio.sleep(POLL_S)
        problem = client.problem
        if not problem and failed_polls >= WARN_AFTER_POLLS:
            log.info("connected to the relay %s", client.name)
        failed_polls = failed_polls + 1 if problem else 0
        if failed_polls == WARN_AFTER_POLLS:
            log.warning("players in other homes may be unable to connect: %s", problem)
