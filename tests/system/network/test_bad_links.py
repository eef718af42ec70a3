"""Real members on slow, lossy links survive a host crash and address changes.

`python -m tests.tools.lab` measures commit latency on such links, and tests/simulation/test_commit_latency.py
bounds it.
"""

import pytest

from tests.system.network.support.homes import Router
from tests.system.network.support.links import Line, Route
from tests.system.processes.support.cluster_checks import check_exactly_once, under_load, wait_for_commits

FAR = Route(delay_s=0.020, jitter_s=0.010, loss=0.02)


def test_distant_members_survive_the_crash_of_their_host(open_homes, play_in, tmp_path):
    homes = open_homes(*[Router.NONE] * 3)
    homes.emulate(FAR, up=Line(rate=10e6), down=Line(rate=10e6), seed=11)
    cluster = play_in(homes)
    host, survivors = cluster.host, cluster.others
    with under_load(*survivors):
        wait_for_commits(host, 30)
        host.kill()
        cluster.forget_member(host)
        wait_for_commits(cluster.host, 30)
    assert check_exactly_once(cluster, tmp_path) > 40


@pytest.mark.long
def test_a_follower_and_then_the_host_change_their_address_during_a_game(open_homes, play_in, tmp_path):
    homes = open_homes(*[Router.NONE] * 3)
    homes.emulate(FAR, seed=13)
    cluster = play_in(homes)
    members = set(cluster.host.ask("status")["members"])
    with under_load(*cluster.members):
        for mover in (cluster.others[0], cluster.host):
            place = homes.members[cluster.members.index(mover)]
            before = place.address
            homes.change_address(place)
            assert place.address != before
            for member in cluster.members:
                wait_for_commits(member, 20)
    assert set(cluster.host.ask("status")["members"]) == members
    assert check_exactly_once(cluster, tmp_path) > 40
