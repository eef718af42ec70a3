"""A newcomer asks members of a cluster to let it in, with a ticket or, as a member that was away, without."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from dataclasses import replace

import trio

from failover.encoding.displayed_text import displayed_reason
from failover.errors import MalformedBytes, NotAdmitted, StorageCorrupt, Unreachable
from failover.ids import SecretKey, fingerprint, mutable
from failover.messages import WIRE, JoinAccepted, JoinPending, JoinRefused, JoinRequest
from failover.net.named_transport import NamedTransport, name_of
from failover.net.peers import Peers
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.net.sockets import Transport
from failover.net.tickets import Contact, Ticket
from failover.node.bootstrap.storage_copies import found_out
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import Clock
from failover.node.runtime.trio_tools import unbroken
from failover.storage.contract import Storage

log = logging.getLogger("failover")

UNREACHABLE_AFTER_S = 5.0
ADMITTED_WITHIN_S = 30.0
CONFIRMED_WITHIN_S = 900.0
"""A newcomer waits no longer for people to decide, however many hosts ask them."""
ASK_AGAIN_S = 0.25
"""A lost answer costs this long; asking twice admits once."""
WAIT_S_MIN = 0.001
"""Two clocks that are read one after the other may differ by a rounding."""
NOTE_CLUSTER = "cluster"
"""Secrets and addresses as known last: what a member needs to find the others again. A coded `JoinAccepted`."""
NOTE_TICKET = "ticket"
"""The id of the invite with which this storage got in last: the same ticket again is no news."""


@mutable
class _Heard:
    """What a newcomer has heard up to now."""

    connected_at: float
    """When a contact was last there; at first, the beginning."""
    pending_at: float
    """When somebody last said that the application is being asked; at first, the beginning."""
    is_pending: bool = False
    answer: JoinAccepted | JoinRefused | None = None


@unbroken
class Newcomer:
    """Somebody who asks to be let in.

    Args:
        peers: for this member.
        transport: what datagrams pass through.
        request: what is asked.
        clock: the member's.
    """

    def __init__(self, peers: Peers, transport: OpenedTransport, request: JoinRequest, clock: Clock) -> None:
        self.peers = peers
        self.request = request
        self.transport = transport
        self._clock = clock

    async def join(self, ticket: Ticket, known: JoinAccepted | None) -> JoinAccepted:
        """Ask with a ticket; return what is known after that.

        Raises:
            NotAdmitted, StorageCopied: see `ask`.
            Unreachable: nobody let this newcomer in; a member (`known`) goes on with what it knows.
        """
        self.peers.set_secrets((guest_secrets(ticket),))
        self.request = replace(self.request, invite=ticket.invite_id)
        try:
            told = await self.ask(ticket.contacts, (ticket.invite_id, ticket.invite_secret))
        except Unreachable as error:
            if known is None:
                raise
            log.warning("the ticket was of no use (%s); going on with what the storage knows", error)
            told = known
        if known is not None and told is not known:
            told = replace(told, secrets=(*told.secrets, *known.secrets)[:SECRETS_MAX])
        self.peers.set_secrets(told.secrets)
        return told

    async def ask(self, contacts: Sequence[Contact], invite: tuple[bytes, bytes] | None) -> JoinAccepted:
        """Ask all of these until somebody answers.

        Args:
            contacts: members of the cluster, which use the newest secrets that `peers` has.
            invite: its id and its secret; None for a present or former member.

        Raises:
            NotAdmitted: the cluster said no.
            StorageCopied: a member has met a later run of this one.
            Unreachable: nobody answered at all, or there was no host for too long.
        """
        for contact in contacts:
            self.peers.connect_as_guest(contact.member, contact.addresses, invite, self._clock())
        try:
            answer = await self._answer(contacts)
        finally:
            self.peers.disconnect_as_guest()
        if isinstance(answer, JoinRefused):
            raise NotAdmitted(f"the cluster did not admit this member: {displayed_reason(answer.reason)}")
        return answer

    async def _answer(self, contacts: Sequence[Contact]) -> JoinAccepted | JoinRefused:
        peers, clock, transport = self.peers, self._clock, self.transport.transport
        began = ask_at = clock()
        heard = _Heard(began, began)
        asked: list[Contact] = []
        while heard.answer is None:
            connected = [contact for contact in contacts if peers.is_connected(contact.member)]
            if clock() >= ask_at or any(contact not in asked for contact in connected):
                for contact in connected:
                    peers.send_as_guest(contact.member, self.request, clock())
                asked, ask_at = connected, clock() + ASK_AGAIN_S
            if connected:
                heard.connected_at = clock()
            if peers.copy_detector.later is not None:
                raise found_out()
            _check_patience(heard, contacts, self.transport.real, began, clock())
            with trio.move_on_after(max(WAIT_S_MIN, min(ask_at, peers.deadline) - clock())):
                await transport.wait_readable()
            while (datagram := transport.receive_nowait()) is not None:
                peers.datagram_received(datagram[0], datagram[1], clock())
            if clock() >= peers.deadline:
                peers.tick(clock())
            self._take_in(heard)
        return heard.answer

    def _take_in(self, heard: _Heard) -> None:
        for _, message in self.peers.guest_inbox:
            if isinstance(message, JoinRefused) or (isinstance(message, JoinAccepted) and message.secrets):
                heard.answer = message
            elif isinstance(message, JoinPending):
                heard.pending_at = self._clock()
                if not heard.is_pending:
                    heard.is_pending = True
                    log.info(
                        "waiting to be let in; this member's fingerprint is %s", fingerprint(self.peers.member)
                    )
        self.peers.guest_inbox.clear()


def _check_patience(
    heard: _Heard, contacts: Sequence[Contact], transport: Transport, began: float, now: float
) -> None:
    """Raises Unreachable where waiting has no sense any more."""
    if now - heard.connected_at > UNREACHABLE_AFTER_S:
        _raise_unreachable(contacts, transport)
    if now - heard.pending_at > ADMITTED_WITHIN_S:
        raise Unreachable(
            f"members answered, but nobody could admit this one within {ADMITTED_WITHIN_S:g} s: "
            "too few of them are there to have a host; try again when they are"
        )
    if now - began > CONFIRMED_WITHIN_S:
        raise Unreachable(f"nobody confirmed this member within {CONFIRMED_WITHIN_S:g} s; try again")


_NEWEST = "it is of no use if a member was removed, or more than three have left, since it was made"
"""Only newcomers that know the secrets of a version that still counts are answered (`net.secrets.SECRETS_MAX`)."""


def _raise_unreachable(contacts: Sequence[Contact], transport: Transport) -> None:
    """Say at which addresses nobody answered."""
    addresses = [address for contact in contacts for address in contact.addresses]
    if isinstance(transport, NamedTransport):
        names = ", ".join(repr(name_of(address)) for address in addresses)
        raise Unreachable(
            f"nobody answered under the names {names} within {UNREACHABLE_AFTER_S:g} s; check that the game still "
            f"runs, that the ticket is the newest ({_NEWEST}) and that its members use this kind of transport, too"
        )
    raise Unreachable(
        f"nobody answered at {', '.join(map(str, addresses))} within {UNREACHABLE_AFTER_S:g} s; "
        f"check that the game still runs, that the ticket is the newest ({_NEWEST}) and that no firewall drops UDP"
    )


def known_cluster(storage: Storage) -> JoinAccepted | None:
    """What a storage last knew (`NOTE_CLUSTER`); None if it was in no cluster. Raises StorageCorrupt."""
    note = storage.get_note(NOTE_CLUSTER)
    if note is None:
        return None
    try:
        known = WIRE.decode_untrusted(note)
    except MalformedBytes as error:
        raise StorageCorrupt(
            f"the storage's note of the cluster is damaged ({error}); nothing was changed"
        ) from None
    assert isinstance(known, JoinAccepted)
    return known


def guest_secrets(ticket: Ticket) -> Secrets:
    """A guest knows the entry key alone."""
    return Secrets(0, SecretKey(bytes(32)), SecretKey(ticket.entry_key))


def with_news(ticket: Ticket, known: JoinAccepted, storage: Storage) -> Ticket | None:
    """The ticket with those contacts that the storage knows; None if it says nothing new.

    A member that slept through more departures than there are versions that stay good has no secrets with which
    anybody would answer it; with a new ticket it gets new ones, as the member that it is. It believes members
    alone: anybody can write a ticket that names their own machine.
    """
    if storage.get_note(NOTE_TICKET) == ticket.invite_id or any(
        each.entry_key == ticket.entry_key for each in known.secrets
    ):
        return None
    members = {info.member for info in known.members}
    contacts = tuple(contact for contact in ticket.contacts if contact.member in members)
    if not contacts:
        log.warning("the ticket names no member that this storage knows; going on without it")
        return None
    return replace(ticket, contacts=contacts)
