"""Requests while the game is paused for lack of a quorum, in virtual time."""

import pytest
import trio

import failover
from failover.sidecar.game import IN_FLIGHT_MAX
from tests.integration.sidecar.support.sidecar_client import sidecars


async def disconnected_games(world, nursery, **options):
    sides = await sidecars(world, nursery, 2, **options)
    games = [await each.play() for each in sides]
    world.air.cut.add(sides[1].player.address)
    return games


async def test_requests_wait_through_a_long_pause_and_are_applied_once(world, nursery):
    games = await disconnected_games(world, nursery)
    for number in range(2):  # before and after the members detect the pause
        for name, game in zip("ab", games, strict=True):
            await game.say("request", id=number, body=f"{name}{number}", wait=True)
        await trio.sleep(45)
    world.air.cut.clear()
    await trio.sleep(20)
    for game in games:
        assert game.all("answer") == []
        assert sorted(each["body"] for each in game.all("command")) == ["a0", "a1", "b0", "b1"]
        assert sorted(each["id"] for each in game.all("command") if "id" in each) == [0, 1]


@pytest.mark.parametrize(("timeout_s", "fields"), [(30, {}), (5, {"wait": True})])
async def test_a_request_times_out_without_wait_or_with_a_chosen_timeout(world, nursery, timeout_s, fields):
    _, game = await disconnected_games(world, nursery, settings=failover.Settings(request_timeout_s=timeout_s))
    assert f"within {timeout_s} s" in (await game.ask("request", body=1, **fields))["words"]


async def test_a_request_that_the_host_never_decides_still_times_out(world, nursery):
    (side,) = await sidecars(world, nursery, 1, settings=failover.Settings(alive_s=100))
    game = await side.play(decides=True)
    assert (await game.ask("request", body=1, wait=True))["error"] == "OutcomeUnknown"


async def test_a_game_can_continue_alone_however_many_requests_are_waiting(world, nursery):
    game, _ = await disconnected_games(world, nursery)
    for number in range(IN_FLIGHT_MAX):
        await game.say("request", id=1000 + number, body=number, wait=True)
    await game.hear("quorum_lost")
    assert "value" in await game.ask("continue_alone")
    await trio.sleep(5)
    assert sorted(each["body"] for each in game.all("command")) == [*range(IN_FLIGHT_MAX)]


async def test_commands_that_the_hosts_proposed_split_the_game(world, nursery):
    games = await disconnected_games(world, nursery)
    for game in games:
        await game.hear("quorum_lost")
        await game.ask("continue_alone")
        await trio.sleep(0.5)
        await game.say("propose", epoch=game.all("become_host")[-1]["epoch"], body="goal")
    world.air.cut.clear()
    await trio.sleep(20)
    assert [game.all("generation_met")[-1]["is_split"] for game in games] == [True, True]


@pytest.mark.parametrize("answers_ping", [True, False])
async def test_a_request_that_was_sent_before_the_state_of_the_other_game_is_refused(world, nursery, answers_ping):
    (side,) = await sidecars(world, nursery, 1)
    game = await side.play(has_given_up=True)
    game.is_frozen = True
    assert (await game.ask("request", body="outdated"))["error"] == "Refused"
    await (game.say("pong") if answers_ping else game.hear("ready"))
    assert (await game.ask("request", body="current"))["type"] == "command"
