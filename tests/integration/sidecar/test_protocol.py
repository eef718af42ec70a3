"""The guarantees that the sidecar protocol gives to games, tested in virtual time."""

import pytest
import trio

import failover
from failover.sidecar import state_streamer
from tests.integration.sidecar.support.sidecar_client import VirtualSidecar, sidecars
from tests.support.waiting import until


def bodies(game):
    return [command["body"] for command in game.all("command")]


async def test_all_games_get_the_same_commands_and_only_the_sender_gets_the_request_id(world, nursery):
    games = [await each.play() for each in await sidecars(world, nursery, 3)]
    for number, game in enumerate(games):
        answer = await game.ask("request", body={"from": number, "half": 0.5, "whole": 2.0})
        assert answer["body"] == {"from": number, "half": 0.5, "whole": 2}
    await until(lambda: all(len(game.all("command")) == 3 for game in games))
    orders = [[{**command, "id": None} for command in game.all("command")] for game in games]
    assert orders[0] == orders[1] == orders[2]
    assert [len([each for each in game.all("command") if "id" in each]) for game in games] == [1, 1, 1]


async def test_a_game_receives_alternating_presence_events_that_agree_with_the_member_list(world, nursery):
    sides = await sidecars(world, nursery, 3)
    await trio.sleep(1)
    game = await sides[1].play()
    await trio.sleep(20)  # two followers exchange nothing but keepalives, which must not look like a disconnect
    world.air.cut.add(sides[2].player.address)
    await game.hear("member_disconnected")
    world.air.cut.clear()
    await trio.sleep(10)
    about_cleo = [
        each["members"][2]["is_connected"] if each["type"] == "members" else each["type"]
        for each in game.heard
        if each["type"] == "members" or (each["type"].endswith("connected") and each["name"] == "cleo")
    ]
    assert about_cleo == [True, "member_connected", False, "member_disconnected", True, "member_connected"]
    assert [(each["name"], each["is_host"], each["is_me"]) for each in game.all("members")[-1]["members"]] == [
        ("ann", True, False),
        ("ben", False, True),
        ("cleo", False, False),
    ]


async def test_a_game_has_its_state_before_it_receives_the_member_list(world, nursery):
    """Games draw when `members` arrives, and create their state in `restore`."""
    sides = await sidecars(world, nursery, 2)
    await trio.sleep(1)
    game = await sides[1].play()
    await until(lambda: game.all("members"))
    types = [each["type"] for each in game.heard]
    assert types.index("restore") < types.index("members")


async def test_a_reconnecting_game_gets_its_snapshot_and_the_commands_after_it(world, nursery, monkeypatch):
    monkeypatch.setattr(state_streamer, "SNAPSHOT_AFTER", 3)
    beside, other = await sidecars(world, nursery, 2)
    game = await beside.play()
    for number in range(3):
        await game.ask("request", body=number)
    asked = await game.hear("snapshot")
    assert asked["index"] == game.all("command")[-1]["index"]
    await game.ask("request", body="after it")
    await game.say("snapshot", index=asked["index"], part="[0, 1,", more=True)
    await game.ask("snapshot", index=asked["index"], part=" 2]")
    again = await beside.play()
    await again.hear("ready")
    assert [(each["part"], each["more"]) for each in again.all("restore")] == [("[0, 1,", True), (" 2]", False)]
    assert bodies(again) == ["after it"]
    assert beside.machine.digest() == other.machine.digest()


async def test_a_reopened_storage_restores_the_games_snapshot_and_later_commands(world, nursery, monkeypatch):
    monkeypatch.setattr(state_streamer, "SNAPSHOT_AFTER", 3)
    storage = failover.MemoryStorage()
    options = {"settings": failover.Settings(timing=failover.Timing(snapshot_entries=8, kept_entries=0))}
    (beside,) = await sidecars(world, nursery, 1, storage=storage, **options)
    game = await beside.play()
    for number in range(20):
        await game.ask("request", body=number)
        if number == 4:
            await game.ask("snapshot", index=game.all("snapshot")[0]["index"], part="the first ones")
    await beside.player.close()
    again = VirtualSidecar(nursery)
    await again.open(world, storage=storage, **options)
    game = await again.play()
    await game.hear("ready")
    assert game.all("restore")[0]["part"] == "the first ones"
    assert bodies(game) == list(range(3, 20))
    assert again.machine.digest() == beside.machine.digest()


async def test_the_game_on_the_host_decides_and_each_request_is_answered_once(world, nursery):
    ann, ben = await sidecars(world, nursery, 2)
    host, game = await ann.play(decides=True), await ben.play(decides=True)
    await game.say("request", id=1, body="gold")
    asked = await host.hear("request")
    wish = {"epoch": asked["epoch"], "request": asked["number"]}
    await host.say("propose", body="lead", **wish)
    assert (await game.hear(lambda message: message.get("id") == 1))["body"] == "lead"
    assert (await host.ask("refuse", **wish))["error"] == "UsageError"
    await game.say("request", id=2, body="more gold")
    asked = await host.hear(lambda message: message.get("body") == "more gold")
    assert (await host.ask("refuse", epoch=asked["epoch"], request=asked["number"], why="greedy"))["value"] is None
    refused = await game.hear(lambda message: message.get("id") == 2)
    assert (refused["error"], refused["words"]) == ("Refused", "greedy")
    assert bodies(game) == bodies(host) == ["lead"]


async def test_a_frozen_game_loses_the_host_role_and_its_late_proposals_are_rejected(world, nursery):
    sides = await sidecars(world, nursery, 3)
    frozen, *others = [await each.play(decides=True) for each in sides]
    await others[0].say("request", id=1, body="gold")
    asked = await frozen.hear("request")
    frozen.is_frozen = True
    await until(lambda: any(game.all("request") for game in others))
    assert not sides[0].player.member.is_host
    late = await frozen.ask("propose", epoch=asked["epoch"], request=asked["number"], body="too late")
    assert late["error"] == "NotHost"
    host = next(game for game in others if game.all("request"))
    again = await host.hear("request")
    await host.say("propose", epoch=again["epoch"], request=again["number"], body="gold")
    await until(lambda: all(bodies(game) == ["gold"] for game in (frozen, *others)))
    assert others[0].all("command")[0]["id"] == 1


async def test_a_game_whose_state_has_diverged_is_identified(world, nursery, monkeypatch):
    monkeypatch.setattr(state_streamer, "COMPARE_EVERY", 2)
    sides = await sidecars(world, nursery, 3)
    games = [await each.play() for each in sides]
    for game in games:
        await game.hear("ready")
    await games[0].ask("request", body=1)
    await games[0].ask("request", body=2)
    for game, state in zip(games, ("three", "three", "four"), strict=True):
        asked = await game.hear("digest")
        await game.ask("digest", index=asked["index"], digest=state)
    for game in games:
        named = await game.hear("diverged")
        assert named["members"] == [sides[2].player.member.id.hex()]


@pytest.mark.parametrize(
    "line",
    [
        b"{",
        b"[]",
        b"\xff",
        b"{}",
        b'{"type": "bogus"}',
        b'{"type": ["request"]}',
        b'{"type": "__init__"}',
        b'{"type": "request", "body": 1}',
        b'{"type": "request", "id": -1, "body": 1}',
        b'{"type": "request", "id": true, "body": 1}',
        b'{"type": "request", "id": 1e300, "body": 1}',
        b'{"type": "request", "id": 1}',
        b'{"type": "request", "id": 1, "body": NaN}',
        b'{"type": "request", "id": 1, "body": 1e999}',
        b'{"type": "request", "id": 1, "body": "\\ud800"}',
        b'{"type": "refuse", "epoch": "", "request": 1, "why": "\\uDBFF"}',
        b'{"type": "request", "id": 1, "body": 1, "more": 2}',
        b'{"type": "request", "id": 1, "body": ' + b"[" * 100_000,
        b'{"type": "request", "id": 1, "body": "' + b"x" * 65_000 + b'"}',
        b'{"type": "write", "write": []}',
        b'{"type": "write", "id": 1, "write": {"' + b"x" * 1_025 + b'": 1}}',
        b'{"type": "propose", "epoch": "none", "body": 1}',
        b'{"type": "snapshot", "index": 1, "part": ""}',
        b'{"type": "send", "to": "somebody", "body": 1}',
        b'{"type": "invite", "id": 1, "uses": 1.5}',
        b'{"type": "remove", "id": 1, "member": "zz"}',
    ],
    ids=lambda line: line[:60].decode("latin-1"),
)
async def test_a_malformed_message_gets_one_clear_error_and_changes_nothing(world, nursery, line):
    (beside,) = await sidecars(world, nursery, 1)
    game = await beside.play()
    await game.hear("ready")
    before = beside.machine.digest()
    await game.send(line)
    error = await game.hear(lambda message: "error" in message)
    assert len(error["words"]) > 10
    await trio.sleep(1)
    assert [message for message in game.heard if "error" in message] == [error]
    assert beside.machine.digest() == before
    assert (await game.ask("request", body="still here"))["type"] == "command"
