"""Chooses a relay, resolves its name, checks that it responds, and exchanges an internet code through it.

Except for `keep_resolved`, these functions run before a member's main loop, and read the transport themselves.
"""

import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

import trio

from failover.logs import player_logger, remembering
from failover.net.addresses import Address
from failover.net.host_names import is_usable_ip
from failover.net.relay.client import RelayClient
from failover.net.relay.names import RelayName, ranked
from failover.net.sockets import Transport
from failover.node.runtime.surroundings import Surroundings
from failover.util.trio_tools import ki_protected, open_unwrapping_nursery

if TYPE_CHECKING:
    from failover.net.lan.short_code_relay import CodeLookup

log = remembering(player_logger())

ADDRESSES_MAX = 4
RESOLVE_WITHIN_S = 5.0
RESOLVE_RETRY_S, RESOLVE_AGAIN_S = 2.0, 30.0
"""The intervals between DNS lookups while the name has no address, and while its addresses do not respond."""
PROBE_S = 2.0
NEXT_RELAY_S = 0.5
"""How long a code lookup waits for one relay before it also asks the next one."""
RECEIVE_BATCH_SIZE = 64
WAIT_MIN_S, WAIT_MAX_S = 0.001, 0.1


@dataclass(frozen=True, slots=True)
class RelayProbe:
    """The result of one attempt to register with a relay."""

    problem: str
    """One line with the cause of the failure and a remedy, or "" on success."""
    public_address: Address | None
    round_trip_s: float | None


async def resolve(name: RelayName, surroundings: Surroundings) -> tuple[Address, ...]:
    """Return the relay's IP addresses, which is an empty tuple if the DNS lookup fails."""
    if isinstance(name.host, Address):
        return (name.host,)
    ips: Sequence[str] = ()
    with trio.move_on_after(RESOLVE_WITHIN_S):
        try:
            ips = await surroundings.resolve(name.host.host)
        except OSError, UnicodeError:
            ips = ()
    usable = sorted({ip for ip in ips if is_usable_ip(ip, allow_loopback=True)}, key=lambda ip: (":" in ip, ip))
    kept = [*usable[: ADDRESSES_MAX - 1], *usable[ADDRESSES_MAX - 1 :][-1:]]  # the last one is IPv6, if any is
    return tuple(Address(ip, name.host.port) for ip in kept)


@ki_protected
async def keep_resolved(
    client: RelayClient, surroundings: Surroundings, set_addresses: Callable[[tuple[Address, ...]], None]
) -> None:
    """Resolve the relay's name whenever the client is not registered, in case the relay has moved."""
    resolve_at = -math.inf
    while True:
        is_due = not client.is_registered and surroundings.clock() >= resolve_at
        if is_due and (found := await resolve(client.name, surroundings)):
            set_addresses(found)
            resolve_at = surroundings.clock() + RESOLVE_AGAIN_S
        await trio.sleep(RESOLVE_RETRY_S)


def _temporary_client(name: RelayName, transport: Transport, surroundings: Surroundings) -> RelayClient:
    return RelayClient(name, surroundings.entropy(32), transport.send, surroundings.entropy, Counter())


async def _step(
    clients: Sequence[RelayClient], transport: Transport, surroundings: Surroundings, deadline: float
) -> None:
    """Wait for datagrams or for the next timer, and pass both to the clients."""
    wake_at = min(deadline, *(client.deadline for client in clients), math.inf)
    with trio.move_on_after(min(max(WAIT_MIN_S, wake_at - surroundings.clock()), WAIT_MAX_S)):
        await transport.wait_readable()
    for _ in range(RECEIVE_BATCH_SIZE):
        if (datagram := transport.receive_nowait()) is None:
            break
        for client in clients:
            client.datagram_received(*datagram, surroundings.clock())
    for client in clients:
        client.tick(surroundings.clock())


@ki_protected
async def probe(transport: Transport, name: RelayName, surroundings: Surroundings) -> RelayProbe:
    """Register with a relay once and leave again. This takes at most `PROBE_S` seconds after the DNS lookup."""
    client, clock = _temporary_client(name, transport, surroundings), surroundings.clock
    found = await resolve(name, surroundings)
    client.set_addresses(found, clock())
    deadline = clock() + PROBE_S
    try:
        while found and not client.is_registered and not client.refusal and clock() < deadline:
            await _step([client], transport, surroundings, deadline)
        return RelayProbe(client.problem, client.public_address, client.round_trip_s)
    finally:
        client.close(clock())


async def first_responding(
    candidates: Sequence[RelayName], transport: Transport, surroundings: Surroundings
) -> RelayName:
    """Return the first relay that accepts a registration, or the first candidate if none does."""
    for name in candidates if len(candidates) > 1 else ():
        problem = (await probe(transport, name, surroundings)).problem
        if not problem:
            return name
        log.warning("%s", problem)
    return candidates[0]


@ki_protected
async def look_up_code(
    slot: bytes,
    secret: str,
    relays: Sequence[RelayName],
    transport: Transport,
    surroundings: Surroundings,
    nonce: bytes | None = None,
) -> CodeLookup:
    """Try to exchange an internet code for a ticket, and return the finished lookup that got furthest.

    The slot determines which of the relays to ask first. The others follow, because the game may have been created
    with a different list of relays.
    """
    from failover.net.lan.short_code_relay import CodeLookup  # noqa: PLC0415  # imports the slow spake2 package

    clock = surroundings.clock
    waiting = ranked(relays, slot)
    lookups: list[CodeLookup] = []
    next_at = -math.inf

    async def resolve_for(lookup: CodeLookup) -> None:
        lookup.set_addresses(await resolve(lookup.client.name, surroundings), clock())

    try:
        async with open_unwrapping_nursery() as nursery:
            while not any(each.ticket for each in lookups):
                are_over = all(each.is_over(clock()) for each in lookups)
                if waiting and (are_over or clock() >= next_at):
                    client = _temporary_client(waiting.pop(0), transport, surroundings)
                    lookups.append(CodeLookup(client, slot, secret, surroundings.entropy, clock(), nonce))
                    nursery.start_soon(resolve_for, lookups[-1])
                    next_at = clock() + NEXT_RELAY_S
                elif are_over:
                    break
                await _step([each.client for each in lookups], transport, surroundings, math.inf)
                for each in lookups:
                    each.tick(clock())
            nursery.cancel_scope.cancel()
        return max(lookups, key=lambda each: each.progress)
    finally:
        for each in lookups:
            each.client.close(clock())
