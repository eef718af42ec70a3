"""The joiner's side of admission: asks the members of a cluster to admit this member.

A new member presents a ticket. A current or former member can also ask without one.
"""

import logging
import math
from collections.abc import Sequence
from dataclasses import field, replace

import trio

from failover.encoding.displayed_text import displayed_reason
from failover.errors import MalformedBytes, NotAdmitted, StorageCorrupt, Unreachable
from failover.ids import MemberId, fingerprint, mutable
from failover.logs import remembering
from failover.messages import (
    WIRE,
    JoinAccepted,
    JoinPaused,
    JoinPending,
    JoinRefused,
    JoinRequest,
    RejoinAccepted,
    RejoinRequest,
)
from failover.net.peers import Peers
from failover.net.secrets import SECRETS_MAX, Credentials, Secrets, entry_key_only
from failover.net.tickets import Contact, Ticket
from failover.node.bootstrap.join_diagnosis import diagnose_no_response
from failover.node.bootstrap.storage_copies import storage_copied_error
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import Clock
from failover.storage.contract import Storage
from failover.util.trio_tools import ki_protected

log = remembering(logging.getLogger("failover"))

UNREACHABLE_AFTER_S = 5.0
ADMITTED_WITHIN_S = 30.0
PAUSED_S = 2.0
"""A newcomer gives up once its contacts have reported a pause for this long, which outlasts a host migration."""
CONFIRMED_WITHIN_S = 900.0
"""The total time that a joiner waits for manual approval, in seconds. A host migration does not restart this
timeout.
"""
RETRY_DELAY_S = 0.25
"""The interval between retransmissions of the join request. Duplicate requests are harmless."""
WAIT_S_MIN = 0.001
"""The minimum time to wait for a datagram, in seconds. Without it, a rounding difference between the member's
clock and trio's clock could cause a busy loop.
"""
NOTE_CLUSTER = "cluster"
"""The key of the metadata record that stores the cluster's last known secrets and member addresses.

A member needs this record to find the other members after a restart. The value is an encoded `JoinAccepted`
message.
"""
NOTE_KIND = "kind"
"""The key of the metadata record that marks a storage file as belonging to a witness (a tie-breaking voter that
never hosts). If the record is missing, the storage belongs to an ordinary member.
"""
MEMBER, WITNESS = b"member", b"witness"
NOTE_APPLICATION = "application"
"""The key of the metadata record that stores the `application_id` under which the member created or joined its
cluster. If the record is missing or empty, any application may open the storage.
"""
NOTE_TICKET = "ticket"
"""The key of the metadata record that identifies the last ticket that this member used.

The value is the ticket's `ticket_note`. The record keeps the member from using the same ticket again on its next
start.
"""


@mutable
class _JoinProgress:
    """The responses that a joiner has received so far."""

    connected_at: float
    """When this joiner last had a connection to any member. Initially, when the join attempt began."""
    pending_at: float
    """When the last `JoinPending` message arrived. Initially, when the join attempt began."""
    is_pending: bool = False
    paused: dict[MemberId, float] = field(default_factory=dict)
    """When each contact last sent `JoinPaused`."""
    is_quorum_lost: bool = False
    """The value in the latest `JoinPaused`."""
    answer: JoinAccepted | RejoinAccepted | JoinRefused | None = None


@ki_protected
class JoinClient:
    """Sends a join request to members of a cluster, and waits to be admitted or refused.

    The member's main loop is not running yet, so this class reads the incoming datagrams itself.

    Args:
        peers: this member's network layer.
        transport: the transport to read datagrams from.
        request: the join request to send.
        clock: this member's clock.
    """

    def __init__(self, peers: Peers, transport: OpenedTransport, request: JoinRequest, clock: Clock) -> None:
        self.peers = peers
        self.request = request
        self.transport = transport
        self._clock = clock

    async def join(self, ticket: Ticket, known: JoinAccepted | None) -> JoinAccepted:
        """Join with a ticket, and return the cluster's secrets and members.

        Args:
            ticket: the ticket to join with.
            known: the stored secrets and members if this is an existing member, or None for a new member. If the
                join times out, an existing member gets `known` back instead of an exception.

        Raises:
            NotAdmitted, StorageCopied: see `ask`.
            Unreachable: no decision arrived in time, and `known` is None.
        """
        if known is None and not ticket.has_invite:
            raise NotAdmitted(
                "That ticket comes from a paused game, and works only for players who have a seat in it. If you "
                "do, use the same name and computer as before. Otherwise, ask for a new ticket once it is running."
            )
        self.peers.set_secrets((joiner_secrets(ticket),))
        self.request = replace(self.request, invite=ticket.invite_id)
        try:
            credentials = Credentials(ticket.invite_id, ticket.invite_secret, ticket.entry_key)
            accepted = await self.ask(ticket.contacts, credentials, self.request, paused_s=PAUSED_S)
            assert isinstance(accepted, JoinAccepted)
        except Unreachable as error:
            if known is None:
                raise
            log.warning("cannot use the ticket (%s); resuming with the stored addresses and secrets", error)
            accepted = known
        if known is not None and accepted is not known:
            accepted = replace(accepted, secrets=(*accepted.secrets, *known.secrets)[:SECRETS_MAX])
        self.peers.set_secrets(accepted.secrets)
        return accepted

    async def ask(
        self,
        contacts: Sequence[Contact],
        credentials: Credentials | None,
        request: JoinRequest,
        *,
        paused_s: float = ADMITTED_WITHIN_S,
    ) -> JoinAccepted | RejoinAccepted:
        """Send `request` to all contacts, and retransmit it until this member is admitted or refused.

        Args:
            contacts: the cluster members to ask.
            credentials: what to present in the handshake, or None for this member's own secrets.
            request: the request. The result is a `RejoinAccepted` exactly if this is a `RejoinRequest`.
            paused_s: how long to wait while all connected contacts report a pause.

        Raises:
            NotAdmitted: the cluster refused the request.
            StorageCopied: this storage is a copy or an old backup. A contact remembers a run of this member that
                is missing from the storage.
            Unreachable: no contact responded, or the request was neither granted nor refused in time.
        """
        for contact in contacts:
            self.peers.connect_as_joiner(contact.member, contact.addresses, credentials, self._clock())
        try:
            answer = await self._wait_for_decision(contacts, request, paused_s)
        finally:
            self.peers.disconnect_as_joiner()
        if isinstance(answer, JoinRefused):
            reason = displayed_reason(answer.reason)
            # A reason that starts in lowercase is a clause. Any other reason is a sentence meant for the player.
            is_clause = not reason or reason[0].islower()
            raise NotAdmitted(f"could not join: {reason}" if is_clause else reason)
        return answer

    async def _wait_for_decision(
        self, contacts: Sequence[Contact], request: JoinRequest, paused_s: float
    ) -> JoinAccepted | RejoinAccepted | JoinRefused:
        peers, clock, transport = self.peers, self._clock, self.transport.transport
        began = ask_at = running_at = clock()
        progress = _JoinProgress(began, began)
        asked: list[Contact] = []
        while progress.answer is None:
            connected = [contact for contact in contacts if peers.is_connected(contact.member)]
            if clock() >= ask_at or any(contact not in asked for contact in connected):
                for contact in connected:
                    peers.send_as_joiner(contact.member, request, clock())
                asked, ask_at = connected, clock() + RETRY_DELAY_S
            if connected:
                progress.connected_at = clock()
            if peers.copy_detector.later is not None:
                raise storage_copied_error()
            if clock() - progress.connected_at > UNREACHABLE_AFTER_S:
                real = self.transport.real
                raise diagnose_no_response(contacts, peers, real, UNREACHABLE_AFTER_S, clock())
            reports = [progress.paused.get(contact.member, -math.inf) for contact in connected]
            if clock() - min(reports, default=-math.inf) > PAUSED_S / 2:
                running_at = clock()
            elif clock() - running_at > paused_s:
                raise _paused_error(is_quorum_lost=progress.is_quorum_lost)
            _check_timeouts(progress, began, clock())
            with trio.move_on_after(max(WAIT_S_MIN, min(ask_at, peers.deadline) - clock())):
                await transport.wait_readable()
            while (datagram := transport.receive_nowait()) is not None:
                peers.datagram_received(datagram[0], datagram[1], clock())
            if clock() >= peers.deadline:
                peers.tick(clock())
            self._handle_responses(progress, request)
        return progress.answer

    def _handle_responses(self, progress: _JoinProgress, request: JoinRequest) -> None:
        for sender, message in self.peers.join_inbox:
            if isinstance(message, JoinRefused | JoinAccepted | RejoinAccepted) and _answers(message, request):
                progress.answer = message
            elif isinstance(message, JoinPaused):
                progress.paused[sender] = self._clock()
                progress.is_quorum_lost = message.is_quorum_lost
            elif isinstance(message, JoinPending):
                progress.pending_at = self._clock()
                if not progress.is_pending:
                    progress.is_pending = True
                    log.info(
                        "waiting for approval to join; this member's fingerprint is %s",
                        fingerprint(self.peers.member),
                    )
        self.peers.join_inbox.clear()


def _answers(message: JoinRefused | JoinAccepted | RejoinAccepted, request: JoinRequest) -> bool:
    """Return whether `message` is a valid answer to `request`, and not to the request of an earlier process."""
    if isinstance(message, RejoinAccepted):
        is_own = isinstance(request, RejoinRequest) and message.nonce == request.invite
        return is_own and bool(message.accepted.secrets)
    return isinstance(message, JoinRefused) or (bool(message.secrets) and not isinstance(request, RejoinRequest))


def _paused_error(*, is_quorum_lost: bool) -> Unreachable:
    when = "more of its players are online" if is_quorum_lost else "it has resumed"
    return Unreachable(
        f"could not join, because the game is paused; try again when {when}",
        cause="game_paused",
        player_text=f"The game is paused. Try again when {when}.",
    )


def _check_timeouts(progress: _JoinProgress, began: float, now: float) -> None:
    """Raise Unreachable if the timeout for admission or for manual approval has expired."""
    if now - progress.pending_at > ADMITTED_WITHIN_S:
        raise Unreachable(
            f"could not join within {ADMITTED_WITHIN_S:g} s, although the game responds; it is probably paused "
            "because too few of its computers are connected, so try again when more of them are online",
            cause="game_paused",
            player_text="The game responds, but has not let you in. It may be paused, so try again later.",
        )
    if now - began > CONFIRMED_WITHIN_S:
        raise Unreachable(f"the request to join was not approved within {CONFIRMED_WITHIN_S:g} s; try again")


def known_cluster(storage: Storage) -> JoinAccepted | None:
    """Return the stored secrets and members, or None if this member has yet to create or join a cluster.

    Raises StorageCorrupt if the stored metadata cannot be decoded.
    """
    note = storage.get_note(NOTE_CLUSTER)
    if note is None:
        return None
    try:
        known = WIRE.decode_untrusted(note)
    except MalformedBytes as error:
        raise StorageCorrupt(
            f"the storage's cluster metadata is corrupt ({error}); the storage was not modified"
        ) from None
    assert isinstance(known, JoinAccepted)
    return known


def store_secrets(storage: Storage, secrets: tuple[Secrets, ...]) -> None:
    """Replace the secrets with which a member connects on its next start."""
    known = known_cluster(storage)
    assert known is not None
    storage.set_note(NOTE_CLUSTER, WIRE.encode(replace(known, secrets=secrets)))


def joiner_secrets(ticket: Ticket) -> Secrets:
    """Return the `Secrets` that a joiner uses until it is admitted.

    The result holds the ticket's `entry_key`, which authenticates the joiner's handshakes. Members drop any
    handshake that is not authenticated. The other fields are placeholders, filled with zeros.
    """
    return entry_key_only(ticket.entry_key)


def ticket_note(ticket: Ticket) -> bytes:
    """Return a ticket's value for `NOTE_TICKET`.

    The invite id, which older versions stored alone, is not enough. An invite can outlive many rotations of the
    secrets, and its later tickets then carry a new entry key.
    """
    return ticket.invite_id + ticket.entry_key


def ticket_for_refresh(ticket: Ticket, known: JoinAccepted, storage: Storage) -> Ticket | None:
    """Return the ticket that an existing member should use to fetch the cluster's current secrets.

    The cluster replaces its secrets whenever a member leaves. If a member misses too many replacements while
    offline, its peers stop responding to it. With a new ticket, the member can fetch the current secrets and keep
    its identity.

    A ticket lists members to contact, but a forged ticket could list an attacker's computer. The returned ticket
    therefore keeps only the contacts that this member already knows as members.

    Returns None in any of these cases:

    - This member has already used the ticket.
    - None of the ticket's contacts is a known member.
    - This member already has the cluster secret that the ticket contains.
    """
    if storage.get_note(NOTE_TICKET) == ticket_note(ticket):
        return None
    members = {info.member for info in known.members}
    contacts = tuple(contact for contact in ticket.contacts if contact.member in members)
    if not contacts:
        log.warning("ignoring the ticket because it lists no known member; ask an earlier member for one")
        return None
    if any(each.entry_key == ticket.entry_key for each in known.secrets):
        storage.set_note(NOTE_TICKET, ticket_note(ticket))  # it will look new once that secret is forgotten
        return None
    return replace(ticket, contacts=contacts)
