"""Finds the running game for a member that its peers ignore, or that knows none of the remaining members.

This module chooses whom to ask: the members that are missing, the contacts of a ticket, and peers that have
asked this member or have tried to connect to it. `inquiries` asks them, and `game_return` acts on their answers.
All of this runs beside the member, so a saved game never waits for it to open.
"""

import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import NoReturn, Protocol

import trio

from failover.errors import FailoverError
from failover.ids import MemberId, immutable
from failover.net.addresses import Address, AnyAddress, is_safe_target
from failover.net.lan import short_code_text
from failover.net.peers import Peers
from failover.net.secrets import KNOWN_KEY, Credentials
from failover.net.sockets import Transport, UdpTransport
from failover.net.tickets import Contact, Ticket
from failover.node.bootstrap.startup import StartupState
from failover.node.discovery import shared_codes
from failover.node.discovery.code_queries import query_nonce
from failover.node.discovery.lan_search import lan_bind_address
from failover.node.discovery.short_codes import find_ticket
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.forks.game_return import GameReturn
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.forks.inquiries import ROUTE_TIMEOUT_S, Inquiries, Route
from failover.node.recovery.forks.key_trust import KeyTrust
from failover.node.runtime.context import NodeContext
from failover.node.runtime.surroundings import Surroundings
from failover.util.signals import Poller
from failover.util.trio_tools import ki_protected

POLL_S = 0.25
MISSING_S = 1.0
"""How long a member gets to connect in the ordinary way before it is asked."""
PAUSED_BACKOFF_MAX_S = 4.0
BACKOFF_MAX_S = 30.0
LEAD_S = 30.0
"""How long a running game keeps asking a ticket's contact or an unknown peer that does not answer."""
CALLERS_MAX = 8
LOOKUP_S = 2.0
"""The first interval between lookups. It grows, because each is a wrong guess for every other game on the LAN."""
TYPED_S = 120.0
"""How long a game that runs without its other players keeps looking up a typed code."""
TICKETS_MAX = 4
"""How many tickets are fetched during one pause. Each takes one of the code's uses."""


@immutable
class _Lead:
    """A route that is worth trying until a deadline."""

    route: Route
    until: float


def code_of(ticket: str) -> str:
    """Return the short code for a ticket's invite, which can outlive all of the ticket's contacts."""
    return shared_codes.code_of(Ticket.parse(ticket))


async def renew_ticket(
    text: str,
    *,
    surroundings: Surroundings,
    relay: object,
    bind: str = "0.0.0.0",  # noqa: S104  # all interfaces
) -> str:
    """Exchange a ticket's code for a ticket with the current contacts, on its own relay unless `relay` is ""."""
    ticket = Ticket.parse(text)
    relays = [ticket.relay] if ticket.relay is not None and relay != "" else []
    return await find_ticket(shared_codes.code_of(ticket), bind, relays, surroundings)


@ki_protected
class GameSearch:
    """Does nothing unless the application calls `run`, and its state machine sets `searches_for_game`."""

    def __init__(
        self,
        context: NodeContext,
        startup: StartupState,
        directory: PeerDirectory,
        generations: Generations,
        meetings: GenerationMeetings,
        trust: KeyTrust,
        transport: Transport,
    ) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._clock = context.loop.clock
        self._startup = startup
        self._directory = directory
        self._meetings = meetings
        self._trust = trust
        self._transport = transport
        self._inquiries = Inquiries()
        self.answers = GameReturn(context, directory, generations, meetings, self._inquiries, trust)
        self.rejoin_failure = startup.rejoin_failure
        """See `StartupState.rejoin_failure`."""
        self.typed_game = meetings.typed_game
        self._typed_key: bytes | None = None
        """The entry key of the latest typed ticket."""
        self._contacts: dict[MemberId, _Lead] = {}
        self._callers: dict[MemberId, _Lead] = {}
        self._missing_since: dict[MemberId, float] = {}

    async def run(self) -> NoReturn:
        """Keep asking the peers that may know where this member stands."""
        poller = Poller(self._context.lifecycle.status_changed, POLL_S)
        while True:
            self._advance()
            await poller.wait(is_idle=self._is_idle)

    @property
    def _is_idle(self) -> bool:
        """Whether the game is running, with no peer to ask and none in another generation."""
        has_leads = self._contacts or self._callers or self._missing_since or self.typed_game.is_pending
        foreign = self._engine.with_peers(lambda peers, _: peers.of_other_generations)
        return self._engine.view.leader is not None and not (has_leads or foreign or self._directory.former)

    def is_new(self, ticket: str) -> bool:
        """Return whether a ticket was issued after a departure that this member has missed."""
        entry_key = Ticket.parse(ticket).entry_key
        known = (*(each.entry_key for each in self._startup.known.secrets), *self._directory.entry_keys.stored)
        return entry_key not in known

    async def follow(self, text: str, *, is_typed: bool) -> None:
        """Start asking a ticket's contacts, and wait briefly for an answer."""
        ticket = Ticket.parse(text)
        if ticket.cluster != self._startup.identity.cluster:
            return
        with suppress(FailoverError):
            ticket = await self._directory.names.with_addresses(ticket)
        credentials = Credentials(ticket.invite_id, ticket.invite_secret, ticket.entry_key)
        if not ticket.has_invite:
            credentials = Credentials(KNOWN_KEY.invite_id, KNOWN_KEY.invite_secret, ticket.entry_key)
        contacts = [each for each in ticket.contacts if each.member != self._context.me]
        if is_typed:
            self._typed_key = ticket.entry_key
            self.typed_game.set_contacts([each.member for each in contacts])
        for contact in contacts:
            earlier = self._contacts.get(contact.member)
            was_typed = earlier is not None and earlier.route.is_typed
            route = Route(self._addresses_for(contact), credentials, is_typed or was_typed)
            self._contacts[contact.member] = _Lead(route, self._clock() + LEAD_S)
            if self._inquiries.route_to(contact.member) != route:
                self._inquiries.restart(contact.member)
        self._advance()
        self._context.lifecycle.notify_status()
        with trio.move_on_after(ROUTE_TIMEOUT_S):
            while not any(self._has_responded(each.member) for each in contacts):  # noqa: ASYNC110
                await trio.sleep(POLL_S / 10)

    def _addresses_for(self, contact: Contact) -> tuple[Address, ...]:
        """Add a known member's last address, because a ticket lacks it for a while after the Wi-Fi returns."""
        known = self._engine.with_peers(partial(_addresses_of, contact.member))
        safe = [each for each in known if is_safe_target(each, self._startup.info.parsed_addresses())]
        return tuple(dict.fromkeys((*contact.addresses, *safe[:1])))

    async def keep_looking_up(self, typed: str, own_code: Callable[[], str]) -> NoReturn:
        """Look up the code that the player has typed, if any, and the game's own code during every pause."""
        typed_until = self._clock() + TYPED_S if typed else -math.inf

        def is_lost() -> bool:
            is_alone = bool(self._missing_since) and not self._has_company
            return self._is_paused or (is_alone and self._clock() < typed_until)

        await trio.sleep(POLL_S)  # this member's own side does not answer once it is connected
        if typed and not any(map(self._has_responded, self._contacts)):
            await self._look_up(typed, is_typed=True)
            self.typed_game.on_lookup_failed()
        while True:
            await trio.sleep(LOOKUP_S)
            interval_s = LOOKUP_S
            tickets = 0
            lookup_at = -math.inf
            while is_lost():
                if self._clock() >= lookup_at and tickets < TICKETS_MAX and not self.answers.has_found_host:
                    for code in _distinct_codes(typed, own_code()):
                        tickets += await self._look_up(code, is_typed=code == typed)
                    lookup_at = self._clock() + interval_s
                    interval_s = min(2 * interval_s, BACKOFF_MAX_S)
                await trio.sleep(POLL_S)

    async def _look_up(self, code: str, *, is_typed: bool) -> bool:
        world = self._context.surroundings
        relay = self._startup.peers.relay_server
        # A lookup opens its own UDP socket for the relay, which would bypass a custom transport.
        relays = [relay.name] if relay is not None and isinstance(self._transport, UdpTransport) else []
        nonce = query_nonce(self._startup.identity.cluster, self._context.me, world.entropy)
        try:
            ticket = await find_ticket(code, lan_bind_address(self._transport), relays, world, nonce)
            await self.follow(ticket, is_typed=is_typed)
        except FailoverError:
            return False
        return True

    def is_inquiring(self, member: MemberId) -> bool:
        """Return whether this member expects an answer from a peer."""
        return self._inquiries.route_to(member) is not None

    def on_inquiry(self, sender: MemberId) -> None:
        """Ask an unknown peer in return, because it may be this member that has nothing to lose by moving."""
        if self._meetings.is_relative(sender):
            self._context.loop.with_peers(lambda peers, now: peers.hurry(sender, now))
        if self._directory.has_departed(sender) or self._meetings.is_relative(sender):
            return

        def route_back(peers: Peers, now: float) -> Route | None:
            address = peers.address_of_joiner(sender)
            for invite in self._own_invites():
                if peers.holds_invite(sender, invite.invite_id):
                    return Route(() if address is None else (address,), invite)
            return None

        route = self._engine.with_peers(route_back)
        if route is not None and len(self._callers) < CALLERS_MAX:
            self._callers.setdefault(sender, _Lead(route, self._clock() + LEAD_S))
            self._context.lifecycle.notify_status()

    def _call_back(self, peer: MemberId, source: AnyAddress) -> None:
        """Ask a peer whose handshake was refused. It may have joined after this member left, and know its key.

        The source may be forged, so the lead lasts for only one attempt unless the peer answers.
        """
        is_known = self._meetings.is_relative(peer) or self._directory.has_departed(peer)
        if not is_known and peer != self._context.me and len(self._callers) < CALLERS_MAX:
            route = Route((source,) if isinstance(source, Address) else (), KNOWN_KEY)
            self._callers.setdefault(peer, _Lead(route, self._clock() + ROUTE_TIMEOUT_S))

    @property
    def _is_paused(self) -> bool:
        return self._meetings.no_quorum_s is not None

    @property
    def _has_company(self) -> bool:
        return not self._is_paused and any(map(self._meetings.is_in_contact, self._directory.active))

    def _has_responded(self, member: MemberId) -> bool:
        return self._meetings.is_in_contact(member) or self.answers.has_answered(member)

    def _advance(self) -> None:
        if self._engine.is_stopped:
            return
        self._trust.record_connected(filter(self._meetings.is_in_contact, self._directory.members))
        if self._engine.view.leader is not None:
            knows_ticket = self._typed_key is None or self._typed_key in self._directory.entry_keys
            self.typed_game.on_running(self._engine.generation, knows_ticket=knows_ticket)
        self._callers = self._unexpired(self._callers)
        if self._is_paused:
            for peer, source in self._engine.with_peers(lambda peers, _: peers.take_turned_away()).items():
                self._call_back(peer, source)
        else:
            self._contacts = self._unexpired(self._contacts)
        backoff_max_s = PAUSED_BACKOFF_MAX_S if self._is_paused else BACKOFF_MAX_S
        self._context.loop.with_peers(partial(self._inquiries.advance, self._routes(), backoff_max_s))
        self.answers.forget_unresponsive()

    def _unexpired(self, leads: dict[MemberId, _Lead]) -> dict[MemberId, _Lead]:
        now = self._clock()
        is_needed = self.answers.has_answered if self._is_paused else self.answers.is_awaited
        return {peer: lead for peer, lead in leads.items() if now < lead.until or is_needed(peer)}

    def _routes(self) -> dict[MemberId, list[Route]]:
        """Return whom to ask now, each with its routes in order of preference."""
        routes: dict[MemberId, list[Route]] = {}
        for peer, lead in (*self._contacts.items(), *self._callers.items()):
            if not self._meetings.is_in_contact(peer):
                routes.setdefault(peer, []).append(lead.route)
        for member in self._missing_members():
            addresses = self._engine.with_peers(partial(_addresses_of, member))
            if member in self._contacts:  # a member that has resumed without a quorum accepts no invite
                addresses = tuple(dict.fromkeys((*self._contacts[member].route.addresses, *addresses)))
            # The invites are for a member that has moved to a generation in which this one is unknown.
            for credentials in (KNOWN_KEY, *self._own_invites()):
                routes.setdefault(member, []).append(Route(addresses, credentials))
        return routes

    def _missing_members(self) -> list[MemberId]:
        now = self._clock()
        former = self._directory.former
        # `active` would omit the members that a fork has left behind, while the state predates that fork.
        wanted = former if self._has_company else [*self._directory.members, *former]
        missing = [each for each in wanted if not self._meetings.is_in_contact(each)]
        self._missing_since = {each: self._missing_since.get(each, now) for each in missing}
        return [each for each, since in self._missing_since.items() if now - since >= MISSING_S]

    def _own_invites(self) -> list[Credentials]:
        """Return the two newest invites, because this side may have replaced its code since a fork."""
        info = self._context.replica.cluster_info
        invites = list(info.invites.values()) if info is not None else []
        return [Credentials(each.invite, each.secret) for each in reversed(invites[-2:])]


def _distinct_codes(typed: str, own: str) -> list[str]:
    with suppress(FailoverError):
        if short_code_text.split(typed) == short_code_text.split(own):
            return [typed]
    return [each for each in (typed, own) if each]


def _addresses_of(member: MemberId, peers: Peers, now: float) -> tuple[Address, ...]:
    return peers.candidate_addresses(member)


class _Member(Protocol):
    _search: GameSearch


def search_of(member: _Member) -> GameSearch:
    """Return a member's search, which is not a part of the public API."""
    return member._search
