"""`Member.keep_invitation` keeps one short code open for the cluster, and closes it together with its ticket."""

import pytest
import trio

import failover
from failover.node.discovery.shared_codes import SharedCodes
from failover.node.discovery.short_codes import CODE_MAX_S
from tests.support.memory_lan import listed
from tests.support.tiers import long
from tests.support.waiting import until
from tests.support.world import crash, host_of, virtual_wall_clock

pytestmark = pytest.mark.usefixtures("lan")


async def keep(players, is_open=True, **options):
    """Call `keep_invitation` on every member, and return the one code that all of them then show."""
    for player in players:
        player.member.keep_invitation(is_open, **options)
    await trio.sleep(6)
    [code] = {getattr(player.member.invitation, "code", None) for player in players}
    return code


async def test_one_code_survives_a_host_crash_and_the_new_host_updates_its_listing(world, lan):
    host, *others = await world.cluster(3)
    code = await keep([host, *others], listed="1 of 4")
    assert await listed(lan) == [("1 of 4", code)]
    await crash(world, host)
    assert await keep(others, listed="2 of 4") == code and await listed(lan) == [("2 of 4", code)]
    assert await keep(others, listed="4 of 4", is_hidden=True) == code and await listed(lan) == []
    await keep(others, listed="2 of 4")
    assert await keep(others) == code and await listed(lan) == []
    await world.open(ticket=code)


@pytest.mark.parametrize("title", ["", "Cards"])
async def test_a_host_that_has_just_restarted_keeps_the_code(world, lan, title):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    other = await world.open(ticket=await host.member.invite())
    code = await keep([host, other], listed=title)
    world.air.lose(host.address)
    with trio.move_on_after(0.1):
        await host.member.request(b"with the longer log, only this member can win the next election")
    await crash(world, host)
    await trio.sleep(3)
    host = await world.open(storage=storage, at=host.address)
    assert await keep([host, other], listed=title) == code and host.member.is_host
    assert sum(end.is_open and end.hears_calls for end in lan.ends.values()) == 1
    assert await listed(lan) == ([(title, code)] if title else [])
    await world.open(ticket=code)


async def test_the_code_still_admits_under_a_host_whose_wall_clock_is_days_ahead(world):
    host = await world.open(create=True)
    ahead = await world.open(
        ticket=await host.member.invite(), unix_time=lambda: virtual_wall_clock() + 2 * CODE_MAX_S
    )
    code = await keep([host, ahead])
    await host.close()
    assert await keep([ahead]) == code
    await world.open(ticket=code)


async def reopened(world, player, storage, after_s=0):
    """Close the only member of a cluster, and open it again `after_s` seconds later by the wall clock."""
    await player.close()
    return await world.open(storage=storage, at=player.address, unix_time=lambda: virtual_wall_clock() + after_s)


@pytest.mark.parametrize("title", [*long(""), "Cards"])
async def test_a_code_outlives_a_restart_of_the_whole_cluster_until_it_expires(world, lan, title):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    code = await keep([host], listed=title)
    host = await reopened(world, host, storage, after_s=CODE_MAX_S - 100)
    assert await keep([host], listed=title, is_hidden=True) == code and await listed(lan) == []
    assert await keep([host], listed="Again") == code
    assert await listed(lan) == ([("Again", code)] if title else [])
    await trio.sleep(90)
    assert await keep([host]) not in (code, None)


@pytest.mark.parametrize(("before", "after"), [("", "Cards"), ("Cards", "")])
async def test_a_restart_that_changes_whether_the_game_is_listed_replaces_the_code(world, lan, before, after):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    old = await keep([host], listed=before)
    host = await reopened(world, host, storage)
    new = await keep([host], listed=after)
    assert new not in (old, None) and len(host.member.invites()) == 1
    assert await listed(lan) == ([(after, new)] if after else [])


@pytest.mark.parametrize("how", ["close_short_code", "short_code", "expiry"])
async def test_a_code_that_has_ended_is_not_restored(world, how):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    code = await keep([host])
    if how == "close_short_code":
        host.member.close_short_code()
    elif how == "short_code":
        await host.member.short_code()
    await trio.sleep(1)
    host = await reopened(world, host, storage, after_s=CODE_MAX_S if how == "expiry" else 0)
    assert await keep([host]) not in (code, None)


@pytest.mark.parametrize("how", ["close_short_code", "keep_invitation", "short_code"])
async def test_a_code_that_ends_just_before_a_restart_stays_closed(world, how):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    code, ticket = await keep([host]), host.member.invitation.ticket
    keeper = host.member._parts.invitations
    keeper._keep_open = keeper._close = trio.sleep_forever  # the restart comes before the keeper's next poll
    if how == "close_short_code":
        host.member.close_short_code()
    elif how == "keep_invitation":
        host.member.keep_invitation(False)
    else:
        await host.member.short_code()
    host = await reopened(world, host, storage)
    assert await keep([host]) not in (code, None)
    for closed in (code, ticket):
        with pytest.raises(failover.Unreachable):
            await world.open(ticket=closed)


async def test_a_code_stays_closed_if_another_member_is_the_host_after_the_restart(world):
    storage = failover.MemoryStorage()
    host = await world.open(create=True)
    other = await world.open(storage=storage, ticket=await host.member.invite())
    code = await keep([host, other])
    for player in (host, other):  # the restart comes before a keeper's next poll
        player.member._parts.invitations._keep_open = trio.sleep_forever
    host.member.close_short_code()
    await host.close()
    await until(lambda: other.member.is_host)
    other = await reopened(world, other, storage)
    assert await keep([other]) not in (code, None)


async def test_a_secret_code_is_never_listed(world, lan):
    players = await world.cluster(2)
    code = await keep(players)
    assert code and await keep(players, listed="Cards") == code and await listed(lan) == []


async def test_a_code_that_a_removal_has_revoked_is_replaced(world):
    host, other, removed = await world.cluster(3)
    first = await keep([host, other, removed])
    await host.member.remove(removed.member.id)
    assert await keep([host, other]) not in (first, None)


@pytest.mark.parametrize("has_crashed", [*long(False), True])
async def test_closing_ends_the_code_and_its_ticket_but_no_other_invite(world, has_crashed):
    players = await world.cluster(3)
    first, ticket = await keep(players), players[0].member.invitation.ticket
    private = await players[1].member.invite()
    if has_crashed:
        await crash(world, players.pop(0))
    assert await keep(players, False) is None
    with pytest.raises(failover.Unreachable):
        await world.open(ticket=ticket)
    await world.open(ticket=private)

    late = await host_of(players).member.short_code()
    assert await keep(players, False) == late
    host_of(players).member.close_short_code()
    assert await keep(players) not in (first, late, None)


async def test_closing_also_ends_a_ticket_from_before_a_restart(world):
    storage = failover.MemoryStorage()
    host = await world.open(storage=storage, create=True)
    assert await keep([host])
    await host.close()
    host = await world.open(storage=storage, at=host.address)
    await host.member.read_barrier()
    assert len(host.member.invites()) == 1
    assert await keep([host], False) is None and not host.member.invites()


async def test_closing_ends_a_code_that_was_opened_a_moment_ago(world):
    [host] = players = await world.cluster(1)
    await keep(players)
    await host.member.short_code()
    host.member.keep_invitation(False)
    assert host.member.invitation is None
    await until(lambda: not host.member.invites())


async def test_a_ticket_stands_in_for_a_code_that_cannot_be_opened(world, monkeypatch):
    def refuse(*_):
        raise failover.PortInUse("the port is taken")

    monkeypatch.setattr(SharedCodes, "_start_serving", refuse)
    [host] = players = await world.cluster(1)
    assert await keep(players) == ""
    first = host.member.invitation
    assert first.problem == "the port is taken"
    guest = await world.open(ticket=first.ticket)
    await host.member.remove(guest.member.id)
    await until(lambda: host.member.invitation not in (first, None))
    await world.open(ticket=host.member.invitation.ticket)
    assert await keep(players, False) is None and not host.member.invites()


@pytest.mark.parametrize(("title", "message"), [("x" * 97, "96 bytes"), (7, "must be a string, got 7")])
async def test_an_invalid_title_is_refused_at_once(world, title, message):
    [host] = await world.cluster(1)
    with pytest.raises(failover.UsageError, match=message):
        host.member.keep_invitation(listed=title)
