"""Keeps a room open to new players, keeps its LAN listing up to date, and reports where its code works."""

from contextlib import suppress
from typing import Any, Literal, NoReturn

import trio

from failover import Closed, Member
from failover.net.interfaces import Networks
from failover.node.member_internals import MemberInternals
from failover.node.membership.reach import TicketReach
from failover.rooms.events import ReachChanged
from failover.rooms.game import Game
from failover.rooms.player.notifier import Notifier
from failover.rooms.protocol.state import RoomState
from failover.rooms.protocol.view import RoomView
from failover.util.signals import Poller

POLL_S = 0.25
TITLE_NAME_MAX = 16
REACH_POLL_S = 1.0
OUTAGE_POLLS = 5
"""An outage is announced only after this many polls, because a relay's restart needs no attention."""
LAN_ONLY = "The code and the ticket work only on this network."
CUT_OFF = (
    "If players in other homes cannot return, ask one of them for a new ticket, reopen the game on this computer, "
    "and enter the ticket in place of a code."
)
TICKET_HINTS = {
    "forwarded": "Send the ticket to friends in other homes.",
    "peer": "Friends in other homes can try the ticket.",
    "public": "Friends in other homes can try the ticket.",
    "vpn": "Friends on your VPN can try the ticket.",
}


class RoomInvitation:
    """The room's latest code and ticket. They outlast the member, and any thread may read them."""

    def __init__(self, game: Game[Any], noun: str, notifier: Notifier) -> None:
        self._game = game
        self._noun = noun
        self._notifier = notifier
        self.code = ""
        self.ticket = ""
        self.saved_code = ""
        """The code of a saved room that has opened paused. It leads the other players to their own copies."""
        self.reach: Literal["internet", "lan", "nowhere"] = "nowhere"
        self.mapping_problem = ""
        """Why the router has opened no port and what to do about it, if friends in other homes need one."""
        self.lan_advice = ""
        """A sentence on how this player can turn on port mapping, if the start screen has a switch for it."""
        self.ticket_advice = ""
        """The same, for a player who is cut off. The others may have no useful ticket either."""
        self.is_alone = True
        """Whether no other player is connected."""
        self._route: TicketReach | Literal["relay", "cut off"] = "unknown"
        self._code_network = "this network"
        self._networks: Networks | None = None
        self._is_relay_lost = False

    @property
    def reach_text(self) -> str:
        route = self._route
        if route == "unknown":
            return ""
        if route == "relay":
            return "The code works over the internet."
        if route in TICKET_HINTS:
            return f"The code works only on {self._code_network}. {TICKET_HINTS[route]}"
        advice = f"{CUT_OFF} {self.ticket_advice}" if route == "cut off" else self.lan_advice
        return f"{LAN_ONLY} {advice}".rstrip()

    @property
    def may_reach_internet(self) -> bool:
        """Whether the code or the ticket may work from another home without a VPN."""
        return self._route in ("relay", "forwarded", "peer", "public")

    @property
    def needs_ticket(self) -> bool:
        return self._route in TICKET_HINTS

    @property
    def code_or_ticket(self) -> str:
        return self.code or self.ticket or self.saved_code

    async def keep_open(self, member: Member[RoomView], listed: bool) -> NoReturn:
        """Pass the room's title to the member, and publish the member's code and ticket.

        `listed` is true on the creator of a listed room, which opens the code before the state records that.
        """
        changed = MemberInternals(member).changed
        poller = Poller(changed, POLL_S)
        knows_title = listed
        while True:
            room = member.state.room
            invitation = member.invitation
            # Until the log has been applied, a listed room looks unlisted, and an empty title would close its
            # code. A host has applied the log, and only a host acts on the title.
            knows_title |= member.is_host
            if knows_title:
                title = self._title(room) if listed or room.is_listed else ""
                is_full = len(room.people) >= room.capacity(self._game)
                with suppress(Closed):  # this task is about to be canceled
                    member.keep_invitation(listed=title, is_hidden=is_full or bool(room.ending))
            if invitation is not None and (invitation.code, invitation.ticket) != (self.code, self.ticket):
                self._networks = await MemberInternals(member).list_networks()
                self.code = invitation.code
                self.ticket = invitation.ticket
                self._notifier.notify()
            self.is_alone = sum(each.is_connected for each in room.people) <= 1
            self._update_reach(member)
            if self.ticket:
                await poller.wait(is_idle=True)
            else:  # opening the room waits for the first ticket
                await changed.wait()

    async def report_reach(self, member: Member[RoomView]) -> None:
        """Emit `ReachChanged` when the relay is lost and when it is back, and when port mapping has failed."""
        internals = MemberInternals(member)
        if internals.relay_status() is None and not internals.own_address.maps_port:
            return
        failed_polls = 0
        while True:
            await trio.sleep(REACH_POLL_S)
            relay = internals.relay_status()
            failed_polls = failed_polls + 1 if relay is not None and relay.problem and self.ticket else 0
            if relay is not None and failed_polls == OUTAGE_POLLS:
                self._is_relay_lost = True
                self._notifier.notify(ReachChanged("lan", relay.problem))
            self._update_reach(member)
            if self.reach == "internet" and self._is_relay_lost:
                self._is_relay_lost = False
                self._notifier.notify(ReachChanged("internet", ""))
            failure = internals.own_address.mapping_failure
            self._report_mapping(failure.player_text if failure else "")

    def _report_mapping(self, problem: str) -> None:
        """A failure needs no attention while the relay or another player's address lets friends in.

        A player who is cut off must rejoin the others, and would lose the game by letting a friend host a new one.
        """
        if self._route in ("relay", "forwarded", "peer", "cut off"):
            problem = ""
        elif self._route == "unknown":
            return
        if problem != self.mapping_problem:
            self.mapping_problem = problem
            self._notifier.notify(ReachChanged("lan", problem)._with_text(problem) if problem else None)

    def _update_reach(self, member: Member[RoomView]) -> None:
        if not self.ticket:
            return
        internals = MemberInternals(member)
        relay = internals.relay_status()
        self.reach = "internet" if relay is not None and relay.is_connected else "lan"
        before = self.reach_text
        server = internals.remote_code_server
        player = member.state.room.find(server) if server is not None else None
        self._code_network = f"{player.name}'s network" if player is not None else "this network"
        if self.reach == "internet":
            self._route = "relay"
        elif relay is None or self._is_relay_lost:
            self._route = internals.reach.of_ticket(self.ticket, self._networks)
            if self._route == "lan" and internals.reach.needs_new_ticket:
                self._route = "cut off"
        if self.reach_text != before:
            self._notifier.notify()

    def _title(self, room: RoomState) -> str:
        owner = next((each.name[:TITLE_NAME_MAX].strip() for each in room.people if each.is_owner), None)
        if not owner:
            return f"New {self._noun}"
        seated = sum(not each.has_left for each in room.players)
        return f"{owner}'s {self._noun} ({seated}/{self._game.max_players})"
