"""Every message with an `id` gets exactly one response, however the call ends."""

import json
import sys

import pytest
import trio
from trio.testing import lockstep_stream_pair, memory_stream_pair

import failover
from failover.sidecar import state_streamer
from failover.sidecar.calls import calls_of
from failover.sidecar.connections import TcpConnection
from failover.sidecar.game import NONCE_SIZE, Game
from failover.sidecar.machine import SidecarMachine
from failover.sidecar.messages import Messages
from failover.sidecar.sidecar import Sidecar, SidecarOptions
from tests.integration.sidecar.support.sidecar_client import GameClient, sidecars
from tests.support.waiting import until
from tests.support.world import virtual_surroundings, voters

SHORT_TIMEOUT = failover.Settings(request_timeout_s=2)


def responses(game, number):
    return [message for message in game.heard if message.get("id") == number]


async def only_response(game, number):
    await until(lambda: responses(game, number))
    await trio.sleep(3)
    (response,) = responses(game, number)
    return response


async def epoch_of(game):
    return (await game.hear("become_host"))["epoch"]


@pytest.fixture
async def game(world, nursery):
    (side,) = await sidecars(world, nursery, 1)
    return await side.play()


@pytest.mark.parametrize(
    "body",
    [
        b"NaN",
        b"-inf",
        b"1e999",
        b'"\\ud800"',
        b'"\xed\xa0\x80"',
        b'"\xff"',
        b'"\x01"',
        b"[" * 50_000 + b"]" * 50_000,
        b'[{"id": 8}, "\\"id\\": 9, ]", nan]',
    ],
    ids=lambda body: ascii(body[:12]),
)
async def test_invalid_json_is_answered_wherever_its_id_is(game, body):
    await game.send(b'{"type": "request", "id": 1, "body": %s}' % body)
    await game.send(b'{"body":%s,"type":"request","id":2.0}' % body)
    for number in (1, 2):
        assert (await only_response(game, number))["error"] == "MalformedBytes"


async def test_an_id_inside_an_invalid_body_answers_no_call(game):
    await game.send(b'{"type": "send", "body": {"id": 1, "x": NaN}}')
    assert "id" not in await game.hear("error")


async def test_a_body_that_is_nested_almost_too_deeply_is_answered(game):
    depths = range(sys.getrecursionlimit() - 150, sys.getrecursionlimit())
    for depth in depths:
        await game.send(b'{"type": "request", "id": %d, "body": %s}' % (depth, b"[" * depth + b"]" * depth))
    await trio.sleep(3)
    assert sorted(message["id"] for message in game.heard if "id" in message) == list(depths)


EXTREMES = {
    "int": (-1, 10**400),
    "float": (-1, 10**400),
    "str": ("", "00" * 500),
    "bool": (False, True),
    "Any": (None, "x" * 70_000),
    "Object": ({}, {"": "x" * 70_000}),
}
CALLS = calls_of(object.__new__(Messages))


@pytest.mark.parametrize("kind", CALLS)
async def test_each_message_type_is_answered_despite_extreme_fields(game, kind, caplog):
    for number in (0, 1):
        fields = {
            name: EXTREMES[annotation.removesuffix(" | None")][number]
            for name, annotation in CALLS[kind].parameters.items()
        }
        await game.say(kind, **fields | {"id": number})
        await only_response(game, number)
    assert "unexpected error" not in caplog.text


@pytest.mark.parametrize("kind", ["loss", "invite"])
async def test_an_unexpected_exception_is_answered_and_logged(game, kind, monkeypatch, caplog):
    monkeypatch.setattr(failover.Member, kind, lambda *_, **__: 1 / 0)
    assert (await game.ask(kind))["error"] == "OutcomeUnknown"
    assert "ZeroDivisionError" in caplog.text


@pytest.mark.parametrize("sender", [0, 1], ids=["own request", "another player's request"])
async def test_a_proposal_and_the_request_that_it_accepts_are_both_answered(world, nursery, sender):
    games = [await each.play(decides=True) for each in await sidecars(world, nursery, 2)]
    await games[sender].say("request", id=1, body="dig")
    asked = await games[0].hear("request")
    await games[0].say("propose", id=2, epoch=asked["epoch"], request=asked["number"], body="gold")
    assert (await only_response(games[sender], 1))["body"] == "gold"
    assert await only_response(games[0], 2) == {"type": "answer", "id": 2, "value": None}


async def test_proposals_that_a_host_migration_loses_fail_without_a_timeout(world, nursery):
    sides = await sidecars(world, nursery, 3, settings=failover.Settings(request_timeout_s=3600))
    host = await sides[0].play(decides=True)
    player, _ = [await each.play() for each in sides[1:]]
    await player.say("request", id=1, body="dig")
    asked = await host.hear("request")
    world.air.cut.add(sides[0].player.address)
    await host.say("propose", id=1, epoch=asked["epoch"], body="tick")
    await host.say("propose", id=2, epoch=asked["epoch"], request=asked["number"], body="gold")
    assert (await only_response(player, 1))["body"] == "dig"
    world.air.cut.clear()
    for number in (1, 2):
        assert (await only_response(host, number))["error"] == "OutcomeUnknown"


@pytest.mark.parametrize("kind", ["request", "propose"])
@pytest.mark.parametrize(("pause_s", "error"), [(1, None), (4, "OutcomeUnknown")])
async def test_a_command_that_a_pause_delays_is_not_a_second_response(world, nursery, kind, pause_s, error):
    sides = await sidecars(world, nursery, 2, settings=SHORT_TIMEOUT)
    host, _ = [await each.play() for each in sides]
    epoch = await epoch_of(host)
    fields = {"epoch": epoch} if kind == "propose" else {}
    world.air.cut.add(sides[1].player.address)
    await host.say(kind, id=1, body="late", **fields)
    await trio.sleep(pause_s)
    world.air.cut.clear()
    await host.hear("command")
    assert (await only_response(host, 1)).get("error") == error


async def test_calls_that_share_an_id_get_one_response_each(game):
    for body in "ab":
        await game.say("request", id=1, body=body)
    await trio.sleep(3)
    assert sorted(each["body"] for each in responses(game, 1)) == ["a", "b"]


async def test_a_request_whose_command_is_in_a_snapshot_is_answered_after_the_restore(world, nursery, monkeypatch):
    monkeypatch.setattr(state_streamer, "SNAPSHOT_AFTER", 3)
    settings = failover.Settings(timing=failover.Timing(snapshot_entries=20, kept_entries=0))
    sides = await sidecars(world, nursery, 3, settings=settings)
    host = await sides[0].play(decides=True)
    player = await sides[1].play()
    await player.say("request", id=1, body="mine", wait=True)
    asked = await host.hear("request")
    world.air.cut.add(sides[1].player.address)
    await host.say("propose", epoch=asked["epoch"], request=asked["number"], body="mine")
    for number in range(50):
        await host.ask("propose", epoch=asked["epoch"], body=number)
        if number == 3:
            await host.ask("snapshot", index=host.all("snapshot")[0]["index"], part="with mine")
    world.air.cut.clear()
    response = await only_response(player, 1)
    assert response["error"] == "OutcomeUnknown"
    assert "was committed" in response["words"]
    earlier = player.heard[: player.heard.index(response)]
    assert any(message.get("part") == "with mine" for message in earlier)


async def test_calls_are_answered_when_the_member_is_superseded_and_reopened(world, nursery, monkeypatch):
    open_member = failover.open_member

    def open_in_world(machine, **options):
        virtual = {"transport": world.air.transport(), "surroundings": virtual_surroundings()}
        return open_member(machine, **virtual | options)

    monkeypatch.setattr(failover, "open_member", open_in_world)
    sidecar = Sidecar(SidecarOptions(token="0123456789abcdef", create=True))
    sidecar._nursery = nursery
    await sidecar._open_from_options()
    mine, its = memory_stream_pair()
    game = GameClient(mine)
    nursery.start_soon(sidecar._listener.serve, its)
    nursery.start_soon(game.listen)
    await game.ask("hello", token="0123456789abcdef")
    other = await world.open(ticket=(await game.ask("invite"))["value"], machine=SidecarMachine())
    await until(lambda: voters(other) == 2)
    epoch = await epoch_of(game)
    world.air.cut.add(other.address)
    await game.say("propose", id=1, epoch=epoch, body=1)
    await game.say("request", id=2, body=2, wait=True)
    await game.say("write", id=3, write={"key": 3})
    await game.say("invite", id=4)
    await trio.sleep(1)
    sidecar._session.member._lifecycle.stop(failover.Superseded("another player has continued the game"))
    for number in range(1, 5):
        assert (await only_response(game, number))["error"] == "OutcomeUnknown"
    assert len(game.all("opened")) == 2


async def test_responses_survive_the_cancellation_of_their_sender(nursery):
    mine, its = lockstep_stream_pair()
    game = Game(TcpConnection(its), bytes(NONCE_SIZE))
    nursery.start_soon(game.listen)
    for number in (1, 2):
        with trio.move_on_after(1):
            await game.send({"id": number})
    with trio.fail_after(1):
        for number in (1, 2):
            assert json.loads(await mine.receive_some()) == {"id": number}
