"""Creates, renews and removes the mapping of one UDP port, with whichever protocol the router supports."""

import logging
import math
from collections.abc import Awaitable, Callable
from ipaddress import IPv4Address
from typing import NoReturn

import trio

from failover.logs import player_logger, remembering
from failover.net.addresses import Address, ip_of
from failover.net.port_mapping.gateway import Gateway, find_gateway
from failover.net.port_mapping.pcp import NONCE_SIZE, NatPmpClient, PcpClient
from failover.net.port_mapping.protocol import (
    Mapping,
    MappingClient,
    MappingFailed,
    NoPublicAddress,
    NoResponse,
    NotBehindNat,
    NotSupported,
)
from failover.net.port_mapping.upnp import UpnpClient

log = remembering(player_logger(has_notice=True))

LEASE_S = 600
"""The lease to request, which is how long a mapping outlives a crash."""
RENEW_S = 60.0
"""The longest interval between renewals.

It is much shorter than the lease, because a renewal also restores the mapping after a router restart and detects a
new public address.
"""
RENEW_MIN_S = 1.0
RETRY_FIRST_S, RETRY_MAX_S = 5.0, 300.0
HEAD_START_S = 0.1
"""The delay between starting the discovery of one protocol and the next, which favors the simpler protocols."""
UNMAP_S = 1.0
"""How long to wait for the router to remove a mapping. If it does not respond, the lease expires instead."""
CLOCK_POLL_S = 5.0
"""How often to check whether a renewal is due. Trio's timers do not count the time that a laptop is asleep."""

Entropy = Callable[[int], bytes]


class RouterSession:
    """Maps the local UDP port `port` on one router. The caller must call `unmap`, even if `map` has failed."""

    def __init__(self, gateway: Gateway, port: int, entropy: Entropy) -> None:
        self.gateway = gateway
        self._clients: tuple[MappingClient, ...] = (
            PcpClient(gateway, port, entropy(NONCE_SIZE)),
            NatPmpClient(gateway, port),
            UpnpClient(gateway, port, entropy),
        )
        self._working: MappingClient | None = None

    async def map(self, lease_s: int) -> Mapping:
        """Create or renew the mapping. Raises `MappingFailed`."""
        if IPv4Address(self.gateway.local_ip).is_global:
            raise NotBehindNat(f"this computer has the public address {self.gateway.local_ip}")
        if self._working is not None:
            try:
                return await self._working.map(lease_s)
            except MappingFailed:  # a restarted router may use another protocol or another UPnP URL
                self._working = None
        outcome = await self._map_with_any_protocol(lease_s)
        if isinstance(outcome, Mapping):
            return outcome
        if isinstance(outcome, NoPublicAddress):
            await self.unmap()  # PCP reveals the external address only by creating a mapping
        raise outcome

    async def _map_with_any_protocol(self, lease_s: int) -> Mapping | MappingFailed:
        """Discover the protocols concurrently, and try them one at a time so that only one mapping is created."""
        mappings: list[Mapping] = []
        failures: list[MappingFailed] = []
        one_at_a_time = trio.Lock()

        @trio.lowlevel.enable_ki_protection
        async def attempt(client: MappingClient, delay_s: float) -> None:
            await trio.sleep(delay_s)
            try:
                await client.discover()
                async with one_at_a_time:
                    mappings.append(await client.map(lease_s))
                    self._working = client
                    nursery.cancel_scope.cancel()
            except MappingFailed as error:
                failures.append(error)

        async with trio.open_nursery() as nursery:
            for position, client in enumerate(self._clients):
                nursery.start_soon(attempt, client, position * HEAD_START_S)
        return mappings[0] if mappings else max(failures, key=_specificity)

    async def unmap(self) -> bool:
        """Remove any mapping, and return False if one may remain until its lease expires.

        This takes at most `UNMAP_S`, and runs even if the calling task is cancelled.
        """
        remaining = set(self._clients)

        @trio.lowlevel.enable_ki_protection
        async def remove(client: MappingClient) -> None:
            try:
                await client.unmap()
                remaining.remove(client)
            except MappingFailed as error:
                log.debug("cannot remove the port mapping, which will expire instead: %s", error.cause)

        with trio.CancelScope(shield=True, relative_deadline=UNMAP_S):
            async with trio.open_nursery() as nursery:
                for client in self._clients:
                    nursery.start_soon(remove, client)
        return not remaining


def _specificity(failure: MappingFailed) -> int:
    """Rank the failures of the three protocols by how much they reveal about the cause."""
    if isinstance(failure, NoPublicAddress):
        return 3 if failure.external_ip is not None else 2
    return 0 if isinstance(failure, NotSupported) else 1


class PortMapper:
    """Keeps a socket's port mapped while `run` is running, and logs each change of the outcome.

    Args:
        bound: The address that the socket is bound to, which is normally a wildcard.
        on_change: Called after `address` has changed.
        clock: A monotonic clock that includes the time spent asleep.
        entropy: Returns the given number of random bytes.
        find: Returns the current default gateway.
    """

    def __init__(
        self,
        bound: Address,
        on_change: Callable[[], None],
        clock: Callable[[], float],
        entropy: Entropy,
        find: Callable[[], Awaitable[Gateway]] = find_gateway,
    ) -> None:
        self.address: Address | None = None
        """The public address that the router forwards to the socket, or None."""
        self.failure: MappingFailed | None = None
        """Why there is no `address`, unless this computer needs none or the first attempt is still running."""
        self.first_attempt_done = trio.Event()
        self._bound, self._on_change = bound, on_change
        self._clock, self._entropy, self._find = clock, entropy, find
        self._session: RouterSession | None = None
        self._expires_at = -math.inf
        self._retry_s = RETRY_FIRST_S
        self._network_changed = trio.Event()
        self._logged = ""

    def on_network_change(self) -> None:
        """Map the port again now, because this computer may have a new address or a new router."""
        self._retry_s = RETRY_FIRST_S
        self._network_changed.set()

    async def run(self) -> NoReturn:
        """Keep the port mapped until cancelled, and then remove the mapping."""
        try:
            while True:
                self._network_changed = trio.Event()
                delay_s = await self._attempt()
                self.first_attempt_done.set()
                due = self._clock() + delay_s
                while (left_s := due - self._clock()) > 0 and not self._network_changed.is_set():
                    with trio.move_on_after(min(left_s, CLOCK_POLL_S)):
                        await self._network_changed.wait()
        finally:
            self.first_attempt_done.set()
            if self._session is not None:
                await self._session.unmap()

    async def _attempt(self) -> float:
        """Create or renew the mapping, and return the number of seconds until the next attempt."""
        try:
            mapping = await (await self._current_session()).map(LEASE_S)
        except MappingFailed as error:
            delay_s, self._retry_s = self._retry_s, min(2 * self._retry_s, RETRY_MAX_S)
            # An unanswered renewal does not end the lease, so the address stays valid until the lease expires.
            if isinstance(error, NoResponse) and self.address and self._clock() < self._expires_at:
                return min(delay_s, RENEW_S, self._expires_at - self._clock())
            self._set_address(None)
            self.failure = None if isinstance(error, NotBehindNat) else error
            if self.failure is None:
                self._log_once(logging.INFO, f"port mapping is not needed: {error.cause}")
            else:
                self._log_once(logging.WARNING, f"port mapping failed: {error}")
            return delay_s
        lease_s = min(mapping.lease_s, LEASE_S)
        self._expires_at, self._retry_s = self._clock() + lease_s, RETRY_FIRST_S
        self.failure = None
        self._set_address(mapping.address)
        self._log_once(logging.INFO, f"the router forwards {mapping.address} to this member ({mapping.protocol})")
        return max(RENEW_MIN_S, min(lease_s / 2, RENEW_S))

    async def _current_session(self) -> RouterSession:
        """Return the session with the current default gateway, after ending any session with a previous one."""
        gateway = await self._find()
        if self._session is not None and self._session.gateway != gateway:
            self._set_address(None)
            await self._session.unmap()
            self._session = None
        if self._session is None:
            if self._bound.ip != gateway.local_ip and not ip_of(self._bound).is_unspecified:
                raise MappingFailed(
                    f"this member is bound to {self._bound.ip}, but the router can reach only {gateway.local_ip}"
                    " (bind to all interfaces instead)"
                )
            self._session = RouterSession(gateway, self._bound.port, self._entropy)
        return self._session

    def _set_address(self, address: Address | None) -> None:
        if address != self.address:
            self.address = address
            self._on_change()

    def _log_once(self, level: int, message: str) -> None:
        if message != self._logged:
            self._logged = message
            log.log(level, "%s", message)
