"""Real members behind NATs connect directly if hole punching succeeds, and otherwise through a relaying member."""

from itertools import combinations

import pytest

from tests.support.instrumentation import RELAXED
from tests.support.tiers import long_after
from tests.system.network.support.homes import Home, Router
from tests.system.network.support.links import Route
from tests.system.processes.support.cluster_checks import check_exactly_once, under_load, wait_for_commits
from tests.system.support.children import Child
from tests.system.support.cluster import Cluster


def path(cluster: Cluster, one: Child, other: Child) -> str:
    """Return the kind of path from `one` to `other`: "lan", "direct" or "relayed"."""
    return str(one.ask("status")["paths"][cluster.ids[other]])


def wait_for_paths(cluster: Cluster, one: Child, other: Child, wanted: str) -> None:
    """Wait until both members report the `wanted` kind of path to each other."""
    cluster.wait_for(
        lambda: path(cluster, one, other) == path(cluster, other, one) == wanted,
        f"the path between {one.name} and {other.name} is not {wanted}",
    )


def let_host(cluster: Cluster, member: Child) -> None:
    """Hand over to `member` unless it is already the host."""
    if cluster.host is not member:
        cluster.host.ask("hand_over", to=cluster.ids[member])
        cluster.wait_for(lambda: bool(member.ask("look")["is_host"]), f"{member.name} is not the host")


def beat(members: tuple[Child, ...], entries: int) -> None:
    """Wait until each member has applied this many more entries."""
    for member in members:
        wait_for_commits(member, entries)


def test_members_behind_two_cone_nats_connect_directly(open_homes, play_in, tmp_path):
    homes = open_homes(Router.NONE, Router.CONE, Router.CONE)
    cluster = play_in(homes)
    public, a, b = cluster.members
    wait_for_paths(cluster, a, b, "direct")
    wait_for_paths(cluster, a, public, "direct")
    for host in (a, b):  # the host can be behind either NAT
        let_host(cluster, host)
        with under_load(a, b, public):
            beat((a, b, public), 20)
    assert a.ask("status")["members"][cluster.ids[b]][1]
    assert check_exactly_once(cluster, tmp_path) > 30


TRACKING_HOMES = {
    "two": lambda: [Router.TRACKING] * 2,
    "three": lambda: [Router.TRACKING] * 3,
    "double NAT": lambda: [Router.TRACKING, Home(Router.TRACKING, carrier=Router.TRACKING)],
}


@pytest.mark.parametrize("kind", long_after(1, TRACKING_HOMES))
def test_members_behind_tracking_nats_survive_the_only_public_member(open_homes, play_in, tmp_path, kind):
    homes = open_homes(Router.NONE, *TRACKING_HOMES[kind]())
    homes.emulate(Route(delay_s=0.02))
    cluster = play_in(homes)
    public, *guests = cluster.members
    for one, other in combinations(guests, 2):
        wait_for_paths(cluster, one, other, "direct")
    public.kill()
    cluster.forget_member(public)
    with under_load(*guests):
        beat(tuple(guests), 20)
    assert check_exactly_once(cluster, tmp_path) > 10


def test_members_behind_symmetric_nats_use_a_relay_and_survive_its_crash(open_homes, play_in, tmp_path):
    homes = open_homes(Router.NONE, Router.RANDOM, Router.RANDOM, Router.NONE)
    cluster = play_in(homes)
    first, a, b, _second = cluster.members
    wait_for_paths(cluster, a, b, "relayed")
    let_host(cluster, a)
    with under_load(a, b):
        beat((a, b), 50)
        first.kill()
        cluster.forget_member(first)
        beat((a, b), 50)
    wait_for_paths(cluster, a, b, "relayed")
    assert check_exactly_once(cluster, tmp_path) > 80


@pytest.mark.long
@pytest.mark.parametrize("router", [Router.CONE, Router.RANDOM])
def test_a_game_continues_after_a_nat_drops_its_mappings(open_homes, play_in, tmp_path, router):
    # Behind symmetric NATs, the cluster survives a failure, and so counts as complete, only with a second relay.
    second_relay = [Router.NONE] if router is Router.RANDOM else []
    homes = open_homes(Router.NONE, router, router, *second_relay)
    cluster = play_in(homes)
    a, b = cluster.members[1:3]
    wait_for_paths(cluster, a, b, "direct" if router is Router.CONE else "relayed")
    let_host(cluster, a)
    with under_load(a, b):
        for home in (homes.members[1].home, homes.members[2].home):  # the host's NAT, then the follower's
            beat((a, b), 50)
            homes.drop_mappings(home)
        beat((a, b), 50)
    assert check_exactly_once(cluster, tmp_path) > 80


@pytest.mark.long
def test_members_behind_the_same_nat_connect_over_their_lan(open_homes, play_in):
    homes = open_homes(Router.NONE, Home(Router.CONE, members=2))
    cluster = play_in(homes)
    _public, a, b = cluster.members
    wait_for_paths(cluster, a, b, "lan")


@pytest.mark.long
def test_a_housemate_of_the_only_reachable_member_connects_directly_to_another_home(open_homes, tmp_path):
    """The housemate's only direct path is on its LAN, so no peer can report its public address."""
    homes = open_homes(Home(Router.CONE, members=2), Router.CONE)
    first = homes.members[0]
    homes.forward_port(first, 7777)
    options = {
        "worker": "tests.system.processes.programs.worker",
        "folder_": str(tmp_path),
        "settings": RELAXED.to_toml(),
    }
    reachable = {"port": 7777, "addresses": [f"{first.home.public}:7777"]}
    places = iter([{**place, "options": reachable if not n else {}} for n, place in enumerate(homes.places())])
    with Cluster(3, tmp_path, places=places, **options) as cluster:
        ada, ben, cyn = cluster.members
        wait_for_paths(cluster, ben, cyn, "direct")
        ada.kill()
        cluster.forget_member(ada)
        with under_load(ben, cyn):
            beat((ben, cyn), 20)
        assert check_exactly_once(cluster, tmp_path) > 10
