"""Serves the cluster's open short codes through the relay, to joiners in other networks.

Unlike on a LAN, every member serves every code. The relay passes each joiner to a member that is responding, so no
takeover is needed when a member leaves. The replicated invite limits how many joiners are admitted.
"""

import ipaddress
from collections import Counter, deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NoReturn

import trio

from failover.errors import Unreachable
from failover.logs import player_logger, remembering
from failover.net.addresses import Address
from failover.net.lan import short_code_text
from failover.net.lan.short_code_exchange import TICKET_TEXT_MAX
from failover.net.relay.client import RelayClient
from failover.net.relay.names import RelayName, ranked
from failover.net.relay.protocol import SLOT_SIZE, Operation
from failover.net.relay.slots import CLAIMS_PER_CLIENT_MAX
from failover.net.tickets import INVITE_SECRET_SIZE, Ticket
from failover.node.discovery.code_queries import QueryFilter
from failover.node.discovery.short_codes import preload
from failover.node.runtime.context import NodeContext
from failover.state.log_records import OpenInvite
from failover.util.trio_tools import ki_protected

if TYPE_CHECKING:
    from failover.net.lan.short_code_server import CodeServer

log = remembering(player_logger())

TICK_S = 0.25
INBOX_MAX = 64
JOINERS_MAX = 256
CLAIM_WITHIN_S, CLAIM_POLL_S = 1.25, 0.01
"""How long opening a code waits for the relay, which may be down, and how often it checks."""
CLAIM_ATTEMPTS = 8


@ki_protected
class RelayCodes:
    """Claims a slot on the relay for each open code, and answers the joiners that ask for those slots.

    Args:
        context: the objects that this member's components share.
        client: this member's registration with the relay.
        open_invites: a callback that returns the invites that have an open code, newest first.
        ticket: a callback that builds a ticket for an invite.
        dropped: counts dropped datagrams, by reason.
    """

    def __init__(
        self,
        context: NodeContext,
        client: RelayClient,
        *,
        open_invites: Callable[[], list[OpenInvite]],
        ticket: Callable[[OpenInvite], Ticket],
        dropped: Counter[str],
    ) -> None:
        self._context, self._client, self._clock = context, client, context.surroundings.clock
        self._open_invites, self._ticket, self._dropped = open_invites, ticket, dropped
        self._reserved: list[bytes] = []
        """The secrets of the invites that this member is opening."""
        self._servers: dict[bytes, CodeServer] = {}
        """The protocol server for each invite id. It is created when the first joiner asks."""
        self._joiners: dict[Address, bytes] = {}
        """The relay's handle for each recent joiner, by the stand-in address that `CodeServer` sees."""
        self._inbox: deque[tuple[bytes, bytes]] = deque(maxlen=INBOX_MAX)
        self._arrived = trio.Event()
        self._queries = QueryFilter(context)
        self._taken: set[bytes] = set()
        """The slots of open codes that another game holds."""

    async def reserve(self, relays: Sequence[RelayName]) -> bytes:
        """Return an invite secret whose slot is free, and hold that slot until `unreserve` is called.

        The slot also identifies this member's relay among `relays`. If the relay does not respond, the secret is
        returned unchecked.
        """
        for attempts_left in reversed(range(CLAIM_ATTEMPTS)):
            secret = self._new_secret(relays)
            slot = short_code_text.slot_of(secret)
            self._reserved.append(secret)
            self._sync_claims()
            try:
                with trio.move_on_after(CLAIM_WITHIN_S):
                    # Poll, because the reply may arrive in the heartbeat thread, which cannot set a trio event.
                    while slot not in self._client.claims and not self._client.refusal:  # noqa: ASYNC110
                        await trio.sleep(CLAIM_POLL_S)
            except BaseException:
                self.unreserve(secret)
                raise
            if self._client.claims.get(slot, True) or not attempts_left:
                break
            self.unreserve(secret)
        return secret

    def _new_secret(self, relays: Sequence[RelayName]) -> bytes:
        while True:
            secret = self._context.surroundings.entropy(INVITE_SECRET_SIZE)
            name = self._client.name
            if name not in relays or ranked(relays, short_code_text.slot_of(secret))[0] == name:
                return secret

    def unreserve(self, secret: bytes) -> None:
        """End a reservation. The slot stays claimed if its code has been opened."""
        self._reserved.remove(secret)

    def _sync_claims(self) -> dict[bytes, OpenInvite]:
        """Claim the slots of the open and the reserved codes, and return the open invites by slot."""
        invites = self._open_invites()
        secrets = [*self._reserved, *(each.secret for each in invites)][:CLAIMS_PER_CLIENT_MAX]
        tokens = {short_code_text.slot_of(each): short_code_text.slot_token_of(each) for each in secrets}
        self._context.loop.with_peers(lambda _, now: self._client.set_claims(tokens, now))
        for invite in self._servers.keys() - {each.invite for each in invites}:
            del self._servers[invite]
        return {short_code_text.slot_of(each.secret): each for each in invites}

    async def run(self) -> NoReturn:
        """Serve the open codes until canceled."""
        self._client.on_exchange = partial(self._on_exchange, trio.lowlevel.current_trio_token())
        await preload(self._context.surroundings)
        while True:
            invites = self._sync_claims()
            taken = {slot for slot in invites if self._client.claims.get(slot) is False}
            if taken - self._taken:
                log.warning("the code works only on the LAN, because another game has its slot; open a new code")
            self._taken = taken
            # Handle only one datagram per iteration. It may take milliseconds, and heartbeats must not wait.
            if self._inbox:
                target, datagram = self._inbox.popleft()
                invite = invites.get(target[:SLOT_SIZE])
                if invite is not None and self._queries.allows(datagram, self._clock()):
                    with suppress(Unreachable):  # no member has an address
                        self._on_request(invite, target[SLOT_SIZE:], datagram)
            for server in self._servers.values():
                server.tick(self._clock())
                self._dropped.update(server.counters)
                server.counters.clear()
            self._arrived = trio.Event()
            with trio.move_on_after(0 if self._inbox else TICK_S):
                await self._arrived.wait()

    def _on_exchange(self, token: trio.lowlevel.TrioToken, operation: int, target: bytes, datagram: bytes) -> None:
        """Queue a joiner's datagram. This may run in the heartbeat thread."""
        if operation == Operation.ASK:
            self._inbox.append((target, datagram))
            with suppress(trio.RunFinishedError):
                token.run_sync_soon(self._wake, idempotent=True)

    def _wake(self) -> None:
        self._arrived.set()

    def _on_request(self, invite: OpenInvite, joiner: bytes, datagram: bytes) -> None:
        from failover.net.lan.short_code_server import CodeServer  # noqa: PLC0415  # imports the slow spake2 package

        ticket = self._ticket(invite).text_within(TICKET_TEXT_MAX)
        server = self._servers.get(invite.invite)
        if server is None:
            send = partial(self._answer, short_code_text.slot_of(invite.secret))
            server = self._servers[invite.invite] = CodeServer(
                code=short_code_text.from_secret(invite.secret),
                ticket=ticket,
                uses=invite.uses,
                valid_until=float("inf"),  # the server is discarded when the code closes
                entropy=self._context.surroundings.entropy,
                transmit=send,
                is_on_lan=False,
                on_wrong_code=partial(send, b""),
            )
        server.ticket, server.uses = ticket, invite.uses
        # `CodeServer` limits guesses per IP address. The start of a handle identifies the joiner's network.
        source = Address(str(ipaddress.IPv4Address(joiner[:4])), int.from_bytes(joiner[4:6], "little"))
        self._joiners.pop(source, None)
        self._joiners[source] = joiner
        if len(self._joiners) > JOINERS_MAX:
            del self._joiners[next(iter(self._joiners))]
        server.datagram_received(datagram, source, self._clock())

    def _answer(self, slot: bytes, datagram: bytes, source: Address) -> None:
        if (joiner := self._joiners.get(source)) is not None:
            target = slot + joiner
            self._context.loop.with_peers(
                lambda _, now: self._client.send(Operation.ANSWER, target, datagram, now)
            )
