"""Tests the log levels: `info` for operators, `debug` for elections, and `trace` for every message."""

import logging

import trio

import failover
from tests.support.waiting import until
from tests.support.world import host_of


async def an_evening(world):
    players = await world.cluster(3)
    world.air.lose(players[0].address)
    await until(lambda: host_of(players[1:]))
    await players[1].member.request(b"a secret move")
    await trio.sleep(1)


async def test_info_logs_joins_host_migrations_and_quorum_loss(world, caplog):
    caplog.set_level(logging.INFO, "failover")
    await an_evening(world)
    lines = caplog.messages
    assert "member 2 joined" in lines
    assert any(line.startswith("this member is now the host (epoch ") for line in lines)
    assert any(" is the host (silent); " in line and line.endswith(" ms without a host") for line in lines)
    assert "quorum lost: 1 of 3 voters are reachable; missing: member 2, member 3" in lines or any(
        line.startswith("quorum lost: 1 of 3 voters are reachable; missing: ") for line in lines
    )
    assert not any("AppendEntries" in line or "candidate" in line for line in lines)


async def test_the_first_host_that_a_member_sees_is_not_logged_as_a_migration(world, caplog):
    caplog.set_level(logging.INFO, "failover")
    await world.cluster(2)
    lines = [line for line in caplog.messages if line.startswith("member 1 is the host")]
    assert lines == ["member 1 is the host"] * 2


async def test_debug_logs_elections_and_trace_logs_messages(world, caplog):
    caplog.set_level(logging.DEBUG, "failover")
    await an_evening(world)
    assert any(line.startswith("candidate in term ") for line in caplog.messages)
    assert not any(line.startswith("to ") for line in caplog.messages)
    caplog.set_level(5, "failover")
    await an_evening(world)
    assert any("Heartbeat" in line and line.startswith("from ") for line in caplog.messages)
    assert all(len(line) < 400 for line in caplog.messages)


async def test_ticket_secrets_are_never_logged(world, caplog):
    caplog.set_level(5, "failover")
    founder = (await world.cluster(1))[0]
    ticket = failover.net.tickets.Ticket.parse(await founder.member.invite())
    await world.open(ticket=ticket.text())
    await trio.sleep(1)
    for secret in (ticket.entry_key, ticket.invite_secret):
        assert repr(secret)[2:-1] not in caplog.text and secret.hex() not in caplog.text
