"""Answers a peer's `Inquiry` with its standing in this member's generation. An inquiry changes nothing."""

from dataclasses import replace

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from failover.ids import MemberId
from failover.messages import WIRE, Inquiry, InquiryAnswer, Standing
from failover.net.frames import MESSAGE_SIZE_MAX
from failover.net.secrets import Secrets
from failover.node.membership.joiners import Joiners
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.recovery.forks.key_trust import KeyTrust
from failover.node.runtime.context import NodeContext
from failover.state.cluster_info import ClusterInfo

PROOF_SIZE = 16


def membership_proof(secrets: Secrets, sender: MemberId, recipient: MemberId) -> bytes:
    """Return proof that `sender` knows a `psk`. The channel authenticates both ids, so it cannot be forwarded."""
    label = b"failover membership" + sender + recipient
    return HKDF(SHA256(), PROOF_SIZE, salt=None, info=label).derive(secrets.psk)


class Standings:
    """The responding side of `game_search`."""

    def __init__(
        self,
        context: NodeContext,
        directory: PeerDirectory,
        meetings: GenerationMeetings,
        joiners: Joiners,
        trust: KeyTrust,
    ) -> None:
        self._context = context
        self._directory = directory
        self._meetings = meetings
        self._joiners = joiners
        self._trust = trust

    def on_inquiry(self, sender: MemberId, inquiry: Inquiry) -> None:
        """Send the answer. A member also gets the current secrets and members, as it would for a `JoinRequest`."""
        me = self._context.me
        info = self._directory.current_info if self._meetings.is_settled else None
        # A member that has resumed without a quorum applies nothing, but can describe the log that it has stored.
        is_paused = self._meetings.is_settled and self._meetings.no_quorum_s is not None
        is_known = self._meetings.is_relative(sender) and not self._directory.has_departed(sender)
        can_answer = info is not None or (is_paused and is_known)
        secrets = self._context.loop.engine.with_peers(lambda peers, _: peers.secrets) if can_answer else ()
        answer = InquiryAnswer(
            standing=self._standing_of(sender, info),
            name=self._directory.info(me).name,
            proofs=tuple(membership_proof(each, me, sender) for each in secrets),
            is_unverified=not self._trust.includes(sender),
            lineage=self._meetings.own_lineage(sender, inquiry.generation) if can_answer else None,
        )
        while answer.lineage is not None and len(WIRE.encode(answer)) > MESSAGE_SIZE_MAX:
            answer = replace(answer, lineage=replace(answer.lineage, line=answer.lineage.line[:-1]))
        self._meetings.report_end(sender)
        self._context.loop.with_peers(lambda peers, now: peers.send_to_joiner(sender, answer, now))
        if info is not None and sender in info.members and inquiry.generation == info.generation:
            self._joiners.accept(sender, info)

    def _standing_of(self, peer: MemberId, info: ClusterInfo | None) -> Standing:
        if info is None:
            return Standing.UNDECIDED
        if peer in info.members or peer in info.former:
            return Standing.MEMBER
        if peer in self._context.loop.engine.view.members:  # it is being admitted, or its removal needs its vote
            return Standing.UNDECIDED
        return Standing.REMOVED if peer in info.departed else Standing.UNKNOWN
