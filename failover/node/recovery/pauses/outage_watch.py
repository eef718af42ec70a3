"""Finds out whether an outage is this computer's own, and lets one of two computers continue after a delay.

Two computers cannot prove that the other has stopped. However, the one that has lost its network or was frozen
usually knows that, and waits. The other can then continue alone, and the first rejoins it with nothing to lose.

This module gathers the facts, and `countdown` decides.

A *disturbance* is any sign that this computer may have caused the silence. A member continues only if it has had a
leader, and contact with its partner, since the last disturbance. Starting counts as one.
"""

import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

import trio

from failover.errors import LossNotAccepted, Refused, UsageError
from failover.ids import MemberId, short
from failover.net.addresses import Address, AnyAddress
from failover.net.interfaces import Networks
from failover.net.peers import Peers
from failover.node.membership.presence import POLL_INTERVAL_S, Presence
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.interruption import Outage, describe_disks
from failover.node.recovery.pauses.continuation import Continuation
from failover.node.recovery.pauses.countdown import Facts, Wait, decide
from failover.node.recovery.pauses.stall_watch import StallWatch
from failover.node.runtime.context import NodeContext
from failover.raft.core import Core
from failover.util.trio_tools import ki_protected

DELAY_MIN_S = 3.0
"""A shorter delay would end before a computer has noticed its own outage."""
DELAY_MAX_S = 86_400.0
POLL_S = POLL_INTERVAL_S
LIST_S = 2.0
"""The interval between listings of the networks while no pause or countdown depends on them."""
LATE_HEARTBEAT_S = 0.15
"""A longer silence may be the start of a pause, whose first message must already name a lost network."""
SILENT_S = 0.5
FROZEN_S = 2.0
"""A longer gap between two polls shows that this process was frozen or asleep."""
BACKLOG_S = 0.5
"""Datagrams that are read this soon after a disturbance may have waited in the socket, and prove no contact."""
RELAY_SILENT_S = 3.0
"""The relay is pinged every second during a countdown, so this allows for one lost ping."""
UNEXPLAINED = "moves are not being confirmed. Check each computer's disk and network"
UNREACHABLE = "waiting for {} to reconnect"
SLOW_LINK = "{} is still receiving the game over a slow connection"
SLOW_CALL = "{} is still computing the game's next step"
CANCELED_LATER = ". That step is canceled if it takes more than {} s"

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
    """What a member knows about the cause and the end of a pause. `Member.watch_outages` returns it.

    Use it only in the member's event loop.
    """

    def __init__(
        self,
        context: NodeContext,
        presence: Presence,
        generations: Generations,
        list_networks: ListNetworks,
        *,
        stalls: StallWatch | None = None,
        continuation: Continuation | None = None,
        missing_voters: Callable[[], tuple[str, ...]] = tuple,
        reachable: Callable[[frozenset[MemberId]], frozenset[MemberId]] = frozenset,
        name_of: Callable[[MemberId], str] = short,
    ) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._clock = context.loop.clock
        self._presence = presence
        self._generations = generations
        self._list_networks = list_networks
        self._stalls = stalls or StallWatch(context)
        self._continuation = continuation
        self._missing_voters = missing_voters
        self._reachable = reachable
        self._name_of = name_of
        self._is_started = False
        self._delay_s: float | None = None

        self._networks: Networks | None = None
        self._listed_at = -math.inf
        self._offline_since: float | None = None
        self._disturbed_at = math.inf
        self._disturbance = Wait.STARTED
        self._had_leader_at = self._clock()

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
        return self.outage.continues_in_s

    @property
    def outage(self) -> Outage:
        """The current details, for `Interruption.with_outage`."""
        outage = replace(self._find_cause(), is_disk_failing=self._stalls.is_disk_failing)
        if self._engine.view.quorum_loss is None or self._engine.is_stopped or self._generations.is_switching:
            return outage
        can_begin = not self._context.loop.command(Core.recovery_blocker)
        can_continue = (can_begin or self._generations.can_fall_back) and not self._stalls.is_disk_failing
        outage = replace(outage, can_continue=can_continue, lost_entries=self._generations.loss().entries)
        decision = self._decide(lost_entries=outage.lost_entries, can_begin=can_begin)
        if self._generations.can_fall_back:  # the fallback has many of the entries that the download lacks
            outage = replace(outage, lost_entries=0)
        if self._continuation is not None:
            outage = self._continuation.describe(outage)
        if isinstance(decision, Wait):
            return replace(outage, why_no_countdown=decision.value)
        if decision is None:
            return outage
        return replace(outage, continues_in_s=decision, problem="")  # the partner's disk must not hide a countdown

    def keep_waiting(self) -> None:
        """Cancel the countdown. The next outage starts a new one."""
        self._record_disturbance(Wait.CHOSEN)

    def _find_cause(self) -> Outage:
        missing = self._missing_voters()
        if not self._stalls.is_stalled:
            return Outage(missing, self.is_offline)
        if slow_call := self._stalls.slow_call:
            host, report = slow_call
            computer = "this computer" if host == self._context.me else f"{self._name_of(host)}'s computer"
            limit = CANCELED_LATER.format(report.limit_s) if report.is_cancelable else ""
            return Outage((), self.is_offline, problem=SLOW_CALL.format(computer) + limit)
        if self._stalls.is_disk_failing:
            return Outage((), self.is_offline, problem=describe_disks(()))
        failing = tuple(map(self._name_of, self._stalls.failing_voters))
        if failing and not missing:
            return Outage(failing, self.is_offline, problem=describe_disks(failing))
        if self._engine.view.quorum_loss is not None:
            return Outage(missing, self.is_offline)
        catching_up = self._stalls.catching_up
        if self._context.me in catching_up:
            return Outage((), self.is_offline, problem=SLOW_LINK.format("this computer"))
        if catching_up:
            name = self._name_of(catching_up[0])
            return Outage((name,), self.is_offline, problem=SLOW_LINK.format(f"{name}'s computer"))
        if unreachable := self._unreachable_voters():  # long timeouts report the quorum loss only after the stall
            return Outage(unreachable, self.is_offline, problem=UNREACHABLE.format(", ".join(unreachable)))
        return Outage((), self.is_offline, problem=UNEXPLAINED)

    def _unreachable_voters(self) -> tuple[str, ...]:
        """Return the names of the unreachable voters, if the others are too few to elect a leader."""
        view = self._engine.view
        if view.leader is not None or view.membership is None:
            return ()
        voters = view.membership.all_voters
        reachable = self._reachable(voters)
        if view.membership.has_quorum(reachable):
            return ()
        return tuple(map(self._name_of, sorted(voters - reachable)))

    def _decide(self, *, lost_entries: int, can_begin: bool) -> float | Wait | None:
        if self._delay_s is None:
            return None
        partner = self._partner
        membership = self._engine.view.membership
        facts = Facts(
            delay_s=self._delay_s,
            paused_s=self._clock() - self._had_leader_at,
            disturbance=self._disturbance if self._is_disturbed else None,
            has_partner=partner is not None,
            partner_has_quorum=membership is None or (partner is not None and membership.has_quorum([partner])),
            silence_s=self._silence_s(),
            is_disk_failing=self._stalls.is_disk_failing,
            lost_entries=lost_entries,
            can_begin=can_begin,
        )
        return decide(facts)

    @property
    def _is_disturbed(self) -> bool:
        return self._contact_at <= self._disturbed_at + BACKLOG_S

    def _record_disturbance(self, reason: Wait) -> None:
        if not self._is_disturbed:
            self._disturbance = reason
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
            was_offline = self.is_offline
            await self._check_networks()
            if self._engine.is_stopped:
                break
            now = self._clock(), unix_time()
            if any(after - before > FROZEN_S for before, after in zip(polled_at, now, strict=True)):
                self._record_disturbance(Wait.FROZEN)
            polled_at = now
            self._stalls.poll(POLL_S)
            if self._continuation is not None:
                self._continuation.poll()
            self._record_contact()
            self._extend_offline_period()
            self._check_relay()
            if self._is_blocked or self.is_offline != was_offline:
                self._context.lifecycle.notify_status()
                if self._delay_s is not None and self.continues_in_s == 0:
                    self._continue_alone()
            await self._presence.polled.wait()
        while not self._context.lifecycle.is_over.is_set():  # a full disk can hold up the start of a rejoin
            self._stalls.poll(POLL_S)
            self._context.lifecycle.notify_status()
            await trio.sleep(POLL_S)

    @property
    def _is_paused(self) -> bool:
        """Whether the application watches outages, and is being shown a pause."""
        return self._is_started and (self._engine.view.quorum_loss is not None or self._stalls.is_stalled)

    @property
    def _is_blocked(self) -> bool:
        """Whether commits may be blocked. The details in `outage` then change with time."""
        is_quorum_lost = self._engine.view.quorum_loss is not None
        return is_quorum_lost or self._stalls.is_stalled or self._stalls.is_disk_failing

    def _continue_alone(self) -> None:
        # The heartbeat thread can change the facts after the decision. The next decision then has the reason.
        with suppress(Refused, LossNotAccepted):
            self._generations.begin(accept_loss=False)
            self._partner = None

    def _silence_s(self) -> float | None:
        """Return how long the partner has been unresponsive, or None if this generation has no partner."""
        if self._partner is None or (received_at := self._engine.last_heard(self._partner)) is None:
            return None
        return self._clock() - received_at

    def _may_count_down(self) -> bool:
        """Return whether a countdown may be running, so that this computer must check its own connection."""
        return self._delay_s is not None and not self._is_disturbed and (self._silence_s() or 0.0) > SILENT_S

    def _connected_peers(self) -> list[MemberId]:
        return [each.id for each in self._presence.members if each.is_connected and each.id != self._context.me]

    def _last_received_at(self, peers: list[MemberId]) -> float:
        return max((self._engine.last_heard(each) or -math.inf for each in peers), default=-math.inf)

    def _record_contact(self) -> None:
        if self._engine.view.leader is None:
            return
        self._had_leader_at = self._clock()
        others = self._connected_peers()
        received_at = self._last_received_at(others)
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
            self._record_disturbance(Wait.NETWORK_LOST)

    def _must_watch_networks(self, now: float) -> bool:
        """Return whether to list the networks at every poll."""
        if self.is_offline:
            return True
        if now - self._contact_at >= LIST_S:
            return False
        # Which of two computers continues depends on even a brief loss, and on whether contact has followed it.
        if self._delay_s is not None and self._partner is not None:
            return True
        return now - self._last_received_at(self._connected_peers()) > LATE_HEARTBEAT_S

    async def _check_networks(self) -> None:
        now = self._clock()
        is_counting_down = self._may_count_down()
        if not (is_counting_down or self._must_watch_networks(now)) and now - self._listed_at < LIST_S:
            return
        self._listed_at = now
        networks = await self._list_networks(is_counting_down)
        if networks is None:
            self._record_disturbance(Wait.NETWORK_UNKNOWN)
        elif networks != self._networks and not self._engine.is_stopped:
            self._on_networks_changed(networks)

    def _on_networks_changed(self, networks: Networks) -> None:
        before = self._networks or networks
        self._networks = networks
        has_lost_address = not before.addresses <= networks.addresses
        if has_lost_address:
            self._record_disturbance(Wait.NETWORK_LOST)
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
        if silence_s is None or not self._may_count_down():
            return
        if isinstance(self._path, Address) and self._networks and self._networks.is_local(self._path.ip):
            return

        def is_responding(peers: Peers, now: float) -> bool:
            relay = peers.relay_server
            return relay is not None and min(relay.probe(now), silence_s) < RELAY_SILENT_S

        if not self._context.loop.with_peers(is_responding):
            self._record_disturbance(Wait.NO_RELAY)
