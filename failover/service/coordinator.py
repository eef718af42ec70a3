"""Decides which machine of a service runs the command, and keeps the machines informed about each other.

Raft elects the host without regard to commands. The coordinator adds one rule: a host that cannot run the command
hands over to a voter that can. The rule affects only availability, because the lease alone keeps two copies from
running at once.
"""

import logging
import math
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import NoReturn

import trio
from prometheus_client.core import Metric

import failover
from failover.machines.service.state import PAUSED, ServiceView
from failover.service import health
from failover.service.command_runner import CommandRunner
from failover.service.metrics import service_metrics
from failover.service.reports import (
    FAILED,
    NO_COMMAND,
    STOPPED,
    Order,
    OrderAnswer,
    Report,
    decode,
    encode,
    shorten,
)
from failover.util.trio_tools import open_unwrapping_nursery

log = logging.getLogger("failover")

POLL_INTERVAL_S = 0.2
REPORT_INTERVAL_S = 1.0
"""Seconds between two reports, unless the command's state changes earlier."""
ORDER_TIMEOUT_S = 5.0
HAND_OVER_TIMEOUT_S = 3.0
"""If the host still has its role this many seconds after a hand-over began, it starts its command again."""
REMOVAL_TIMEOUT_S = 5.0
"""If a host has not been removed this many seconds after stopping its command for that, it starts it again."""
NOT_HOSTING = "the host has just changed; try again"
VOTERS_STEADY_S = 3.0
"""A machine that has just been killed still counts as connected for up to this many seconds."""


class Coordinator:
    """Connects a machine's `CommandRunner`, if it has one, with its member and with the other machines."""

    def __init__(self, name: str, size: int, runner: CommandRunner | None) -> None:
        """Create one machine's coordinator. `name` and `size` are the cluster's name and number of machines."""
        self.name = name
        self.size = size
        self.is_ready = False
        """Whether this machine has caught up and holds its share of the votes, so that another may restart."""
        self._runner = runner
        self._member: failover.Member | None = None
        self._reports: dict[failover.MemberId, tuple[float, Report]] = {}
        """The latest report from each other member, with its time of arrival."""
        self._seen_at: dict[failover.MemberId, float] = {}
        """When each member was last connected, or first listed if it has not been connected since then."""
        self._answers: dict[bytes, str | None] = {}
        """The host's answer to each order that this machine is waiting for, or None until the answer arrives."""
        self._accepted = b""
        """The ID of the latest order that this machine has accepted, so that a retransmission has no effect."""
        self._hosting: trio.Nursery | None = None
        if runner is not None:
            runner.is_paused = self.is_paused

    @property
    def member(self) -> failover.Member:
        """The member that was passed to `run`."""
        assert self._member is not None
        return self._member

    def is_paused(self) -> bool:
        """Return whether an administrator has paused the service."""
        state = self.member.state
        assert isinstance(state, ServiceView)
        return PAUSED in state.topics

    def own_report(self) -> Report:
        """Return the state of this machine's command."""
        return self._runner.report() if self._runner is not None else Report()

    def report_of(self, member: failover.MemberId) -> Report | None:
        """Return the last known state of a machine's command, or None if that machine has sent no report."""
        if member == self.member.id:
            return self.own_report()
        if member not in self._reports:
            return None
        arrived_at, report = self._reports[member]
        age_s = trio.current_time() - arrived_at
        check_ago_s = None if report.check_ago_s is None else report.check_ago_s + age_s
        return replace(report, state_s=report.state_s + age_s, check_ago_s=check_ago_s)

    def down_s(self, member: failover.MemberId) -> float:
        """Return how long this machine has seen `member` as disconnected, in seconds."""
        return trio.current_time() - self._seen_at.get(member, trio.current_time())

    def assess(self, status: failover.Status) -> health.Health:
        """Assess the service as a whole."""
        return health.assess(self.name, self.size, status, self.report_of, is_paused=self.is_paused())

    def state_if_down(self) -> str | None:
        """Return None if the service is up, and otherwise the state of this machine's command."""
        return None if self.assess(self.member.status()).is_up else self.own_report().state

    def metrics(self, status: failover.Status) -> Iterable[Metric]:
        """Return the Prometheus metrics of the service and of this machine's command."""
        return service_metrics(self.assess(status), self.own_report())

    def fitness(self) -> int | None:
        """Rank this machine last as a host if it cannot run the command and another machine can."""
        others_can = any(report.can_run for _, report in self._reports.values())
        return 1 if others_can and not self.own_report().can_run else None

    # --- tasks of every machine ---

    async def run(
        self, member: failover.Member, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED
    ) -> None:
        """Exchange reports with the other machines, and track this machine's readiness, until canceled."""
        self._member = member
        task_status.started()
        try:
            async with open_unwrapping_nursery() as nursery:
                nursery.start_soon(self._send_reports)
                nursery.start_soon(self._await_readiness)
                async for message in member.unreliable():
                    self._on_message(message.sender, decode(message.body))
        except* failover.Closed:  # the caller learns the reason from the member's events
            pass
        finally:
            self.is_ready = False

    async def _send_reports(self) -> NoReturn:
        sent, due_at = None, -math.inf
        while True:
            now, members, report = trio.current_time(), self.member.status().members, self.own_report()
            self._seen_at = {
                each.member: now if each.is_connected else self._seen_at.get(each.member, now) for each in members
            }
            self._reports = {member: each for member, each in self._reports.items() if member in self._seen_at}
            current = (report.state, [(each.member, each.is_connected, each.is_host) for each in members])
            if current != sent or now >= due_at:
                sent, due_at = current, now + REPORT_INTERVAL_S
                self.member.send_unreliable(encode(report), "all")
            await trio.sleep(POLL_INTERVAL_S)

    def _on_message(self, sender: failover.MemberId, message: object) -> None:
        match message:
            case Report():
                self._reports[sender] = trio.current_time(), message
            case Order():
                answer = OrderAnswer(message.id, shorten(self._accept(message)))
                self.member.send_unreliable(encode(answer), sender)
            case OrderAnswer() if message.id in self._answers:
                self._answers[message.id] = message.refusal

    async def _await_readiness(self) -> None:
        """Set `is_ready` once this machine votes or is not needed as a voter, and has the current state."""
        unneeded_at = math.inf
        while not self.is_ready:
            await trio.sleep(POLL_INTERVAL_S)
            now, voters = trio.current_time(), [each for each in self.member.status().members if each.votes]
            is_spare = 0 < len(voters) < self.size and all(each.is_connected for each in voters)
            unneeded_at = min(unneeded_at, now + VOTERS_STEADY_S) if is_spare else math.inf
            if now >= unneeded_at or any(each.member == self.member.id for each in voters):
                with suppress(failover.NotHost, failover.OutcomeUnknown), trio.move_on_after(ORDER_TIMEOUT_S):
                    await self.member.read_barrier()
                    self.is_ready = True

    # --- planned changes ---

    async def hand_over(self, to: failover.MemberId | None) -> None:
        """Have the host stop its command, with the full grace period, and then hand over.

        Returns as soon as the host has begun. Raises NotHost if there is no host, and Refused if there is no
        machine to hand over to.
        """
        host = self.member.status().host
        if host is None or self.report_of(host) is None:  # a host that is embedded in a program takes no orders
            await self.member.hand_over(to)
        else:
            await self._order(Order(_new_order_id(), True, to))

    async def restart(self) -> None:
        """Have the host stop its command, with the full grace period, and then start it again unless paused."""
        await self._order(Order(_new_order_id(), False))

    async def prepare_removal(self, member: failover.MemberId) -> None:
        """If `member` runs the command, have it stop the command with the full grace period, and wait for that.

        A removed host loses its lease, so its supervisor would otherwise kill the command early.
        """
        status, report = self.member.status(), self.report_of(member)
        is_only_voter = sum(each.votes for each in status.members) == 1  # its removal will be refused
        if member != status.host or is_only_voter or report is None or report.state == NO_COMMAND:
            return
        try:
            await self._order(Order(_new_order_id(), True, is_removal=True))
        except failover.NotHost, failover.Refused:
            return  # the host has failed or changed, which must not block its removal
        while self.member.status().host == member and (report := self.report_of(member)) is not None:
            if report.state == STOPPED:
                return
            await trio.sleep(POLL_INTERVAL_S)

    async def _order(self, order: Order) -> None:
        host = self.member.status().host
        if host is None:
            raise failover.NotHost("there is currently no host")
        self._answers[order.id] = self._accept(order) if host == self.member.id else None
        try:
            with trio.move_on_after(ORDER_TIMEOUT_S):
                while self._answers[order.id] is None:
                    self.member.send_unreliable(encode(order), host)
                    await trio.sleep(POLL_INTERVAL_S)
        finally:
            refusal = self._answers.pop(order.id)
        if refusal is None:
            raise failover.NotHost("the host did not respond; it may have failed, or be embedded in a program")
        if refusal:
            raise failover.NotHost(refusal) if refusal == NOT_HOSTING else failover.Refused(refusal)

    def _accept(self, order: Order) -> str:
        """Start executing an order. Return why that is impossible, or "" on success."""
        if order.id == self._accepted:
            return ""
        if self._hosting is None:
            return NOT_HOSTING
        successor = None
        if order.is_hand_over and not order.is_removal:
            if order.to == self.member.id:
                return ""
            successors = [each for each in self._successors() if order.to in (None, each)]
            if not successors:
                return (
                    "cannot hand over: the new host must be a connected voter, and have a command that has not "
                    "failed recently if other machines have one"
                )
            successor = successors[0]
        elif self._runner is None:
            return "the host has no command to restart"
        self._accepted = order.id
        self._hosting.start_soon(self._execute, successor, order.is_removal)
        return ""

    async def _execute(self, successor: failover.MemberId | None, is_removal: bool) -> None:
        """Stop the command, and hand over to `successor` unless it is None. Losing the host role cancels this."""
        try:
            if self._runner is not None:
                purpose = "removal" if is_removal else "hand-over" if successor else "restart"
                log.info("stopping %s for a %s", self._runner.name, purpose)
                await self._runner.hold()
            if successor is not None:
                await self._transfer(successor)
            elif is_removal:
                await trio.sleep(REMOVAL_TIMEOUT_S)
        finally:
            if self._runner is not None:
                self._runner.release()

    async def _transfer(self, successor: failover.MemberId) -> None:
        with suppress(failover.NotHost):
            await self.member.hand_over(successor)
            await trio.sleep(HAND_OVER_TIMEOUT_S)
        log.warning("the hand-over failed, so this machine remains the host")

    def _successors(self) -> list[failover.MemberId]:
        """Return the machines to which this host may hand over, best first.

        A member without a report, such as one that is embedded in a program, is assumed to be able to host.
        """
        status = self.member.status()
        ranks = {member: rank for rank, member in enumerate(status.next_hosts)}
        voters = [each.member for each in status.members if each.votes and each.is_connected and not each.is_host]
        if any(report.state != NO_COMMAND for report in (self.own_report(), *self._reported())):
            voters = [each for each in voters if (report := self.report_of(each)) is None or report.can_run]
        return sorted(voters, key=lambda member: ranks.get(member, len(ranks)))

    def _reported(self) -> list[Report]:
        return [report for _, report in self._reports.values()]

    # --- the host's tasks ---

    async def serve(self, host: failover.Host) -> None:
        """Act as the host: propose every request, and run the command. Pass this method to `open_member`."""
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(_propose_all, host)
            # A member can become the host before `open_member` has returned.
            while self._member is None:  # noqa: ASYNC110 - only at startup
                await trio.sleep(0.01)
            if self._runner is not None:
                nursery.start_soon(self._runner.keep_running, host)
            self._hosting = nursery
            try:
                await self._step_aside()
            finally:
                self._hosting = None

    async def _step_aside(self) -> NoReturn:
        """Hand over whenever this host cannot run the command and another voter can."""
        while True:
            own = self.own_report()
            if not own.can_run:
                # Without a command, hand over only to a machine that is known to have one. Otherwise, machines
                # that have not exchanged reports yet would pass the role around.
                able = [each for each in self._successors() if own.state == FAILED or self._has_command(each)]
                if able:
                    log.info("handing over to a machine that can run the command")
                    await self._transfer(able[0])
                    await trio.sleep(REPORT_INTERVAL_S)
            await trio.sleep(POLL_INTERVAL_S)

    def _has_command(self, member: failover.MemberId) -> bool:
        return (report := self.report_of(member)) is not None and report.state != NO_COMMAND


async def _propose_all(host: failover.Host) -> None:
    """Propose every incoming request to the Raft log. Validation is left to the state machine."""
    async for request in host.requests():
        await request.propose()


def _new_order_id() -> bytes:
    return failover.Surroundings().entropy(16)
