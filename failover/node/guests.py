"""Guests ask to join: their requests go to the host, and its answers back to them."""

from __future__ import annotations

from dataclasses import replace

from failover.errors import FailoverError, Refused
from failover.ids import MemberId
from failover.messages import WIRE, JoinAccepted, JoinAsWitness, JoinPending, JoinRefused, JoinRequest
from failover.net.frames import MESSAGE_SIZE_MAX
from failover.node.requests import Requests, Undecided
from failover.node.runtime.context import NodeContext
from failover.node.runtime.trio_tools import unbroken
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import Admit, AdmitWitness, MemberInfo

GUESTS_MAX = 16
REASON_SIZE_MAX = 200


@unbroken
class Guests:
    """Those that ask this member at present."""

    def __init__(self, context: NodeContext, requests: Requests) -> None:
        self._context = context
        self._requests = requests
        self._under_way: set[MemberId] = set()

    def asks(self, guest: MemberId, request: JoinRequest) -> None:
        """A guest asks, maybe not for the first time."""
        cluster_info = self._context.replica.cluster_info
        if cluster_info is not None and guest in cluster_info.members:
            self._accept(guest, cluster_info)
        elif not self._context.loop.peers.may_use(guest, request.invite):
            self._tell(guest, JoinRefused("that is the invite of another ticket"))
        elif guest not in self._under_way and len(self._under_way) < GUESTS_MAX:
            self._under_way.add(guest)
            self._context.nursery.start_soon(self._bring_before_host, guest, request)

    async def _bring_before_host(self, guest: MemberId, request: JoinRequest) -> None:
        info = MemberInfo(guest, request.name, request.addresses[:8], request.versions)
        kind = AdmitWitness if isinstance(request, JoinAsWitness) else Admit
        try:
            await self._requests.act(kind(info, request.invite))
        except Refused as error:
            self._tell(guest, JoinRefused(str(error)[:REASON_SIZE_MAX]))
        except Undecided:
            self._tell(guest, JoinPending())
        except FailoverError:
            pass  # the guest asks again
        else:
            cluster_info = self._context.replica.cluster_info
            if cluster_info is not None and guest in cluster_info.members:
                self._accept(guest, cluster_info)
        finally:
            self._under_way.discard(guest)

    def _accept(self, guest: MemberId, cluster_info: ClusterInfo) -> None:
        answer = JoinAccepted(
            cluster_info.secrets[:1],
            cluster_info.generation,
            tuple(info for info in self._context.active_members().values() if info.member != guest),
            cluster_info.version,
            cluster_info.level,
        )
        while len(WIRE.encode(answer)) > MESSAGE_SIZE_MAX:  # the log brings the others
            answer = replace(answer, members=answer.members[:-1])
        self._tell(guest, answer)

    def _tell(self, guest: MemberId, message: object) -> None:
        with self._context.loop.turns:
            loop = self._context.loop
            loop.peers.send_to_guest(guest, message, loop.clock())
