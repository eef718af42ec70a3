"""Verifies the answers to this member's inquiries, and executes the steps that `return_rules` chooses."""

import hmac
import math
from dataclasses import replace
from functools import partial

from failover.encoding.displayed_text import displayed_name
from failover.events import GenerationMet
from failover.ids import Generation, MemberId, mutable
from failover.messages import InquiryAnswer, JoinAccepted, Lineage, Standing, Waiting
from failover.net.secrets import Secrets
from failover.node.bootstrap.join_client import store_secrets
from failover.node.bootstrap.rejoin import RejoinAsJoiner
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.forks import fork_rules, leaving
from failover.node.recovery.forks.fork_rules import Comparison, MeetingTimers, Typed
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.forks.histories import Histories
from failover.node.recovery.forks.inquiries import ROUTE_TIMEOUT_S, Inquiries, Route
from failover.node.recovery.forks.key_trust import KeyTrust
from failover.node.recovery.forks.return_rules import AnswerFacts, Step, next_step
from failover.node.recovery.forks.standings import membership_proof
from failover.node.runtime.context import NodeContext
from failover.state.log_records import MemberInfo

UNNAMED = "Another player"
OBSTACLE_S = 20.0
"""How long an obstacle outlasts its last report. A paused member asks again sooner than that."""


@mutable
class _Answered:
    """A peer's latest answer, and what this member has made of it."""

    member: MemberId
    name: str
    route: Route
    standing: Standing
    lineage: Lineage
    is_verified: bool
    since: float
    timers: MeetingTimers = MeetingTimers()
    step: Step = Step.WAIT
    kicked: tuple[str, ...] = ()
    """The value in the latest `GenerationMet` event."""
    is_newer: bool = False
    """Whether the peer's log has all of this member's play, and more entries."""

    @property
    def generation(self) -> Generation:
        return self.lineage.line[0].generation


class GameReturn:
    """Leads this member back into a game that `GameSearch` has found, or reports why that is not possible."""

    def __init__(
        self,
        context: NodeContext,
        directory: PeerDirectory,
        generations: Generations,
        meetings: GenerationMeetings,
        inquiries: Inquiries,
        trust: KeyTrust,
    ) -> None:
        self._context = context
        self._engine = context.loop.engine
        self._directory = directory
        self._generations = generations
        self._meetings = meetings
        self._inquiries = inquiries
        self._histories = Histories(context, generations)
        self._trust = trust
        self._answered: dict[MemberId, _Answered] = {}
        self._paused_peers: dict[MemberId, tuple[str, float]] = {}
        """The name of each member of this generation that has answered without a host, and when it last did."""
        self._waiting_at: dict[MemberId, float] = {}
        """When each peer in `_answered` last reported that it is paused, and that its player could continue."""
        self._obstacle = ""
        self._obstacle_until = -math.inf
        self.is_turned_away = False
        """Whether the game that the player has asked for would admit them only with a new key."""

    @property
    def obstacle(self) -> str:
        """Why this member cannot return to a game that is answering, as a clause for the player, or ""."""
        return self._obstacle if self._context.loop.clock() < self._obstacle_until else ""

    @property
    def has_found_host(self) -> bool:
        """Whether a peer that has a host is answering, is believed, and is in a game that the player wants."""
        leads_to = self._meetings.typed_game.leads_to
        believed = (each for each in self._answered.values() if each.is_verified or each.route.is_typed)
        hosted = (each.generation for each in believed if each.lineage.has_host)
        return any(leads_to(each) in (Typed.NOTHING, Typed.THEIRS) for each in hosted)

    @property
    def paused_newcomer(self) -> str:
        """The name of a paused peer whose admission this member's log lacks, or ""."""
        now = self._context.loop.clock()
        for member, (name, answered_at) in self._paused_peers.items():
            is_present = self._meetings.is_in_contact(member) or now - answered_at < OBSTACLE_S
            if is_present and member not in self._engine.view.members:
                return name
        return ""

    @property
    def newer_strangers(self) -> tuple[str, ...]:
        """The names of the paused peers that have a newer copy, but cannot connect as members.

        Each knows this member, which does not know it. Two peers therefore never wait for each other.
        """
        return tuple(each.name for each in self._answered.values() if self._is_newer_stranger(each))

    def _is_newer_stranger(self, peer: _Answered) -> bool:
        waited_s = self._context.loop.clock() - self._waiting_at.get(peer.member, -math.inf)
        is_stranger = not (self._meetings.is_relative(peer.member) or self._directory.has_departed(peer.member))
        return peer.is_verified and peer.is_newer and is_stranger and waited_s < ROUTE_TIMEOUT_S

    def on_waiting(self, sender: MemberId) -> None:
        """Handle the `Waiting` message that follows the answer of a paused room, and return it if it matters."""
        if (peer := self._answered.get(sender)) is not None:
            self._waiting_at[sender] = self._context.loop.clock()
            if self._is_newer_stranger(peer) and self._meetings.no_quorum_s is not None:
                self._context.loop.with_peers(lambda peers, now: peers.send_as_joiner(sender, Waiting(None), now))

    def on_older_lineage(self, sender: MemberId) -> None:
        """Explain why this member cannot follow a peer that sends no `Lineage`."""
        info = self._directory.info(sender).sanitized()
        is_outdated = info.versions.newest < self._context.replica.versions.newest
        if is_outdated and self._meetings.generation_of(sender) is None:
            self._set_obstacle(f"{info.name} has an older version of the game, and must update it")

    def has_found(self, generation: Generation) -> bool:
        """Return whether any peer is answering from a generation."""
        return any(each.generation == generation for each in self._answered.values())

    def has_answered(self, member: MemberId) -> bool:
        """Return whether a peer has reported this member's standing."""
        return member in self._answered

    def generation_of(self, member: MemberId) -> Generation | None:
        """Return the generation from which a peer is answering, if any."""
        return self._answered[member].generation if member in self._answered else None

    def is_awaited(self, member: MemberId) -> bool:
        """Return whether the player is being asked about joining a peer, or is waiting for its game."""
        return member in self._answered and self._answered[member].step in (Step.ASK, Step.REPORT_PAUSE)

    def forget_unresponsive(self) -> None:
        """Drop the answers of the peers that are no longer being asked, and end their splits."""
        for peer in list(self._answered.values()):
            if not self._inquiries.is_answering(peer.member):
                self._set_step(peer, Step.WAIT)
                del self._answered[peer.member]
                self._waiting_at.pop(peer.member, None)

    def on_answer(self, sender: MemberId, answer: InquiryAnswer) -> None:
        """Record a peer's answer, and take the next step."""
        route = self._inquiries.route_to(sender)
        if route is None:
            return
        now = self._context.loop.clock()
        self._inquiries.record_answer(sender, now)
        if answer.lineage is None or not answer.lineage.line or not self._meetings.is_settled:
            return
        name = displayed_name(answer.name) or UNNAMED
        is_verified = self._verify(sender, answer)
        peer = _Answered(sender, name, route, Standing(answer.standing), answer.lineage, is_verified, now)
        if (last := self._answered.get(sender)) is not None:
            if (last.generation, last.is_verified) == (peer.generation, peer.is_verified):
                peer = replace(peer, since=last.since, timers=last.timers, step=last.step, kicked=last.kicked)
            else:
                self._set_step(last, Step.WAIT)
        self._answered[sender] = peer
        if is_verified:  # an ordinary connection is better, if it is possible after all
            self._context.loop.with_peers(lambda peers, now: peers.hurry(sender, now))
        self._take_step(peer, now)

    def _verify(self, sender: MemberId, answer: InquiryAnswer) -> bool:
        if self._is_known(sender) and not answer.is_unverified:
            return True
        # A member that was removed knows the older versions.
        expected = membership_proof(self._newest_secrets(), sender, self._context.me)
        return any(hmac.compare_digest(each, expected) for each in answer.proofs)

    def _is_known(self, sender: MemberId) -> bool:
        return self._meetings.is_relative(sender) and self._trust.includes(sender)

    def _newest_secrets(self) -> Secrets:
        return self._engine.with_peers(lambda peers, _: peers.secrets[0])

    def _take_step(self, peer: _Answered, now: float) -> None:
        comparison = self._compare(peer)
        meeting = self._meetings.facts_about(peer.lineage, comparison)
        decision = fork_rules.decide(meeting, peer.timers, now)
        peer.timers = decision.timers
        peer.is_newer = not comparison.needs_consent and peer.lineage.line[0].index > comparison.matched
        self._set_step(peer, next_step(self._facts_about(peer, now), meeting, decision))
        if peer.step is Step.JOIN and leaving.stop_if_log_ends_at(self._engine, comparison.end):
            self._leave(peer, comparison)
        elif peer.step is Step.STOP:
            if not self._meetings.typed_game.defers_removal(peer.generation):
                self._context.stop_as_removed()
        elif peer.step is Step.REPORT_REMOVAL:
            self.is_turned_away |= peer.route.is_typed
            self._set_obstacle(
                f"you were removed from {peer.name}'s game. You keep this copy. To join as a new player, enter "
                "that game's current code"
            )
        elif peer.step is Step.REPORT_PAUSE:
            self._set_obstacle(f"{peer.name}'s game, to which the code leads, is waiting for other players")
        elif peer.step is Step.REPORT_UNVERIFIED:
            self._set_obstacle(
                f"this computer cannot verify that {peer.name}'s game continues yours. To join it anyway, close "
                f"the game and enter the code that {peer.name} sees"
            )
        elif peer.step is not Step.WAIT:
            self._set_obstacle("")

    def _compare(self, peer: _Answered) -> Comparison:
        return self._histories.compare(peer.lineage, peer.lineage.departures)

    def _facts_about(self, peer: _Answered, now: float) -> AnswerFacts:
        answered = self._answered.values()
        verified = {each.member for each in answered if each.is_verified and each.generation == peer.generation}
        is_outranked = bool(verified) and not peer.is_verified
        is_asking = peer.step is Step.ASK  # the question must not vanish until a meeting repeats it
        return AnswerFacts(
            standing=peer.standing,
            is_verified=peer.is_verified,
            is_typed=peer.route.is_typed,
            is_same_generation=peer.generation == self._engine.generation,
            has_better_contact=is_outranked or (self._meetings.is_meeting(peer.generation) and not is_asking),
            are_all_there=verified >= {*self._directory.members, *self._directory.former},
            answered_s=now - peer.since,
            is_asking=is_asking,
        )

    def _set_step(self, peer: _Answered, step: Step) -> None:
        was_split = peer.step is Step.ASK
        is_split = step is Step.ASK
        peer.step = step
        if step is Step.CONNECT and not peer.lineage.has_host:
            self._paused_peers[peer.member] = (peer.name, self._context.loop.clock())
        kicked = self._meetings.kicks.after(self._compare(peer).matched) if is_split else ()
        if is_split != was_split or kicked != peer.kicked:
            peer.kicked = kicked
            self._meetings.forget(peer.member)  # its events about this peer must not contradict these
            index = self._compare(peer).shared.index
            event = GenerationMet(
                peer.member,
                peer.generation,
                index,
                has_host=is_split,
                is_split=is_split,
                name=peer.name,
                is_verified=peer.is_verified,
                kicked=kicked,
            )
            is_paused = self._inquiries.is_answering(peer.member) and not peer.lineage.has_host
            self._context.events.put(event if is_split or is_paused else self._meetings.end_of(event))

    def _set_obstacle(self, reason: str) -> None:
        self._obstacle = reason
        self._obstacle_until = self._context.loop.clock() + OBSTACLE_S
        self._context.lifecycle.notify_status()

    def on_accepted(self, sender: MemberId, accepted: JoinAccepted) -> None:
        """Take the secrets and members from a verified peer in this generation."""
        peer = self._answered.get(sender)
        if peer is None or peer.step is not Step.CONNECT or self._inquiries.route_to(sender) is None:
            return
        if not accepted.secrets or accepted.generation != self._engine.generation:
            return
        if accepted.secrets[0].version > self._newest_secrets().version:
            self._directory.add_secrets(accepted.secrets[0])
            secrets = self._engine.with_peers(lambda peers, _: peers.secrets)
            self._engine.writer.run(partial(store_secrets, self._context.storage, secrets), lambda _: None)
        self._directory.on_peer_list(accepted.members)
        for info in accepted.members:
            self._directory.retry(info.member)

    def rejoin(self, generation: Generation) -> bool:
        """Give up this history for `generation`. Return False if the player is not being asked about that one."""
        asking = (each for each in self._answered.values() if each.step is Step.ASK)
        candidates = [each for each in asking if each.generation == generation]
        if not candidates or self._meetings.is_meeting(generation):
            return False
        if not self._generations.is_leaving:
            peer = max(candidates, key=lambda each: each.is_verified)
            self._engine.stop()
            self._leave(peer, self._compare(peer))
        return True

    def _leave(self, peer: _Answered, comparison: Comparison) -> None:
        if not peer.is_verified:  # its claim to have this member's moves must not shorten the archive's life
            comparison = replace(comparison, has_play=True)
        addresses = peer.route.addresses
        contact = MemberInfo(peer.member, "", tuple(map(str, addresses)))
        plan = RejoinAsJoiner(
            rejoin=leaving.plan_rejoin(self._generations, peer.generation, comparison, [contact]),
            credentials=peer.route.credentials,
            is_newcomer=peer.standing is Standing.UNKNOWN,
            is_verified=peer.is_verified,
        )
        leaving.leave(self._context, self._generations, plan, comparison)
