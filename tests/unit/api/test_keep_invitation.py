"""`Member.keep_invitation` keeps one short code open for the cluster, and closes it together with its ticket."""

import pytest
import trio

import failover
from failover.node.discovery.shared_codes import SharedCodes
from tests.unit.support.memory_lan import listed
from tests.unit.support.world import crash, host_of, until

pytestmark = [pytest.mark.virtual_time, pytest.mark.usefixtures("lan")]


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


async def test_a_secret_code_is_never_listed(world, lan):
    players = await world.cluster(2)
    code = await keep(players)
    assert code and await keep(players, listed="Cards") == code and await listed(lan) == []


async def test_a_code_that_a_removal_has_revoked_is_replaced(world):
    host, other, removed = await world.cluster(3)
    first = await keep([host, other, removed])
    await host.member.remove(removed.member.id)
    assert await keep([host, other]) not in (first, None)


@pytest.mark.parametrize("has_crashed", [False, True])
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
