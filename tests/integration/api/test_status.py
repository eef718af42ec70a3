"""Tests the link statistics, drop counters and other fields of `Member.status()`."""

import ast
import dataclasses
import inspect
import itertools
from collections import Counter

import pytest
import trio

import failover
from failover.node import status
from tests.support.tiers import long
from tests.support.waiting import until


async def test_status_has_link_statistics_for_every_other_member(world):
    players = await world.cluster(2)
    await trio.sleep(30)
    for player, other in (players, reversed(players)):
        links = {info.member: info.link for info in player.member.status().members}
        assert links.pop(player.member.id) is None
        (link,) = links.values()
        assert link.address == str(other.address) and link.path
        assert 30 <= link.path_s <= 40 and link.path_changes == 0
        assert 1.0 <= link.round_trip_min_ms <= link.round_trip_ms <= 3.0  # twice 0.5 to 1 ms
        assert link.round_trip_deviation_ms < 1.0
        assert link.loss == 0.0
        assert link.handshakes == 1
        assert link.datagrams_in > 200 < link.datagrams_out
        assert link.bytes_in >= 32 * link.datagrams_in and link.bytes_out >= 32 * link.datagrams_out
        assert (link.transfers_in, link.transfers_out) == (0, 0)


async def test_status_counts_dropped_datagrams_and_transport_errors(world):
    players = await world.cluster(2)
    one, two = players
    transport = world.air._ends[one.address]
    transport.counters = Counter({"socket: send EPERM": 3})
    world.air.carry(b"too short", two.address, one.address)
    world.air.carry(bytes([9]) * 100, two.address, one.address)
    await trio.sleep(0.1)
    dropped = one.member.status().dropped
    assert dropped["datagram: size"] == 1
    assert dropped["datagram: size or version"] == 1
    assert dropped["socket: send EPERM"] == 3


async def test_every_non_obvious_status_field_has_a_docstring():
    # These names are self-explanatory: ids, indexes and flags.
    plain = {"member", "name", "is_host", "term", "members"} | {
        f"{word}_index" for word in ("last_log", "commit", "applied", "durable", "snapshot")
    }
    for cls in (failover.LinkStatus, status.MemberStatus, status.Status):
        body = ast.parse(inspect.getsource(cls)).body[0].body
        said = {
            before.target.id
            for before, after in itertools.pairwise(body)
            if isinstance(before, ast.AnnAssign) and isinstance(after, ast.Expr)
        }
        assert {field.name for field in dataclasses.fields(cls)} - said <= plain


async def test_failures_survived_does_not_dip_during_a_voter_change(world, nursery):
    players = await world.cluster(5)
    host, gone = players[0].member, players[4].member
    nursery.start_soon(host.remove, gone.id)
    seen, until_s = set(), trio.current_time() + 1
    while trio.current_time() < until_s:
        seen.add(host.status().failures_survived)
        await trio.sleep(0.0002)  # shorter than the network latency
    assert seen == {2, 1}, "five voters survive two failures, and three survive one"


@pytest.mark.parametrize("size", [3, *long(5)])
async def test_the_host_may_fail_as_soon_as_it_reports_surviving_a_failure(world, air, size):
    """During a voter change, the others need the host until they have the entry that completes the change."""
    founder = await world.open(create=True)
    await until(lambda: founder.member.is_host)
    ticket = await founder.member.invite(uses=size)
    others = [await world.open(ticket=ticket) for _ in range(size - 1)]
    with trio.fail_after(10):
        while not (founder.member.status().failures_survived or 0) >= 1:  # noqa: ASYNC110  # every state is to be seen
            await trio.sleep(0.0002)
    air.lose(founder.address)
    await until(lambda: any(other.member.is_host for other in others))


async def test_the_digest_is_computed_once_for_each_state(world, monkeypatch):
    (alone,) = await world.cluster(1)
    digest, calls = alone.machine.digest, []
    monkeypatch.setattr(alone.machine, "digest", lambda: calls.append(1) or digest())
    for moves in (1, 2):
        await alone.member.request(b"a move")
        assert {alone.member.status().digest for _ in range(10)} == {digest()}
        assert len(calls) == moves
