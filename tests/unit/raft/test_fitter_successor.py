"""The fittest voter becomes the next host even if its log is behind, but the game never waits long for it."""

import pytest

from failover.raft.messages import HandOver
from failover.raft.timing import Timing
from tests.unit.raft.support.cluster import cluster_of
from tests.unit.raft.support.harness import A, B, C, D, E


def game(*hints, **timing):
    """Return a cluster that A hosts, with these scores for B, C and so on."""
    names = (A, B, C, D, E)[: 1 + len(hints)]
    cluster = cluster_of(*names, timing=Timing(**timing))
    assert cluster.with_host() is cluster[A]
    for name, hint in zip(names, (250, *hints), strict=True):
        cluster[name].core.set_fitness(hint)
    return cluster.run(1.0)


def commit_without(cluster, *names):
    cluster.cut |= {(A, name) for name in names}
    cluster[A].propose()
    cluster.run(0.005)
    assert cluster[A].core.commit_index == cluster[A].core.log.last_index


def elect_after_crash(cluster, behind=(B,)):
    commit_without(cluster, *behind)
    cluster.crash(A)
    (winner,) = cluster.until(lambda: cluster.leaders).leaders
    assert winner.core.me not in behind
    return winner


def later_hosts(cluster):
    cluster.run(3.0)
    return [
        name for name, bench in cluster.benches.items() for term in bench.hosted if term > cluster[A].hosted[0]
    ]


# --- after an election ---


@pytest.mark.parametrize("hints", [(240, 20), (84, 20), (240, 150, 20, 20)])
def test_an_outscored_winner_yields_before_it_hosts(hints):
    cluster = game(*hints)
    elect_after_crash(cluster)
    assert cluster.with_host(within_s=0.02) is cluster[B]
    assert later_hosts(cluster) == [B]


@pytest.mark.parametrize(("hints", "margin"), [((20, 20), 64), ((83, 20), 64), ((240, 0), 64), ((240, 20), 0)])
def test_any_other_winner_hosts_at_once(hints, margin):
    cluster = game(*hints, fitter_margin=margin)
    winner = elect_after_crash(cluster)
    assert cluster.with_host(within_s=0.005) is winner
    assert later_hosts(cluster) == [C]


@pytest.mark.parametrize("refuse", [lambda core: core.deprioritize(60.0), lambda core: core.set_leaving(True)])
def test_a_winner_does_not_yield_to_a_voter_that_has_resigned_or_is_closing(refuse):
    cluster = game(240, 20)
    elect_after_crash(cluster)
    refuse(cluster[B].core)
    assert later_hosts(cluster) == [C]


def test_a_winner_waits_only_briefly_for_an_unresponsive_voter():
    cluster = game(240, 20, 20, 20)
    winner = elect_after_crash(cluster)
    cluster.crash(B)
    assert cluster.with_host(within_s=0.12) is winner


def test_a_winner_yields_to_the_second_fittest_voter_if_the_fittest_is_unresponsive():
    cluster = game(240, 150, 20, 20)
    cluster.crash(B)
    elect_after_crash(cluster, behind=(C,))
    assert later_hosts(cluster) == [C]


def test_the_game_gets_a_host_if_the_fitter_voter_dies_while_taking_over():
    cluster = game(240, 20, 20, 20)
    elect_after_crash(cluster)
    cluster.until(lambda: any(isinstance(each.message, HandOver) for each in cluster.said))
    cluster.crash(B)
    assert cluster.with_host(within_s=1.0) is not cluster[B]


def test_a_fitter_voter_that_never_campaigns_is_tried_only_once(monkeypatch):
    cluster = game(240, 20, 20, 20)
    monkeypatch.setattr(cluster[B].core._candidate_role, "_is_busy", lambda now: True)
    elect_after_crash(cluster)
    assert cluster.with_host(within_s=1.0) is not cluster[B]
    assert len({each.message.term for each in cluster.said if isinstance(each.message, HandOver)}) == 1


def test_a_named_successor_does_not_yield():
    cluster = game(240, 20)
    assert cluster[A].core.hand_over(C, cluster.now)
    assert later_hosts(cluster) == [C]


def test_the_role_does_not_return_to_a_fitter_host_that_has_resigned():
    cluster = game(30, 20)
    cluster[A].core.resign(cluster.now)
    cluster[A].round()
    assert later_hosts(cluster) == [B]


# --- when the host quits ---


def quit_while_b_is_behind(cluster):
    commit_without(cluster, B)
    assert cluster[A].core.hand_over(None, cluster.now)
    cluster[A].round()
    assert cluster.host is None


def test_a_quitting_host_waits_for_the_fittest_voter():
    cluster = game(240, 20)
    quit_while_b_is_behind(cluster)
    cluster.cut.clear()
    assert later_hosts(cluster) == [B]


def test_a_quitting_host_waits_for_the_fittest_voter_after_several_lost_retransmissions():
    cluster = game(240, 20)
    commit_without(cluster, B)
    cluster.until(lambda: cluster[A].core._leader_role.replication.progress[B].is_unresponsive)
    quit_while_b_is_behind(cluster)
    cluster.cut.clear()
    assert later_hosts(cluster) == [B]


def test_a_quitting_host_waits_only_briefly_for_an_unresponsive_voter():
    cluster = game(240, 20)
    quit_while_b_is_behind(cluster)
    assert cluster.with_host(within_s=0.12) is cluster[C]


def test_a_quitting_host_does_not_wait_if_the_scores_are_equal():
    cluster = game(20, 20)
    cluster.cut.add((A, B))
    cluster[A].propose()
    cluster[A].core.hand_over(None, cluster.now)
    cluster[A].round()
    assert cluster.with_host(within_s=0.01) is cluster[C]


def test_with_equal_scores_an_idle_host_chooses_the_announced_next_host():
    cluster = game(20, 20, 20, 20)
    announced = cluster[C].core.status(cluster.now).next_hosts[0]
    cluster[A].core.hand_over(None, cluster.now)
    assert later_hosts(cluster) == [announced]
