"""Tests invites: a removed member cannot learn a valid invite secret, and only the host's clock decides expiry."""

import math
from collections.abc import Callable

import pytest
import trio

import failover
from failover.net.tickets import Ticket
from failover.state.log_records import ACTIONS, RECORDS, OpenInvite, SystemCommand
from tests.support.waiting import until
from tests.support.world import settled, voters

HOUR_S = 3_600.0


class Calendar:
    """A manually advanced wall clock, from which skewed clocks can be derived."""

    def __init__(self) -> None:
        self.now = 1_800_000_000.0

    def clock(self, wrong_by_s: float = 0.0) -> Callable[[], float]:
        return lambda: self.now + wrong_by_s

    async def advance(self, seconds: int) -> None:
        """Advance in small steps, because a host treats a wall clock jump as a pause and steps down."""
        for _ in range(16 * seconds):
            await trio.sleep(1 / 16)
            self.now += 1 / 16


def note_invites(player) -> set[bytes]:
    """Return a set that collects the secret of every invite appended to this member's log from now on."""
    log, secrets = player.member._parts.engine._core.log, set()
    extend = log.extend

    def noting(entries):
        for record in (RECORDS.decode_untrusted(entry.command) for entry in entries if entry.command):
            if isinstance(record, SystemCommand):
                action = ACTIONS.decode_untrusted(record.action)
                if isinstance(action, OpenInvite):
                    secrets.add(action.secret)
        extend(entries)

    log.extend = noting
    return secrets


async def test_a_member_being_removed_never_receives_a_valid_invite_secret(world):
    """A voter keeps receiving log entries until the membership change that removes it is complete."""
    host, other, leaving = await world.cluster(3)
    read = note_invites(leaving)
    before = Ticket.parse(await other.member.invite())
    await settled([host, other, leaving])
    assert before.invite_secret in read
    tickets = []

    async def invite():
        while not host.member._parts.engine._core.log.membership.is_joint:  # noqa: ASYNC110  # for a millisecond
            await trio.sleep(0.0001)
        tickets.append(await host.member.invite())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(invite)
        await host.member.remove(leaving.member.id)
    await settled([host, other])
    assert Ticket.parse(tickets[0]).invite_secret not in read
    assert [each.id for each in host.member.invites()] == [Ticket.parse(tickets[0]).invite_id]
    await world.open(ticket=tickets[0], name="new")
    assert len(host.member.status().members) == 3


@pytest.mark.parametrize("wrong_by_s", [-5 * HOUR_S, 5 * HOUR_S])
async def test_invite_expiry_is_unaffected_by_the_inviters_clock_skew(world, wrong_by_s):
    calendar = Calendar()
    host = await world.open(create=True, unix_time=calendar.clock())
    await until(lambda: host.member.is_host)
    wrong = await world.open(ticket=await host.member.invite(), unix_time=calendar.clock(wrong_by_s))
    await until(lambda: voters(host) == 2)
    ticket = await wrong.member.invite(uses=2, expires_s=5)
    assert Ticket.parse(ticket).expires_at == calendar.now + 5
    await calendar.advance(4)
    await world.open(ticket=ticket)
    await calendar.advance(1)
    with pytest.raises(failover.NotAdmitted, match="expired"):
        await world.open(ticket=ticket)
    assert not host.events(failover.StopHost)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda member: member.invite(expires_s=math.inf), "expires_s must be .* got inf"),
        (lambda member: member.invite(expires_s=math.nan), "expires_s must be .* got nan"),
        (lambda member: member.invite(expires_s=-5), "expires_s must be .* got -5"),
        (lambda member: member.invite(expires_s="60"), "expires_s must be .* got '60'"),
        (lambda member: member.invite(uses=2.0), "uses must be an integer .* got 2.0"),
        (lambda member: member.short_code(uses=2.0), "uses must be an integer .* got 2.0"),
        (lambda member: member.close_invite("x"), "invite_id must be .* got 'x'"),
        (lambda member: member.remove(member.id.hex()), "member must be .* 32 bytes"),
        (lambda member: member.remove(member.id[:4]), "member must be .* 32 bytes"),
    ],
)
async def test_an_invalid_argument_is_a_usage_error(world, call, message):
    alone = await world.open(create=True)
    with pytest.raises(failover.UsageError, match=message):
        await call(alone.member)
    assert alone.member.invites() == ()
