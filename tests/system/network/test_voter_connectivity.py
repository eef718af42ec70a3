"""Real members behind NATs choose voters that can still reach each other after the host has crashed."""

import pytest

from tests.support.instrumentation import RELAXED
from tests.system.network.support.homes import Router
from tests.system.processes.support.cluster_checks import check_exactly_once, under_load, wait_for_commits
from tests.system.support.cluster import Cluster


class Unconverged(Cluster):
    """A cluster that does not wait to survive a failure, because its network may not allow that."""

    def wait_until_complete(self) -> None:
        pass


@pytest.mark.long
def test_a_player_on_a_hotspot_gives_up_the_vote_and_the_game_survives_the_host(open_homes, tmp_path):
    """Hole punching fails between the hotspot's symmetric NAT and the two cone NATs."""
    homes = open_homes(Router.NONE, Router.CONE, Router.RANDOM, Router.CONE)
    options = {
        "worker": "tests.system.processes.programs.worker",
        "folder_": str(tmp_path),
        "settings": RELAXED.to_toml(),
    }
    with Unconverged(3, tmp_path, places=homes.places(), **options) as cluster:
        public, first, hotspot = cluster.members

        def all_report(voters, survives):
            wanted = {cluster.ids[each] for each in voters}
            return all(
                {member for member, (kind, _) in status["members"].items() if kind == "voter"} == wanted
                and status["survives"] == survives
                for status in (each.ask("status") for each in cluster.members)
            )

        cluster.wait_for(lambda: all_report([public, first, hotspot], 0), "the members do not report the risk")
        cluster.make_host(public)
        last = cluster.join()
        cluster.wait_for(lambda: all_report([public, first, last], 1), "the hotspot still has a vote")
        public.kill()
        with under_load(first, last):
            wait_for_commits(first, 20)
            wait_for_commits(last, 20)
        for gone in (public, hotspot):
            cluster.forget_member(gone)
        hotspot.kill()
        assert check_exactly_once(cluster, tmp_path) > 0
