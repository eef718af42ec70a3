"""Tests the approval of joiners, secret rotation and invites, and which actions a member may request."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
import trio

import failover
from failover.errors import BadSettings
from failover.ids import MemberId, fingerprint
from failover.messages import JoinRequest
from failover.net.secrets import SECRETS_MAX, Secrets
from failover.node.membership.join_approval import APPROVALS_MAX, GIVEN_UP_S, REMEMBERED_S, Decision, JoinApproval
from failover.node.membership.joiners import Joiners
from failover.state.cluster_info import ClusterInfo
from failover.state.log_records import Admit, MemberInfo, NewSecrets, OpenInvite, RemoveMember
from failover.state.replica import Replica
from tests.support.tally import A, new_replica
from tests.unit.node.support.log_entries import SECRETS, B, C, apply

pytestmark = pytest.mark.virtual_time

ASKS = failover.Settings(confirm_identity=True, confirm_within_s=20.0)
JOINER = MemberInfo(B, "ben", ())


class Asked:
    """A `JoinApproval` with a manual clock and a record of the events that it emitted."""

    def __init__(self, settings: failover.Settings = ASKS) -> None:
        self.now = 100.0
        self.heard: list[failover.Event] = []
        surroundings = failover.Surroundings(clock=lambda: self.now)
        events = SimpleNamespace(put=self.heard.append)
        context = SimpleNamespace(settings=settings, surroundings=surroundings, events=events)
        self.confirming = JoinApproval(context)  # type: ignore[arg-type]

    def judge(self, info: MemberInfo = JOINER) -> Decision:
        return self.confirming.on_request(info)[0]

    def joiner_goes_on(self, seconds: float) -> Decision:
        """Repeat the join request four times a second for `seconds`, and return the last decision."""
        verdict = Decision.OPEN
        for _ in range(round(seconds * 4)):
            self.now += 0.25
            verdict = self.judge()
        return verdict


async def test_a_late_refusal_is_not_sent_to_a_joiner_that_has_restarted_with_another_ticket(nursery):
    sent = []

    async def refuse_slowly(action):
        await trio.sleep(1)
        raise failover.Refused("the invite is used up")

    peers = SimpleNamespace(
        holds_invite=lambda *_: True, send_to_joiner=lambda _, message, now: sent.append(message)
    )
    context = SimpleNamespace(
        replica=SimpleNamespace(cluster_info=None, application_id=""),
        loop=SimpleNamespace(with_peers=lambda function: function(peers, 0.0)),
        nursery=nursery,
    )
    joiners = Joiners(context, SimpleNamespace(act=refuse_slowly), None, is_paused=bool)
    for invites, refusals in (([b"old", b"new"], 0), ([b"new", b"new"], 1)):
        for invite in invites:
            joiners.on_request(B, JoinRequest(invite, "ben", (), JOINER.versions))
        await trio.sleep(2)
        assert len(sent) == refusals


def test_joiners_need_no_approval_by_default():
    asked = Asked(failover.Settings())
    assert asked.judge() is Decision.YES and asked.heard == []


def test_repeated_join_requests_emit_one_event():
    asked = Asked()
    assert asked.joiner_goes_on(10) is Decision.OPEN
    assert asked.heard == [failover.JoinRequested(B, "ben", failover.fingerprint(B))]
    assert asked.confirming.waiting == tuple(asked.heard)
    asked.confirming.answer(B, is_yes=True)
    assert asked.confirming.waiting == ()
    assert asked.judge() is Decision.YES and len(asked.heard) == 1


def test_the_first_answer_counts():
    asked = Asked()
    asked.judge()
    asked.confirming.answer(B, is_yes=False, reason="who?")
    asked.confirming.answer(B, is_yes=True)
    assert asked.confirming.on_request(JOINER) == (Decision.NO, "who?")


def test_an_unanswered_join_request_is_refused_after_the_timeout():
    asked = Asked()
    assert asked.joiner_goes_on(20) is Decision.OPEN
    assert asked.joiner_goes_on(0.5) is Decision.NO
    assert "not approved within 20 s" in asked.confirming.on_request(JOINER)[1]


def test_a_refusal_is_remembered_for_thirty_seconds():
    asked = Asked()
    asked.judge()
    asked.confirming.answer(B, is_yes=False)
    assert asked.joiner_goes_on(REMEMBERED_S - 1) is Decision.NO and len(asked.heard) == 1
    assert asked.joiner_goes_on(2) is Decision.OPEN and len(asked.heard) == 2


def test_abandoned_join_requests_expire_and_free_their_slots():
    asked = Asked()
    for number in range(APPROVALS_MAX + 4):
        assert asked.judge(replace(JOINER, member=MemberId(bytes([number]) * 32))) is Decision.OPEN
    assert len(asked.heard) == len(asked.confirming.waiting) == APPROVALS_MAX
    asked.now += GIVEN_UP_S + 0.1
    assert asked.confirming.waiting == ()
    assert asked.judge() is Decision.OPEN and asked.heard[-1] == failover.JoinRequested(B, "ben", fingerprint(B))
    asked.confirming.answer(C, is_yes=True)  # no such joiner is waiting
    assert asked.judge() is Decision.OPEN


def test_approvals_are_cleared_when_hosting_ends():
    asked = Asked()
    asked.judge()
    asked.confirming.answer(B, is_yes=True)
    asked.confirming.clear()
    assert asked.judge() is Decision.OPEN and len(asked.heard) == 2


def test_a_fingerprint_is_four_groups_of_four_letters_derived_from_the_key():
    assert fingerprint(A) == fingerprint(MemberId(bytes(A)))
    assert fingerprint(A) != fingerprint(B)
    assert [len(part) for part in fingerprint(A).split("-")] == [4, 4, 4, 4]


@pytest.mark.parametrize("seconds", [0, 601])
def test_an_out_of_range_confirm_within_s_is_rejected(seconds):
    with pytest.raises(BadSettings, match="confirm_within_s"):
        failover.Settings(confirm_within_s=seconds)


# Secrets and invites in `ClusterInfo`.


def in_directory(replica: Replica) -> ClusterInfo:
    assert replica.cluster_info is not None
    return replica.cluster_info


def secrets(epoch: int, letter: bytes = b"n") -> Secrets:
    return Secrets(epoch, letter * 32, letter * 32)


def test_a_departure_triggers_secret_rotation_and_the_first_valid_secrets_win():
    replica, _ = new_replica()
    apply(replica, None, Admit(MemberInfo(B, "b", ()), b""), A, B)
    apply(replica, None, NewSecrets(secrets(2)))
    assert in_directory(replica).secrets == (SECRETS,), "secrets must not rotate before a member departs"
    apply(replica, None, RemoveMember(B), A)
    assert in_directory(replica).are_new_secrets_due
    for wrong in (1, 3):
        apply(replica, None, NewSecrets(secrets(wrong)))
    apply(replica, None, NewSecrets(secrets(2)))
    apply(replica, None, NewSecrets(secrets(2, b"x")))
    assert in_directory(replica).secrets == (secrets(2), SECRETS) and not in_directory(replica).are_new_secrets_due


def test_the_last_four_secrets_are_kept_and_survive_a_snapshot():
    replica, _ = new_replica()
    for epoch in range(2, 9):
        apply(replica, None, RemoveMember(B), A)
        apply(replica, None, NewSecrets(secrets(epoch)))
    apply(replica, None, RemoveMember(B), A)
    assert [each.version for each in in_directory(replica).secrets] == [8, 7, 6, 5] and SECRETS_MAX == 4
    other, _ = new_replica()
    other.restore(replica.applied_index, list(replica.snapshot()))
    assert other.cluster_info == replica.cluster_info


def test_a_removal_closes_all_invites_but_leaving_closes_none():
    replica, _ = new_replica()
    apply(replica, None, OpenInvite(b"i" * 16, b"s" * 32, 2, 0))
    apply(replica, None, RemoveMember(B), A)
    assert set(in_directory(replica).invites) == {b"i" * 16}
    apply(replica, None, RemoveMember(C, is_removal=True), A)
    assert in_directory(replica).invites == {}


def test_an_invite_that_was_used_up_is_not_opened_again():
    replica, _ = new_replica()
    invite = OpenInvite(b"i" * 16, b"s" * 32, 1, 0)
    apply(replica, None, invite)
    apply(replica, None, Admit(MemberInfo(B, "b", ()), b"i" * 16), A, B)
    apply(replica, None, invite)
    assert not in_directory(replica).admits(Admit(MemberInfo(C, "c", ()), b"i" * 16), 0.0)
