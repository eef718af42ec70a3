"""Members that cannot all reach each other: the paths that they prepare, their voters, and their status."""

import pytest
import trio

from failover.ids import MemberId
from failover.messages import LinkReport
from failover.net.addresses import Address
from failover.net.peer.paths import Paths
from failover.node.membership import link_monitor
from failover.node.membership.link_monitor import LinkMonitor, merge_reports
from failover.raft.connectivity import Connectivity
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import host_of


def address(name):
    return Address(f"10.0.1.{ord(name)}", 1)


def pairs(text):
    return {frozenset(map(address, word)) for word in text.split()}


async def open_cluster(world, names, blocked="", **options):
    """Open one member for each letter, a second apart. `blocked` lists the pairs without a direct path."""
    world.air.blocked = pairs(blocked)
    players = [await world.open(create=True, name=names[0], at=address(names[0]))]
    await until(lambda: players[0].member.is_host)
    ticket = await players[0].member.invite(uses=len(names))
    for name in names[1:]:
        players.append(await world.open(ticket=ticket, name=name, at=address(name), **options.get(name, {})))
        await trio.sleep(1)
    return players


def voters(player):
    return "".join(sorted(each.name for each in player.member.status().members if each.votes))


def survived(players):
    return {player.member.failures_survived for player in players} | {
        player.member.status().failures_survived for player in players
    }


@pytest.fixture
def reports(monkeypatch):
    """The reports that any member has received."""
    received, on_report = [], LinkMonitor.on_report

    def record(self, sender, report):
        received.append(report)
        on_report(self, sender, report)

    monkeypatch.setattr(LinkMonitor, "on_report", record)
    return received


async def test_a_fully_connected_cluster_sends_no_reports_and_every_member_knows_the_status(world, reports):
    players = await open_cluster(world, "abcd")
    await trio.sleep(5)
    assert (voters(players[0]), survived(players), reports) == ("abc", {1}, [])


def connected(player):
    return "".join(sorted(each.name for each in player.member.status().members if each.is_connected))


@pytest.mark.parametrize("blocked", [*long(""), "bc"], ids=["direct", "relayed"])
async def test_an_idle_follower_stays_connected_in_every_status_until_it_fails(world, air, blocked):
    a, b, c = await open_cluster(world, "abc", blocked)
    await until(lambda: connected(b) == connected(c) == "abc")
    for _ in range(40):  # longer than two keepalive intervals
        await trio.sleep(1)
        assert connected(a) == connected(b) == connected(c) == "abc"
    air.lose(c.address)
    await until(lambda: connected(a) == connected(b) == "ab" and connected(c) == "c", 5)


async def test_a_member_connects_to_a_later_joiner_that_does_not_connect_to_it(world, monkeypatch):
    a, b = await open_cluster(world, "ab")
    monkeypatch.setattr("failover.node.membership.peer_directory.PeerDirectory.connect", lambda *_: None)
    c = await world.open(ticket=await a.member.invite())
    await until(lambda: b.member._parts.engine.is_connected(c.member.id), 2)


@pytest.mark.parametrize("lost", [0, 1, *long(2, 3)])
async def test_a_member_that_reaches_only_the_host_loses_its_vote(world, air, lost):
    players = await open_cluster(world, "abhc", "bh ch")
    assert (voters(players[0]), survived(players)) == ("abh", {0})
    await until(lambda: voters(players[0]) == "abc" and survived(players) == {1}, 10)
    air.lose(players.pop(lost).address)
    await players[0].member.request(b"the game continues")


async def test_five_members_use_three_voters_if_five_would_depend_on_the_host(world, air):
    a, _, _, b, c = players = await open_cluster(world, "aghbc", "gh bg cg bh ch")
    await until(lambda: voters(a) == "abc" and survived(players) == {1})
    air.lose(a.address)
    await until(lambda: host_of([b, c]))


@pytest.mark.parametrize("loss", [0.1, *long(0.0)])
async def test_every_member_reports_0_while_the_host_is_the_only_link(world, air, loss):
    air.loss = loss
    players = await open_cluster(world, "abc", "bc")
    await until(lambda: voters(players[0]) == "abc" and survived(players) == {0}, 3)
    air.loss = 0.0
    air.blocked.clear()
    await until(lambda: survived(players) == {1}, 60)


async def test_a_relaying_learner_counts_as_a_possible_failure(world, air):
    a, _, _, d = players = await open_cluster(world, "abcd", "bc")
    assert (voters(a), survived(players)) == ("abc", {1})
    await d.close()
    await until(lambda: survived(players[:3]) == {0}, 5)


async def test_a_link_that_breaks_later_is_noticed(world, air):
    players = await open_cluster(world, "abc")
    await until(lambda: survived(players) == {1})
    air.blocked = pairs("bc")
    await until(lambda: survived(players) == {0}, 20)


async def test_reports_are_repeated_slowly_and_stop_once_all_paths_are_direct(world, air, reports, monkeypatch):
    monkeypatch.setattr(link_monitor, "REPEAT_S", 10.0)
    monkeypatch.setattr(link_monitor, "EXPIRY_S", 15.0)
    players = await open_cluster(world, "abc", "bc")
    await trio.sleep(15)
    reports.clear()
    await trio.sleep(10.25)
    assert (len(reports), survived(players)) == (4, {0}), "two members each report to two others"
    air.blocked.clear()
    await until(lambda: survived(players) == {1}, 60)
    await trio.sleep(12)
    reports.clear()
    await trio.sleep(11)
    assert reports == []


async def test_a_restarted_member_learns_the_links_and_its_old_report_is_discarded(world, air, tmp_path):
    storage = {"storage": tmp_path / "d.db"}
    a, b, c, d = await open_cluster(world, "abcd", "bc bd cd", d=storage)
    await trio.sleep(12)
    for blocked, expected in (("bc bd cd", 0), ("bc", 1)):
        await d.close()
        air.blocked = pairs(blocked)
        d = await world.open(at=address("d"), **storage)
        await trio.sleep(3)
        assert survived([a, b, c, d]) == {expected}


async def test_one_end_of_a_link_is_enough_to_report_it(world, monkeypatch):
    """A member with an older library sends no reports."""
    send = LinkMonitor._send_report

    def send_unless_old(self, *arguments):
        if self._context.active_members()[self._me].name != "h":
            send(self, *arguments)

    monkeypatch.setattr(LinkMonitor, "_send_report", send_unless_old)
    a, *_ = await open_cluster(world, "abhc", "bh ch")
    await until(lambda: voters(a) == "abc", 10)


def pretend(host, players, via_member):
    """Make the host's voter selection believe that the links in `via_member` are relayed."""
    ids = {player.member.status().name: player.member.id for player in players}
    links = frozenset(frozenset(ids[name] for name in word) for word in via_member.split())
    host.member._parts.engine.with_core(lambda core, _: core.set_connectivity(Connectivity(via_member=links)))


async def test_brief_outages_do_not_change_the_voters(world):
    a, *_ = players = await open_cluster(world, "abcd")
    index = a.member.status().last_log_index
    for _ in range(3):
        pretend(a, players, "bc cd")
        await trio.sleep(4)
        pretend(a, players, "")
        await trio.sleep(0.5)
    assert a.member.status().last_log_index == index


async def test_a_flapping_link_does_not_alternate_between_three_and_five_voters(world):
    a, *_ = players = await open_cluster(world, "abcde")
    await until(lambda: voters(a) == "abcde")
    for _ in range(2):
        pretend(a, players, "bd cd be ce de")
        await trio.sleep(6)
        pretend(a, players, "")
        await trio.sleep(20)
        assert voters(a) == "abc"
    await until(lambda: voters(a) == "abcde", 15)


B, C = MemberId(b"b"), MemberId(b"c")


@pytest.mark.parametrize(
    ("from_b", "from_c", "registered", "state"),
    [
        ("via_member", None, "", "via_member"),
        ("via_member", "via_member", "b", "via_member"),
        ("via_member", "via_member", "bc", "via_server"),
        ("via_server", "via_server", "", "via_server"),
        ("via_server", "via_member", "b", "via_member"),
        ("via_server", "unreachable", "bc", "broken"),
    ],
)
async def test_the_worse_report_of_a_link_counts(from_b, from_c, registered, state):
    def report(other, kind, is_registered):
        kinds = ("via_server", "via_member", "unreachable")
        return LinkReport(1, *(frozenset([other] if each == kind else []) for each in kinds), is_registered)

    merged = merge_reports({B: report(C, from_b, "b" in registered), C: report(B, from_c, "c" in registered)})
    assert merged == Connectivity(**{state: frozenset([frozenset((B, C))])})


async def test_a_message_without_a_reply_does_not_make_a_working_path_suspect(world, monkeypatch):
    """A suspect path would be probed, and its heartbeats would also be relayed through other members."""
    players = await open_cluster(world, "abcde")
    await trio.sleep(10)
    suspected = []
    monkeypatch.setattr(Paths, "_send_while_suspect", lambda *args, **_: suspected.append(args))
    for number in range(20):  # covers several rankings, and a commit notice at every phase of the heartbeat
        await players[0].member.request(b"%d" % number)
        await trio.sleep(1.005)
    assert suspected == []
