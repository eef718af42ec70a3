"""Finds out whether an outage is this computer's own, and lets one of two computers continue after a delay.

Two computers cannot prove that the other has stopped. However, the one that has lost its network or was frozen
usually knows that, and waits. The other can then continue alone, and the first rejoins it with nothing to lose.

This is policy, not safety. If only the path between two healthy computers fails, both continue, and
`generation_meetings` keeps the moves of both.

A *disturbance* is any sign that this computer may have caused the silence. A member continues only if it has had a
leader, and contact with its partner, since the last disturbance. Starting counts as one.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable
from contextlib import suppress

import trio

from failover.errors import LossNotAccepted, Refused, UsageError
from failover.ids import MemberId
from failover.net.addresses import Address, AnyAddress
from failover.net.interfaces import Networks
from failover.net.peers import Peers
from failover.node.membership.presence import Presence
from failover.node.recovery.generations import Generations
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import ki_protected

DELAY_MIN_S = 3.0
"""A shorter delay would end before a computer has noticed its own outage."""
DELAY_MAX_S = 86_400.0
RECONNECT_S = 1.0
"""This is added to the delay, because contact takes a moment to resume after a stall that was just shorter."""
POLL_S = 0.25
LIST_S = 2.0
"""The interval between listings of the networks. They are listed at every poll during a countdown."""
SILENT_S = 0.5
FROZEN_S = 2.0
"""A longer gap between two polls shows that this process was frozen or asleep."""
BACKLOG_S = 0.5
"""Datagrams that are read this soon after a disturbance may have waited in the socket, and prove no contact."""
RELAY_SILENT_S = 3.0
"""The relay is pinged every second during a countdown, so this allows for one lost ping."""

ListNetworks = Callable[[bool], Awaitable[Networks | None]]
"""Returns this computer's networks, or None on failure. The argument is whether to bypass any cache."""


def check_delay(name: str, seconds: object) -> None:
    """Raise UsageError unless `seconds` is a valid value for `continue_after_s`."""
    is_in_range = isinstance(seconds, int | float) and DELAY_MIN_S <= seconds <= DELAY_MAX_S
    if seconds is not None and not is_in_range:
        raise UsageError(
            f"{name} must be None, or from {DELAY_MIN_S:g} to {DELAY_MAX_S:g} seconds, got {seconds!r}"
        )


@ki_protected
class OutageWatch:
    """What a member knows about the cause and the end of a quorum loss. `Member.watch_outages` returns it.

    Use it only in the member's event loop.
    """

    def __init__(
        self, context: NodeContext, presence: Presence, generations: Generations, list_networks: ListNetworks
    ) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._clock = context.loop.clock
        self._presence = presence
        self._generations = generations
        self._list_networks = list_networks
        self._is_started = False
        self._delay_s: float | None = None

        self._networks: Networks | None = None
        self._listed_at = -math.inf
        self._offline_since: float | None = None
        self._disturbed_at = math.inf

        self._contact_at = -math.inf
        """When this member last received a datagram from a peer while it had a leader."""
        self._partner: MemberId | None = None
        """The only other member that was connected then, if there was exactly one."""
        self._path: AnyAddress | None = None
        """How the partner was reached."""

    @property
    def is_offline(self) -> bool:
        """Whether this computer has lost its network, as it does when its Wi-Fi is turned off."""
        # Members on the same computer reach each other without a network.
        return self._offline_since is not None and self._contact_at <= self._offline_since + BACKLOG_S

    @property
    def continues_in_s(self) -> float | None:
        """The seconds until this member continues alone by itself, or None if no countdown is running."""
        silence_s = self._silence_s()
        if self._delay_s is None or silence_s is None or self._engine.view.quorum_loss is None:
            return None
        return min(max(self._delay_s + RECONNECT_S - silence_s, 0.0), self._delay_s)

    def keep_waiting(self) -> None:
        """Cancel the countdown. The next outage starts a new one."""
        self._disturbed_at = self._clock()

    def _start(self, delay_s: float | None) -> None:
        check_delay("continue_after_s", delay_s)
        if delay_s is not None and self._generations.is_group:
            raise UsageError("continue_after_s cannot be used in a Group, because it can result in two hosts")
        self._delay_s = delay_s
        if not self._is_started:
            self._is_started = True
            self._disturbed_at = self._clock()
            self._context.nursery.start_soon(self._run)

    async def _run(self) -> None:
        unix_time = self._context.surroundings.unix_time  # only this clock shows the pause of a virtual machine
        polled_at = self._clock(), unix_time()
        while True:
            await self._check_networks()
            if self._engine.is_stopped:
                return
            now = self._clock(), unix_time()
            if any(after - before > FROZEN_S for before, after in zip(polled_at, now, strict=True)):
                self.keep_waiting()
            polled_at = now
            self._record_contact()
            self._extend_offline_period()
            self._check_relay()
            if self.continues_in_s == 0:
                self._continue_alone()
            await trio.sleep(POLL_S)

    def _continue_alone(self) -> None:
        try:
            with suppress(Refused):  # a promise has yet to expire, so the next poll tries again
                self._generations.begin(accept_loss=False)
                self._partner = None
        except LossNotAccepted:
            self.keep_waiting()

    def _silence_s(self) -> float | None:
        """Return how long the partner has been unresponsive, or None if this member must wait in any case."""
        membership = self._engine.view.membership
        if self._delay_s is None or self._partner is None or membership is None:
            return None
        if self._contact_at <= self._disturbed_at + BACKLOG_S:
            return None
        if membership.has_quorum([self._partner]):  # it may have confirmed moves without this member
            return None
        received_at = self._engine.last_heard(self._partner)
        if received_at is None:  # it is already in another generation
            return None
        return self._clock() - received_at

    def _record_contact(self) -> None:
        if self._engine.view.leader is None:
            return
        others = [each.id for each in self._presence.members if each.is_connected and each.id != self._context.me]
        received_at = max((self._engine.last_heard(each) or -math.inf for each in others), default=-math.inf)
        if self._clock() - received_at > SILENT_S:
            return  # two peers that were lost together need not time out together
        self._contact_at = received_at
        partner = others[0] if len(others) == 1 else None
        if partner != self._partner:
            self._partner = partner
            self._listed_at = -math.inf  # it may be reached through a network that has just come up
        if partner is not None:
            self._path = self._engine.with_peers(lambda peers, _: peers.path_to(partner))

    def _extend_offline_period(self) -> None:
        """Make sure that a connection which comes and goes between two polls does not count as being back."""
        now = self._clock()
        if self.is_offline and now - self._contact_at > POLL_S:
            self._offline_since = now
            self.keep_waiting()

    async def _check_networks(self) -> None:
        now = self._clock()
        is_counting_down = (self._silence_s() or 0.0) > SILENT_S
        is_about_to_pause = SILENT_S / 2 < now - self._contact_at < LIST_S
        if not (is_counting_down or is_about_to_pause or self.is_offline) and now - self._listed_at < LIST_S:
            return
        self._listed_at = now
        networks = await self._list_networks(is_counting_down)
        if networks is None:
            self.keep_waiting()
        elif networks != self._networks and not self._engine.is_stopped:
            self._on_networks_changed(networks)

    def _on_networks_changed(self, networks: Networks) -> None:
        before = self._networks or networks
        self._networks = networks
        has_lost_address = not before.addresses <= networks.addresses
        if has_lost_address:
            self.keep_waiting()
        # A VPN keeps its address without a network. A mobile connection looks the same, but loses nothing.
        if not networks.addresses or (has_lost_address and not networks.has_lan):
            self._offline_since = self._clock()
        elif networks.has_lan:
            self._offline_since = None
        if not networks.addresses <= before.addresses:
            self._context.loop.with_peers(self._reconnect)

    def _reconnect(self, peers: Peers, now: float) -> None:
        """Skip the handshakes' backoff, which has grown while this computer was offline."""
        for member in self._presence.members:
            peers.hurry(member.id, now)

    def _check_relay(self) -> None:
        """Only a relay can show that this computer still reaches the internet."""
        silence_s = self._silence_s()
        if silence_s is None or silence_s <= SILENT_S:
            return
        if isinstance(self._path, Address) and self._networks and self._networks.is_local(self._path.ip):
            return

        def is_responding(peers: Peers, now: float) -> bool:
            relay = peers.relay_server
            return relay is not None and min(relay.probe(now), silence_s) < RELAY_SILENT_S

        if not self._context.loop.with_peers(is_responding):
            self.keep_waiting()
