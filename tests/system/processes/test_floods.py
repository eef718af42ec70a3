"""A flood of handshake initiations is dropped and counted, and the cluster still commits afterwards.

Whether heartbeats stay on time depends on the spare CPU, so the `flood` benchmark measures that.
"""

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.processes.programs.flooder import flood_cluster


@pytest.mark.parametrize("has_ticket", [False, *long(True)], ids=["stranger", "leaked ticket"])
def test_a_flood_is_dropped_and_not_amplified(open_cluster, has_ticket):
    cluster = open_cluster(3)
    host = cluster.host
    ticket = host.ask("invite", uses=1)["ticket"] if has_ticket else None

    flood = flood_cluster(cluster, ticket, rate=5_000, seconds=3.0 if has_ticket else 1.0)

    assert host.ask("request", body="after")["reply"] == "1"
    reason = "initiation: " + ("under load, answered with a cookie" if has_ticket else "wrong mac1")
    wait_for(lambda: all(child.ask("status")["dropped"].get(reason) for child in cluster.members), reason)
    assert (flood["answers"] > 0) == has_ticket
    assert flood["answered_bytes"] == 64 * flood["answers"]
