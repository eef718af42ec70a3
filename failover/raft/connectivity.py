"""Which members can reach each other, and how many failures a set of voters survives as a result.

Counting voters is enough only if every member reaches every other member directly. Behind NATs, two voters may
depend on a third member to relay their traffic, and the failure of that member then also disconnects them.

The results are used to select voters and to report the status. Safety never depends on them.
"""

from functools import lru_cache
from itertools import combinations

from failover.ids import MemberId, immutable
from failover.raft.membership import Membership

Link = frozenset[MemberId]
"""An unordered pair of members."""


@immutable
class Connectivity:
    """The links that are not direct. The three sets are disjoint, and every other link is assumed to be direct."""

    via_server: frozenset[Link] = frozenset()
    """Links that use the relay server or can fall back to it, and therefore depend on no other member."""
    via_member: frozenset[Link] = frozenset()
    """Links that work only while some third member has a direct path to both ends."""
    broken: frozenset[Link] = frozenset()
    """Links that have no working path."""

    def is_direct(self, one: MemberId, other: MemberId) -> bool:
        """Return whether two members reach each other without any relay."""
        link = frozenset((one, other))
        return link not in self.via_server and link not in self.via_member and link not in self.broken

    def needs_no_member(self, one: MemberId, other: MemberId) -> bool:
        """Return whether two members reach each other without the help of a third member."""
        link = frozenset((one, other))
        return link not in self.via_member and link not in self.broken


FULLY_CONNECTED = Connectivity()


@lru_cache(maxsize=256)
def failures_survived(membership: Membership, present: frozenset[MemberId], connectivity: Connectivity) -> int:
    """Return how many members of `present` can fail at once, in the worst case, and leave a possible host.

    A possible host is a voter that is not a witness and that reaches a quorum, as a Raft candidate must. Any
    member can fail, including a learner that relays for two voters. The result is negative if there is no possible
    host even now.
    """
    hosts = membership.voters_that_may_host & present
    limit = min(membership.survivable(present), len(hosts) - 1)
    voters = membership.all_voters & present
    # For each link between voters that can be cut, find the members that must all fail to cut it.
    cut_by: dict[Link, frozenset[MemberId]] = {}
    for one, other in combinations(voters, 2):
        link = frozenset((one, other))
        if link in connectivity.broken:
            cut_by[link] = frozenset()
        elif link in connectivity.via_member:
            is_direct = connectivity.is_direct
            relays = frozenset(each for each in present - link if is_direct(one, each) and is_direct(each, other))
            if len(relays) <= limit:
                cut_by[link] = relays
    if not cut_by:
        return limit

    def has_host(failed: frozenset[MemberId]) -> bool:
        cut = {link for link, relays in cut_by.items() if relays <= failed}
        return any(
            membership.has_quorum([each for each in voters - failed if frozenset((host, each)) not in cut])
            for host in hosts - failed
        )

    critical = voters.union(*cut_by.values())
    for count in range(limit + 1):
        if not all(has_host(frozenset(failed)) for failed in combinations(critical, count)):
            return count - 1
    return limit
