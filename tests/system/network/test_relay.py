"""Real members in different homes join by code through a real relay, with no port forwarded anywhere."""

import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.support.instrumentation import RELAXED
from tests.support.waiting import wait_for
from tests.system.network.support.homes import Router
from tests.system.network.support.relayed_cluster import KINDS, MIXES, CodeCluster, RelayProcess
from tests.system.processes.support.cluster_checks import check_exactly_once, under_load, wait_for_commits


@pytest.fixture
def play(open_homes, tmp_path):
    """Return a function that builds homes of the given kinds, and starts a relay and a game."""
    with ExitStack() as stack:

        def start(*kinds, players=None, **options):
            homes = open_homes(*(KINDS[kind]() for kind in kinds), Router.NONE)
            *places, server = homes.members
            relay = stack.enter_context(RelayProcess(server.prefix))
            cluster = stack.enter_context(CodeCluster(places[:players], server.address, tmp_path, **options))
            return homes, relay, cluster

        start.stack = stack
        yield start


def keep_playing(*members):
    for member in members:
        wait_for_commits(member, 20)


@pytest.mark.long
@pytest.mark.parametrize("kinds", MIXES, ids="-".join)
def test_play_continues_after_each_player_in_turn_is_killed(play, tmp_path, kinds):
    _, _, cluster = play(*kinds)
    for victim in list(cluster.members):
        cluster.wait_for_best_paths()
        cluster.make_host(victim)
        survivors = [member for member in cluster.members if member is not victim]
        with under_load(*survivors):
            keep_playing(*survivors)
            victim.kill_tree()
            keep_playing(*survivors)
        cluster.bring_back(victim)
        cluster.wait_until_complete()
    assert check_exactly_once(cluster, tmp_path) > 100


@pytest.mark.long  # tests/integration/api/test_relay.py covers this in virtual time
def test_the_code_still_works_after_its_creator_has_crashed(play):
    homes, _, cluster = play("cone", "symmetric", "cone", "symmetric", players=3)
    creator = cluster.members[0]
    wait_for(lambda: all(each.ask("invitation")["code"] == cluster.code for each in cluster.members), "the code")
    creator.kill_tree()
    cluster.forget_member(creator)
    newcomer = cluster.join_at(homes.members[3])
    assert newcomer.ask("request", body="hello")


@pytest.mark.long
def test_killing_the_relay_does_not_disturb_a_game_with_direct_paths(play, tmp_path):
    _, relay, cluster = play("cone", "double", "cone", settings=RELAXED.to_toml())
    cluster.wait_for_best_paths()
    host = cluster.host
    term = host.ask("status")["term"]
    with under_load(*cluster.members):
        relay.kill()
        wait_for(lambda: not any(each.ask("status")["has_relay"] for each in cluster.members), "a timeout")
        keep_playing(*cluster.members)
    assert host.ask("status")["term"] == term
    host.kill_tree()  # even a host migration does not need the relay
    cluster.forget_member(host)
    with under_load(*cluster.members):
        keep_playing(*cluster.members)
    assert check_exactly_once(cluster, tmp_path) > 40


@pytest.mark.long  # tests/integration/api/test_relay.py covers this in virtual time
def test_a_relayed_game_and_its_code_resume_after_the_relay_restarts(play, tmp_path):
    homes, relay, cluster = play("symmetric", "symmetric", "symmetric", "cone", players=3)
    with under_load(*cluster.members):
        keep_playing(*cluster.members)
        relay.kill()
        wait_for(lambda: not any(each.ask("status")["is_host"] for each in cluster.members), "the host to resign")
        relay.start()
        keep_playing(*cluster.members)
    cluster.join_at(homes.members[3])
    assert check_exactly_once(cluster, tmp_path) > 40


@pytest.mark.long
def test_a_player_who_restarts_at_a_new_address_rejoins_without_a_code(play, tmp_path):
    homes, _, cluster = play("cone", "cone", "symmetric")
    mover = cluster.members[1]
    mover.kill_tree()
    homes.change_address(cluster.place_of[mover])
    mover = cluster.bring_back(mover)
    with under_load(mover):
        keep_playing(*cluster.members)
    cluster.wait_for_best_paths()
    assert check_exactly_once(cluster, tmp_path) > 10


@pytest.mark.long  # test_relay_games.py and tests/system/processes/test_witness.py cover the two parts
def test_two_players_and_a_witness_behind_nats_survive_the_hosts_crash(play, tmp_path):
    homes, _, cluster = play("cone", "symmetric", "symmetric", players=2)
    command = [*homes.members[2].prefix, sys.executable, "-c", "from failover.cli.main import main; main()"]
    command += [
        "witness",
        "--folder",
        str(tmp_path / "witness"),
        "--relay",
        homes.members[3].address,
        cluster.code,
    ]
    witness = play.stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL))
    play.stack.callback(witness.kill)
    wait_for(lambda: cluster.host.ask("status")["survives"] == 1, "the witness to vote")
    host, (survivor,) = cluster.host, cluster.others
    with under_load(survivor):
        keep_playing(survivor)
        host.kill_tree()
        cluster.forget_member(host)
        keep_playing(survivor)
    assert check_exactly_once(cluster, tmp_path) > 30
