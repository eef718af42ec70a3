"""Forwards join requests to the host, and relays the host's decisions back to the joiners."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

import trio

from failover.errors import FailoverError, Refused
from failover.ids import MemberId
from failover.messages import (
    WIRE,
    JoinAccepted,
    JoinAsWitness,
    JoinPaused,
    JoinPending,
    JoinRefused,
    JoinRequest,
    RejoinAccepted,
    RejoinRequest,
)
from failover.net.frames import MESSAGE_SIZE_MAX
from failover.node.membership.admission import REASON_SIZE_MAX
from failover.node.requests.client import RequestClient, Undecided
from failover.node.requests.reads import ReadBarriers
from failover.node.runtime.context import NodeContext
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import Admit, AdmitWitness, MemberInfo, Readmit
from failover.util.trio_tools import ki_protected

JOINERS_MAX = 16


@ki_protected
class Joiners:
    """Handles the joiners that contact this member. `is_paused` returns whether its player sees a pause."""

    def __init__(
        self, context: NodeContext, requests: RequestClient, reads: ReadBarriers, is_paused: Callable[[], bool]
    ) -> None:
        self._is_paused = is_paused
        self._context = context
        self._requests = requests
        self._reads = reads
        self._pending: dict[MemberId, JoinRequest] = {}
        """The latest request of each joiner whose admission the host is deciding."""

    def on_request(self, joiner: MemberId, request: JoinRequest) -> None:
        """Handle a join request, which may be a retransmission."""
        cluster_info = self._context.replica.cluster_info
        if isinstance(request, RejoinRequest):
            self._forward(joiner, request)
        elif cluster_info is not None and joiner in cluster_info.members:
            self.accept(joiner, cluster_info)
        elif cluster_info is not None and joiner in cluster_info.former:
            self._forward(joiner, request)  # a member that was left behind needs no invite
        elif not self._context.loop.with_peers(lambda peers, _: peers.holds_invite(joiner, request.invite)):
            self._send(
                joiner, JoinRefused("the join request's invite does not match the ticket that was used to connect")
            )
        elif self._is_paused() and not isinstance(request, JoinAsWitness):
            # A forwarded request would outlive the joiner's attempt, and give it a place once the game resumes.
            self._send(joiner, JoinPaused(self._context.loop.engine.view.quorum_loss is not None))
        else:
            self._forward(joiner, request)

    def _forward(self, joiner: MemberId, request: JoinRequest) -> None:
        if joiner in self._pending:
            self._pending[joiner] = request
        elif len(self._pending) < JOINERS_MAX:
            self._pending[joiner] = request
            self._context.nursery.start_soon(self._forward_to_host, joiner, request)

    async def _forward_to_host(self, joiner: MemberId, request: JoinRequest) -> None:
        info = MemberInfo(joiner, request.name, request.addresses[:8], request.versions)
        kind = AdmitWitness if isinstance(request, JoinAsWitness) else Admit
        try:
            if isinstance(request, RejoinRequest):
                await self._readmit(info, request)
                return
            await self._requests.act(kind(info, request.invite))
        except Refused as error:
            # The joiner may have restarted with another ticket or version, to which the refusal does not apply.
            if self._pending[joiner] == request:
                self._send(joiner, JoinRefused(str(error)[:REASON_SIZE_MAX]))
        except Undecided:
            self._send(joiner, JoinPending())
        except FailoverError:
            pass  # send no reply; the joiner will retransmit its request
        else:
            cluster_info = self._context.replica.cluster_info
            if cluster_info is not None and joiner in cluster_info.members:
                self.accept(joiner, cluster_info)
        finally:
            del self._pending[joiner]

    async def _readmit(self, info: MemberInfo, request: RejoinRequest) -> None:
        context = self._context
        await self._requests.act(Readmit(info, request.invite, request.is_witness))
        with trio.move_on_after(context.settings.request_timeout_s):
            await self._reads.barrier()
            assert context.replica.cluster_info is not None
            term, index = context.loop.engine.view.term, context.replica.applied_index
            wrap = partial(RejoinAccepted, request.invite, term, index)
            self.accept(info.member, context.replica.cluster_info, wrap)

    def accept(
        self,
        joiner: MemberId,
        cluster_info: ClusterInfo,
        wrap: Callable[[JoinAccepted], object] = lambda answer: answer,
    ) -> None:
        """Send the current secrets and members to a joiner that is a member."""
        answer = JoinAccepted(
            cluster_info.secrets[:1],
            cluster_info.generation,
            tuple(info for info in self._context.active_members().values() if info.member != joiner),
            cluster_info.version,
            cluster_info.level,
        )
        # Omit members until the message fits. The joiner learns about the omitted members from the log later.
        while len(WIRE.encode(wrap(answer))) > MESSAGE_SIZE_MAX:
            answer = replace(answer, members=answer.members[:-1])
        self._send(joiner, wrap(answer))

    def _send(self, joiner: MemberId, message: object) -> None:
        self._context.loop.with_peers(lambda peers, now: peers.send_to_joiner(joiner, message, now))
