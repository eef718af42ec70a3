"""Recorded commands give the same bytes as in the released libraries. See `tests.tools.room_transcripts`."""

import json
from dataclasses import replace

import pytest

from failover import Context, Epoch
from failover.rooms.host import seating
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.changes import decode_room_untrusted
from failover.rooms.protocol.commands import encode_command, parse_command_untrusted
from failover.rooms.protocol.state import RoomState
from failover.rooms.rules.schema import schema_of
from tests.support.paths import RELEASED_DATA
from tests.tools.room_transcripts import games
from tests.tools.room_transcripts.loop_host import LoopHost
from tests.tools.room_transcripts.steps import STEP_S, Step, fingerprint


@pytest.fixture(autouse=True)
def _screens_need_no_approval(monkeypatch):
    """In the releases, every screen in a listed room is an owner."""
    monkeypatch.setattr(seating, "needs_approval", lambda draft, newcomer: False)


@pytest.fixture(autouse=True)
def _only_the_seat_decides_who_owns_the_room(monkeypatch):
    """In the releases, a latecomer in a vacated seat outranks the players in higher seats."""
    monkeypatch.setattr(RoomState, "_with_seniors", lambda room: room)


def transcripts(protocol, *releases):
    cases = []
    for release in releases:
        lines = (RELEASED_DATA / f"transcripts-{release}.jsonl").read_text("utf-8").splitlines()
        for transcript in map(json.loads, lines):
            if transcript["protocol"] == protocol:
                cases.append(pytest.param(transcript, id=f"{release}-{protocol}-{transcript['seed']}"))
    return cases


def steps_of(transcript):
    """Yield each step, with its command's bytes and the context in which it was recorded."""
    epoch = Epoch(bytes(16), transcript["seed"])
    for index, step in enumerate(map(Step._make, transcript["steps"]), 1):
        sender = step.sender and step.sender.encode()
        yield step, bytes.fromhex(step.command), Context(index, epoch, sender, index * STEP_S, 1)


def ignore_bug(name, error):
    pass


@pytest.mark.parametrize("transcript", transcripts(1, "b3402e4a", "454c94c2"))
def test_protocol_1_gives_the_released_replies_and_snapshots(transcript):
    machine = RoomMachine(schema_of(getattr(games, transcript["game"])), ignore_bug)
    for step, data, context in steps_of(transcript):
        reply = machine.apply(data, context)
        assert fingerprint(reply) == step.reply, (context, parse_command_untrusted(data), reply)
        assert fingerprint(*machine.snapshot()) == step.result, (context, parse_command_untrusted(data))


def replay(transcript):
    """Yield each recorded step, with the step that the current library makes of its command."""
    host = LoopHost(getattr(games, transcript["game"]), Epoch(bytes(16), transcript["seed"]))
    for step, data, context in steps_of(transcript):
        assert encode_command(parse_command_untrusted(data)) == data
        yield step, host.run(context.index, step.sender, data)
        assert decode_room_untrusted(host.encoded) == replace(host.room, time=0.0)


@pytest.mark.slow
@pytest.mark.parametrize("transcript", transcripts(3, "13c6b386", "e036e98b"))
def test_the_replies_equal_those_of_a_host_that_writes_protocol_3(transcript):
    for recorded, current in replay(transcript):
        assert current.reply == recorded.reply, recorded


@pytest.mark.slow
@pytest.mark.parametrize("transcript", transcripts(4, "e036e98b"))
def test_protocol_4_gives_the_released_replies_and_log_entries(transcript):
    """0.6.0 (440f0a6a) and 0.7.0 (92765021) record the same transcripts as 0.5.0, byte for byte."""
    for recorded, current in replay(transcript):
        assert current == recorded
