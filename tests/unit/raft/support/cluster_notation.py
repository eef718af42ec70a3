"""A compact notation for clusters, for the tests of voter selection.

A cluster is written as one word per member. An uppercase letter is a voter and a lowercase letter is a learner.
The suffix `*` marks the leader, `~` a failed member, `-` a closing member, `?` an unsteady member, `!` a member
that failed as the host, and `+` a witness. A number is the member's fitness score.
"""

import re

from failover.ids import MemberId
from failover.raft.membership import Membership
from failover.raft.policy.ranking import MemberHealth

AS_IT_IS = ""


def cluster(text: str) -> tuple[Membership, MemberId, dict[MemberId, MemberHealth]]:
    voters, learners, seen, me = set(), set(), {}, None
    for word in text.split():
        letter, marks, hint = re.fullmatch(r"(\w)([*~?!+-]*)(\d*)", word).groups()
        member = MemberId(letter.lower().encode())
        (voters if letter.isupper() else learners).add(member)
        me = member if "*" in marks else me
        seen[member] = MemberHealth(
            member=member,
            hint=int(hint or 0),
            is_witness="+" in marks,
            is_ready="?" not in marks,
            is_steady="?" not in marks and "~" not in marks,
            has_failed="~" in marks,
            is_leaving="-" in marks,
            is_deprioritized="!" in marks,
        )
    return Membership(frozenset(voters), learners=frozenset(learners)), me, seen
