"""The encoding of a room holds all of its fields and has room for more, and that of protocol 3 is still read."""

import random
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.changes import RoomConverter, decode_room_untrusted, encode_change, encode_room
from failover.rooms.protocol.clock import GameClock
from failover.rooms.protocol.state import DEFAULTS, RoomState
from failover.rooms.protocol.versions import PROTOCOL_VERSION
from failover.rooms.rules.schema import schema_of
from failover.worlds.annotated.conversion import Mismatch, decode_untrusted, encode
from tests.unit.rooms.support.full_room import with_later_fields
from tests.unit.rooms.support.games import Diary

FULL = with_later_fields(RoomState(version=7, types="[]"))
EXTRAS = {
    "clock": {"offset": 2.0, "stopped_at": 1.0},
    "inputs": [0, 7],
    "constants": b"cards",
    "clock_revision": 9,
    "game_version": 7,
}


def in_protocol_3(extras=EXTRAS, **fields):
    """Encode a room as a host with 0.7.0 does."""
    banned = [
        "Eve",
        "This is not a player's name, but the types of the values in this room: []",
        f"This is not a player's name, but fields that older libraries do not know: {encode(extras).hex()}",
    ]
    required = dict(list(DEFAULTS.items())[:14])
    return encode(required | {"revision": 9, "version": 7, "banned": banned} | fields)


@pytest.mark.parametrize("changes", [{}, {"is_extended": True}, {"ending": "Ada wins."}])
@pytest.mark.parametrize("result", [None, False, 0, ""])
def test_every_field_survives_the_encoding(result, changes):
    room = replace(FULL, result=result, **changes)
    assert decode_room_untrusted(encode_room(room)) == room


@pytest.mark.parametrize("version", [7, PROTOCOL_VERSION], ids=["ordinary", "locked"])
def test_a_room_of_protocol_3_is_read_with_the_fields_in_its_banned_names(version):
    room = RoomState(revision=9, version=7, banned=("Eve",), types="[]", inputs=(0, 7), constants=b"cards")
    assert decode_room_untrusted(in_protocol_3(version=version)) == replace(room, clock=GameClock(2.0, 1.0))


def test_a_clock_that_0_3_0_has_carried_along_is_ignored():
    assert decode_room_untrusted(in_protocol_3(revision=10)).clock == GameClock()


def test_the_empty_room_has_the_digest_of_the_previous_release():
    """The host refuses a joiner whose state machine starts with another digest."""
    assert RoomMachine(schema_of(Diary)).digest().hex() == "c5d4e6acce6258cc63e8ec0fe42e47ea"


def test_the_format_of_protocol_4_is_unchanged():
    room = RoomState(version=7, banned=("Eve",), types="[]", inputs=(3,), constants=b"cards", time=5.0)
    fields = {"version": 7, "banned": ["Eve"], "types": "[]", "inputs": [3], "constants": b"cards"}
    assert encode_room(room) == encode([4, fields])


def test_an_optional_field_of_a_later_release_is_ignored():
    protocol, fields = decode_untrusted(encode_room(FULL))
    assert decode_room_untrusted(encode([protocol, fields | {"later": 1}])) == FULL
    assert decode_room_untrusted(in_protocol_3(EXTRAS | {"later": 1})) == decode_room_untrusted(in_protocol_3())


@pytest.mark.parametrize(
    "plain",
    [
        {},
        {"banned": []},
        decode_untrusted(in_protocol_3(extras=[])),
        [5, {}],
        [4, {"version": []}],
        [4, {"version": PROTOCOL_VERSION}],
    ],
)
def test_a_malformed_room_is_refused(plain):
    with pytest.raises((MalformedBytes, Mismatch)):
        decode_room_untrusted(encode(plain))


def test_a_change_does_not_resend_the_constants():
    before = replace(FULL, constants=random.Random(0).randbytes(5000))
    after = replace(before, inputs=(1, 2, 3), revision=300)
    (entry,) = encode_change(0, encode_room(before), encode_room(after), b"")
    assert len(entry) < 200


EDITS = [
    {"game": b"one"},
    {"game": b"two", "revision": 9, "constants": b"table", "time": 2.5},
    {"result": 1},
    {"result": True},
    {"result": 1.0},
    {"players": ()},
    {"server_id": b"other"},
]


@given(st.lists(st.sampled_from(EDITS)))
def test_reusing_the_previous_conversion_changes_no_result(edits):
    converter = RoomConverter()
    room = FULL
    for edit in edits:
        room = replace(room, **edit)
        encoded = encode_room(room, converter)
        assert encoded == encode_room(room)
        assert repr(decode_room_untrusted(encoded, converter)) == repr(decode_room_untrusted(encoded))


@pytest.mark.parametrize("flaw", [{"game": "text"}, {"revision": True}, {"is_listed": 0}, {"match": False}])
def test_a_malformed_room_is_refused_after_a_similar_valid_one(flaw):
    converter = RoomConverter()
    encoded = encode_room(RoomState(version=7))
    decode_room_untrusted(encoded, converter)
    with pytest.raises(Mismatch):
        decode_room_untrusted(encode([4, {"version": 7} | flaw]), converter)
