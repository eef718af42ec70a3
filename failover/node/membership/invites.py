"""Opens invites, which are replicated permissions to join, and builds a ticket for each invite."""

import math
from collections.abc import Callable
from typing import SupportsFloat

import trio

from failover.errors import OutcomeUnknown, UsageError
from failover.net.crypto.handshake import INVITE_ID_SIZE
from failover.net.tickets import INVITE_SECRET_SIZE, Ticket
from failover.node.membership.own_address import OwnAddress
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.requests.client import RequestClient
from failover.node.requests.reads import ReadBarriers
from failover.node.runtime.context import NodeContext
from failover.state.log_records import LIFETIME_MAX_S, USES_MAX, OpenInvite, OpenInviteFor
from failover.util.trio_tools import ki_protected


@ki_protected
class Invites:
    """Opens invites on behalf of this member."""

    def __init__(
        self,
        context: NodeContext,
        requests: RequestClient,
        reads: ReadBarriers,
        directory: PeerDirectory,
        own_address: OwnAddress,
    ) -> None:
        self._context = context
        self._requests = requests
        self._reads = reads
        self._directory = directory
        self._own_address = own_address

    async def open(
        self,
        uses: int,
        expires_s: float,
        secret: bytes | None = None,
        id_of: Callable[[bytes], bytes] | None = None,
    ) -> str:
        """Open an invite and return its ticket. See `Member.invite`.

        The secret is random by default. So is the invite's id, unless `id_of` derives it from the secret.
        """
        if not isinstance(uses, int) or not 1 <= uses <= USES_MAX:
            raise UsageError(f"uses must be an integer from 1 to {USES_MAX}, got {uses!r}")
        if expires_s and not (isinstance(expires_s, SupportsFloat) and 0 < expires_s <= LIFETIME_MAX_S):
            raise UsageError(f"expires_s must be a positive number of seconds, or 0 for never, got {expires_s!r}")
        await self._own_address.wait_for_port_mapping()
        entropy = self._context.surroundings.entropy
        lifetime_s = max(1, math.ceil(expires_s)) if expires_s else 0
        invite_id, secret = entropy(INVITE_ID_SIZE), secret or entropy(INVITE_SECRET_SIZE)
        asked = OpenInviteFor(invite_id if id_of is None else id_of(secret), secret, uses, lifetime_s)
        invite = await self._ask(asked)
        with trio.move_on_after(self._context.settings.request_timeout_s) as in_time:
            # Catch up with the log before building the ticket. The ticket lists other members as contacts, and
            # this member's list of members might be incomplete just after a restart.
            await self._reads.barrier()
        if in_time.cancelled_caught:
            raise OutcomeUnknown("cannot create a ticket, because no host responded in time; try again")
        await self._own_address.refresh()
        cluster_info = self._context.replica.cluster_info
        # Prefer the invite from the replicated state, because its expiry time was set by the host's clock.
        if cluster_info is not None:
            invite = cluster_info.invites.get(invite.invite, invite)
        return self.ticket(invite).text()

    def ticket(self, invite: OpenInvite) -> Ticket:
        """Build a ticket for an invite from the current members and addresses."""
        ticket = self._directory.ticket(invite, self._own_address.info())
        relay = self._context.loop.engine.with_peers(lambda peers, _: peers.relay_server)
        return ticket if relay is None else ticket.with_relay(relay.name)

    async def _ask(self, asked: OpenInviteFor) -> OpenInvite:
        """Ask the host to open the invite, and return the invite.

        The returned expiry time is computed from this computer's clock, so it may differ from the host's value.
        """
        invite = asked.from_now(self._context.surroundings.unix_time())
        await self._requests.act(asked)
        return invite
