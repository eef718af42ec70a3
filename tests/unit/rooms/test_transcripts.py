"""Recorded commands give the same bytes as in the released libraries. See `tests.tools.room_transcripts`."""

import json
from dataclasses import replace

import pytest

from failover import Context, Epoch
from failover.rooms.game import InvalidMove, RoomRandom
from failover.rooms.host import claims, guests, seating
from failover.rooms.host.draft import Draft
from failover.rooms.host.referee import Referee
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol import released
from failover.rooms.protocol.changes import decode_room_untrusted, encode_change, encode_room
from failover.rooms.protocol.commands import encode_command, parse_command_untrusted
from failover.rooms.protocol.play import record_of
from failover.rooms.protocol.state import Guest, RoomState
from failover.rooms.rules.schema import schema_of
from failover.worlds.annotated.conversion import decode_untrusted, encode
from tests.support.paths import RELEASED_DATA
from tests.tools.room_transcripts import games
from tests.tools.room_transcripts.loop_host import LoopHost, encode_for_protocol_4
from tests.tools.room_transcripts.steps import STEP_S, Step, fingerprint


@pytest.fixture(autouse=True)
def _screens_need_no_approval(monkeypatch):
    """In the releases, every screen in a listed room is an owner."""
    monkeypatch.setattr(seating, "needs_approval", lambda draft, newcomer: False)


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


def join_as_released(draft, command, join=guests.join):
    """Apply the release's rule for a taken name, so that the steps after such a join remain comparable."""
    room = draft.room
    caller = command.caller
    namesake = guests.find_namesake(room, command.name)
    if namesake is None or room.find_guest(caller.token_hash) or command.guest_code != room.guest_code:
        return join(draft, command)
    guest = room.guests[namesake.id]
    is_same_address = caller.address == guest.address
    if namesake.is_connected and is_same_address:
        raise InvalidMove("That player is still connected. If it is you, wait a few seconds and try again.")
    if namesake.is_connected:
        raise InvalidMove("Another player has that name.")
    wait_s = guest.called_at + 600 - caller.unix_time
    if not is_same_address and wait_s > 0:
        raise InvalidMove(
            "That name belongs to a player on another phone. Use that phone, choose another name, or try "
            f"again in {wait_s // 60 + 1:.0f} min."
        )
    claims.bind(draft, namesake.id, Guest(*caller, room.event_count))
    seating.reconnect(draft, namesake)
    return None


@pytest.mark.parametrize("transcript", transcripts(1, "b3402e4a", "454c94c2"))
def test_protocol_1_gives_the_released_replies_and_snapshots(transcript):
    machine = RoomMachine(schema_of(getattr(games, transcript["game"])), ignore_bug)
    for step, data, context in steps_of(transcript):
        reply = machine.apply(data, context)
        assert fingerprint(reply) == step.reply, (context, parse_command_untrusted(data), reply)
        assert fingerprint(*machine.snapshot()) == step.result, (context, parse_command_untrusted(data))


@pytest.mark.parametrize("transcript", transcripts(3, "454c94c2"))
def test_protocol_3_gives_the_released_commands_replies_and_log_entries(transcript, monkeypatch):
    # A failed timer now adds an event, which the release skips. A test with its real processes covers that.
    monkeypatch.setattr(Draft, "announce_failure", lambda draft, name: None)
    # The release has no guests who are away, and gives a namesake the seat without approval.
    monkeypatch.setattr(games.Logbook, "guest_away_s", 0)
    monkeypatch.setattr(guests, "join", join_as_released)
    referee = Referee(schema_of(getattr(games, transcript["game"])), ignore_bug)
    room = RoomState(version=1)
    for step, data, context in steps_of(transcript):
        command = parse_command_untrusted(data)
        assert encode_command(command) == data

        before = room
        random = RoomRandom(context.epoch, context.index)
        room, answer = referee.run(before, command, context.sender, context.time, random)
        reply = answer.encode()
        assert fingerprint(reply) == step.reply, (context, command, answer)

        moves = record_of(command, answer)
        entries = encode_change(before.revision, encode_room(before), encode_room(room), reply, moves)
        assert fingerprint(*entries) == step.result, (context, command)


def encode_without_clock_revision(room):
    """Leave out the only extra that today's library adds in these games, and that 0.4.0 ignores."""
    plain = decode_untrusted(encode_room(room))
    if room.clock != RoomState().clock:
        prefix, digits = plain["banned"][-1].split(": ")
        extras = decode_untrusted(bytes.fromhex(digits))
        del extras["clock_revision"]
        plain["banned"][-1] = f"{prefix}: {encode(extras).hex()}"
    return encode(plain)


@pytest.mark.slow
def test_every_field_of_0_4_0_gives_the_released_replies_and_log_entries():
    unused = {each.name for each in released.FIELDS if each.release == "0.4.0"}
    empty = RoomState()
    for case in transcripts(3, "13c6b386"):
        (transcript,) = case.values
        epoch = Epoch(bytes(16), transcript["seed"])
        host = LoopHost(getattr(games, transcript["game"]), epoch, encode_without_clock_revision)
        for step, data, context in steps_of(transcript):
            assert host.run(context.index, step.sender, data) == step, (context, parse_command_untrusted(data))
            assert decode_room_untrusted(host.encoded) == replace(host.room, time=0.0)
            unused = {name for name in unused if getattr(host.room, name) == getattr(empty, name)}
    assert not unused


@pytest.mark.slow
@pytest.mark.parametrize("transcript", [*transcripts(3, "e036e98b"), *transcripts(4, "e036e98b")])
def test_both_protocols_of_0_5_0_give_the_released_replies_and_log_entries(transcript):
    """0.6.0 (440f0a6a) and 0.7.0 (d60cd357) record the same transcripts, byte for byte."""
    encoder = {3: encode_room, 4: encode_for_protocol_4}[transcript["protocol"]]
    host = LoopHost(getattr(games, transcript["game"]), Epoch(bytes(16), transcript["seed"]), encoder)
    for step, data, context in steps_of(transcript):
        assert host.run(context.index, step.sender, data) == step, (context, parse_command_untrusted(data))
