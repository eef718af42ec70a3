"""A flood of handshake initiations is dropped and counted, and the cluster keeps its host.

`python -m tests.benchmarks flood` measures how much such a flood delays heartbeats.
"""

import pytest

from tests.processes.flooder import flood_cluster
from tests.waiting import wait_for


@pytest.mark.parametrize("has_ticket", [False, True], ids=["stranger", "leaked ticket"])
def test_a_flood_causes_no_election_and_is_not_amplified(open_cluster, has_ticket):
    cluster = open_cluster(3)
    host = cluster.host
    term = host.ask("status")["term"]
    ticket = host.ask("invite", uses=1)["ticket"] if has_ticket else None

    flood = flood_cluster(cluster, ticket, rate=5_000, seconds=3.0)  # longer than a promise

    assert host.ask("request", body="after")["reply"] == "1"
    assert cluster.host is host
    assert host.ask("status")["term"] == term
    reason = "initiation: " + ("under load, answered with a cookie" if has_ticket else "wrong mac1")
    wait_for(lambda: all(child.ask("status")["dropped"].get(reason) for child in cluster.members), reason)
    assert (flood["answers"] > 0) == has_ticket
    assert flood["answered_bytes"] == 64 * flood["answers"]
