"""Tests joining and leaving, and the log records that describe membership changes."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from failover.ids import ClusterId, Generation, MemberId
from failover.messages import WIRE, JoinAccepted, JoinRequest
from failover.net.frames import MESSAGE_SIZE_MAX
from failover.node.membership.joiners import Joiners
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import (
    Admit,
    Caller,
    MemberInfo,
    OpenInvite,
    RemoveMember,
    Versions,
)
from tests.support.tally import A, new_replica
from tests.unit.node.support.log_entries import SECRETS, B, C, apply

pytestmark = pytest.mark.virtual_time


def test_a_duplicate_request_from_a_removed_member_is_not_applied_again() -> None:
    """Dissertation, 6.3."""
    replica, machine = new_replica()
    apply(replica, None, Admit(MemberInfo(B, "b", ()), b""), A, B)
    apply(replica, Caller(B, 1, 1, 1), b"once")
    apply(replica, Caller(A, 1, 1, 1), RemoveMember(B), A)
    assert apply(replica, Caller(B, 1, 1, 1), b"once") is None
    assert machine.items == ["once"]


def test_leaving_clears_the_members_client_session() -> None:
    """Dissertation, 6.3."""
    replica, _ = new_replica()
    apply(replica, None, Admit(MemberInfo(B, "b", ()), b""), A, B)
    assert apply(replica, Caller(B, 1, 1, 1), RemoveMember(B), A) is not None
    assert replica.client_sessions.dump() == []


def test_a_membership_change_is_applied_even_if_its_request_was_abandoned() -> None:
    replica, _ = new_replica()
    apply(replica, Caller(A, 1, 5, 5), b"later")
    apply(replica, Caller(A, 1, 4, 4), Admit(MemberInfo(B, "b", ()), b""), A, B)
    assert replica.cluster_info is not None and B in replica.cluster_info.members


def test_an_admission_is_applied_even_if_its_invite_was_evicted() -> None:
    cluster_info = ClusterInfo(ClusterId(b"c" * 16), Generation(b"g" * 16), (SECRETS,), {}, {})
    after, _ = cluster_info.after(Admit(MemberInfo(B, "b", ()), b"gone"))
    assert B in after.members


def test_used_up_invites_are_evicted_first() -> None:
    cluster_info = ClusterInfo(ClusterId(b"c" * 16), Generation(b"g" * 16), (SECRETS,), {}, {})
    for number in range(64):
        cluster_info, _ = cluster_info.after(OpenInvite(bytes([number]), b"", 1, 0))
    cluster_info, _ = cluster_info.after(Admit(MemberInfo(B, "b", ()), bytes([7])))
    assert not cluster_info.admits(Admit(MemberInfo(C, "c", ()), bytes([7])), 0.0)
    cluster_info, _ = cluster_info.after(OpenInvite(b"new", b"", 1, 0))
    assert (
        bytes([7]) not in cluster_info.invites
        and bytes([0]) in cluster_info.invites
        and len(cluster_info.invites) == 64
    )


def test_invalid_addresses_are_skipped() -> None:
    info = MemberInfo(A, "a", ("junk", "example.org:80", "1.2.3.4:x", "[::1", "127.0.0.1:99999", "127.0.0.1:7"))
    assert [str(address) for address in info.parsed_addresses()] == ["127.0.0.1:7"]


async def test_join_accepted_fits_in_a_datagram_with_any_number_of_addresses() -> None:
    sent: list[object] = []

    def send_to_joiner(joiner: MemberId, message: object, now: float) -> None:
        sent.append(message)

    addresses = tuple(f"[2001:db8:1234:5678:9abc:def0:1234:{number}]:54321" for number in range(8))
    infos = [MemberInfo(MemberId(bytes([number]) * 32), "n" * 64, addresses) for number in range(10)]
    empty = ClusterInfo(ClusterId(b"c" * 16), Generation(b"g" * 16), (SECRETS,), {}, {})
    cluster_info = replace(empty, members={info.member: info for info in infos})
    loop = SimpleNamespace(with_peers=lambda call: call(SimpleNamespace(send_to_joiner=send_to_joiner), 0.0))
    context = SimpleNamespace(loop=loop, replica=SimpleNamespace(cluster_info=cluster_info))
    context.active_members = lambda: cluster_info.members
    joiners = Joiners(context, requests=None, reads=None, is_paused=bool)  # type: ignore[arg-type]
    joiners.on_request(infos[0].member, JoinRequest(b"", "n", (), Versions()))
    assert isinstance(sent[0], JoinAccepted) and sent[0].members
    assert len(WIRE.encode(sent[0])) <= MESSAGE_SIZE_MAX
