"""The real libraries of 0.3.0 and 0.4.0 treat today's rooms as `failover.rooms.protocol.released` states."""

import json
import subprocess
import sys
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from failover.rooms.protocol.changes import decode_room_untrusted, encode_room
from failover.rooms.protocol.released import FIELDS, Carrier, OlderHost
from failover.rooms.protocol.versions import FIELDS_VERSION
from failover.worlds.annotated.conversion import decode_untrusted
from tests.support.waiting import wait_for
from tests.system.processes.programs import released_host
from tests.system.processes.support.example_runner import Terminals
from tests.unit.rooms.support.driver import Driver
from tests.unit.rooms.support.full_room import with_later_fields

MUST_UPDATE = "The room uses version 65004 of the game, but this computer has version 1. Update the game."


def carried(field, encoded):
    packed = decode_untrusted(encoded)
    _, types, extras = packed["banned"]
    if field.carrier is Carrier.TYPES:
        return types
    if field.carrier is Carrier.PUBLIC_ID:
        return packed["public_id"]
    return decode_untrusted(bytes.fromhex(extras.partition(": ")[2])).get(field.name)


def treatment(field, encoded, result):
    before = carried(field, encoded)
    assert before is not None, f"give {field.name} a value in with_later_fields"
    if result.get("refusal") in (MUST_UPDATE.replace("65004", each) for each in ("65004", "65534", "65535")):
        return OlderHost.REFUSES
    after = carried(field, bytes.fromhex(result["room"]))
    if after is None:
        return OlderHost.DROPS
    if field.name in result["known"]:  # the transcripts cover how it changes
        return OlderHost.MAINTAINS
    assert after == before
    return OlderHost.KEEPS


@pytest.mark.parametrize(("release", "column"), [("454c94c2", "under_0_3"), ("13c6b386", "under_0_4")])
def test_a_released_host_treats_each_field_as_the_table_states(released, column, monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(released))
    driver = Driver(released_host.Stopwatch)
    room = with_later_fields(driver.room)
    ordinary = encode_room(room)
    locked = encode_room(room, needed=FIELDS_VERSION)
    ended = encode_room(replace(room, ending="Ada wins."))
    extended = encode_room(replace(room, is_extended=True))
    rooms = [each.hex() for each in (ordinary, locked, ended, extended)]
    command = [sys.executable, "-m", released_host.__name__, *rooms]
    hosted, refused, refused_end, refused_extension = json.loads(subprocess.check_output(command, cwd=released))
    for field in FIELDS:
        if field.name == "game_version":
            assert treatment(field, locked, refused) is getattr(field, column)
        elif field.name == "ending":
            assert treatment(field, ended, refused_end) is getattr(field, column)
        elif field.name == "is_extended":
            assert treatment(field, extended, refused_extension) is getattr(field, column)
        else:
            assert treatment(field, ordinary, hosted) is getattr(field, column), field

    # The next host continues from the time that the rules saw last.
    returned = decode_room_untrusted(bytes.fromhex(hosted["room"]))
    assert driver.schema.load(returned) == [returned.clock.read(released_host.CLUSTER_TIME)]
    assert returned.banned == room.banned


class Player:
    def __init__(self, terminals, *arguments):
        self._program = terminals.start(*arguments)
        self.greeting = self._read()

    def ask(self, expression):
        self._program.type(expression)
        return self._read()

    def until(self, expression):
        wait_for(lambda: self.ask(f"bool({expression})") == "True", expression)

    def ticket(self):
        self.until("room.ticket")
        return self.ask("room.ticket")

    def throw(self):
        return int(self.ask("room.send(Skipping.throw).result()"))

    def close(self):
        assert self._program.finish() == 0

    def _read(self):
        return self._program.next_line("^= (.*)")[1]


@pytest.fixture
def start(released, monkeypatch, relaxed_timing, rooms_folder):
    with closing(Terminals(Path(__file__).parent / "programs" / "pond_room.py")) as terminals:

        def start(edition, *arguments):
            with monkeypatch.context() as patch:
                if edition == "released":
                    patch.setenv("PYTHONPATH", str(released))
                return Player(terminals, edition, *arguments)

        yield start


@pytest.mark.parametrize("release", ["13c6b386"])
def test_a_released_member_joins_and_hosts_until_the_game_needs_protocol_4(start):
    ada = start("unchanged", "Ada")
    ada.ask("room.start().result()")
    ticket = ada.ticket()
    ben = start("released", "Ben", ticket)
    assert (ada.throw(), ben.throw()) == (1, 2)
    ada.until("room.survives_crash")
    ada.close()
    ben.until("room.is_host")

    # The released host serves a program with the new entry, which takes over and plays without Ben.
    ada = start("protocol 4", "Ada", ben.ticket())
    assert (ada.throw(), ben.throw()) == (3, 4)
    ben.until("room.survives_crash")
    ben.close()
    assert ada.throw() == 5
    ticket = ada.ticket()
    assert "older failover library" in start("released", "Cyn", ticket).greeting

    ben = start("released", "Ben", ticket)
    if ben.greeting != MUST_UPDATE:  # the room has opened as paused, before it reached the host
        ben.until(f"{MUST_UPDATE!r} in repr(events)")
    ben.close()
    assert ada.throw() == 6

    ben = start("protocol 4", "Ben", ticket)
    ben.until(f"room._link.member and room._link.member.status().version == {FIELDS_VERSION}")
    assert (ben.throw(), ada.throw()) == (7, 8)
    assert ben.ask("[each.name for each in room.players]") == "['Ada', 'Ben']"
