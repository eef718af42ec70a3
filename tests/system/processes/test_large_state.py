"""A joiner receives a large snapshot while commits continue, without a host migration."""

import math
from dataclasses import replace

import pytest

from failover import Settings
from tests.support.instrumentation import RELAXED
from tests.support.tiers import long
from tests.system.processes.support.cluster_checks import events_of, wait_until_equal
from tests.system.support.cluster import Cluster

COMMAND = 60_000
"""The commands that fill the state are large, so the small ones during a slow join cause no second snapshot."""


@pytest.mark.parametrize("mebibytes", [8, *long(16, 64)])
def test_a_large_snapshot_is_sent_and_restored_while_commits_continue(tmp_path, mebibytes):
    timing = replace(
        RELAXED.timing,
        snapshot_bytes=mebibytes * COMMAND,  # one snapshot, as soon as the state has its full size
        snapshot_entries=1_000_000,
        snapshot_replay_s=math.inf,
        kept_entries=1_000_000,
        kept_bytes=4 * COMMAND,
    )
    options = {
        "worker": "tests.system.processes.programs.large_state_worker",
        "folder_": str(tmp_path),
        "settings": Settings(timing=timing).to_toml(),
    }
    with Cluster(2, tmp_path, **options) as cluster:
        host, asker = cluster.host, cluster.others[0]
        for number in range(mebibytes + 2):
            asker.ask("request", body=f"fill {number}".ljust(COMMAND))
        cluster.wait_for(lambda: host.ask("restored")["snapshot"] > mebibytes, "no snapshot was stored")
        term = host.ask("status")["term"]
        load = asker.send("load", prefix="meanwhile")
        newcomer = cluster.join()
        asker.ask("unload")
        assert asker.wait(load)["unknown"] == 0
        state = newcomer.ask("restored")
        assert (state["restores"], state["blocks"]) == (1, 16 * (mebibytes + 2))
        assert host.ask("status")["term"] == term, "the transfer caused a host migration"
        assert not events_of(host, "StopHost")
        assert not events_of(asker, "QuorumLost")
        wait_until_equal(cluster)
