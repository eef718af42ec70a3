"""Both encodings of a room hold all of its fields, and have room for more."""

import random
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover import MalformedBytes
from failover.rooms.protocol import released
from failover.rooms.protocol.changes import RoomConverter, decode_room_untrusted, encode_change, encode_room
from failover.rooms.protocol.state import DEFAULTS, RoomState
from failover.rooms.protocol.versions import FIELDS_VERSION, NEWEST_VERSION, PROTOCOL_VERSION
from failover.worlds.annotated.conversion import Mismatch, decode_untrusted, encode
from tests.unit.rooms.support.full_room import with_later_fields

VERSIONS = [PROTOCOL_VERSION, FIELDS_VERSION]
FULL = with_later_fields(RoomState(version=7, types="[]"))


@pytest.mark.parametrize("result", [None, False, 0, ""])
@pytest.mark.parametrize("needed", VERSIONS)
@pytest.mark.parametrize("agreed", VERSIONS)
def test_every_field_survives_the_encoding(agreed, needed, result):
    room = replace(FULL, result=result)
    assert decode_room_untrusted(encode_room(room, agreed, needed)) == room


def test_every_field_that_0_3_0_lacks_has_a_row():
    names = list(DEFAULTS)
    assert names.index("types") == 25
    assert set(names[25:]) <= {each.name for each in released.FIELDS}


def test_the_format_of_protocol_4_is_unchanged():
    room = RoomState(version=7, banned=("Eve",), types="[]", inputs=(3,), constants=b"cards", time=5.0)
    fields = {"version": 7, "banned": ["Eve"], "types": "[]", "inputs": [3], "constants": b"cards"}
    assert encode_room(room, FIELDS_VERSION) == encode([4, fields])


def test_an_optional_field_of_a_later_release_is_ignored():
    protocol, fields = decode_untrusted(encode_room(FULL, FIELDS_VERSION))
    assert decode_room_untrusted(encode([protocol, fields | {"later": 1}])) == FULL
    packed = decode_untrusted(encode_room(FULL))
    prefix, digits = packed["banned"].pop().split(": ")
    extras = decode_untrusted(bytes.fromhex(digits)) | {"later": 1}
    packed["banned"].append(f"{prefix}: {encode(extras).hex()}")
    assert decode_room_untrusted(encode(packed)) == FULL


@pytest.mark.parametrize("agreed", VERSIONS)
def test_a_later_protocol_can_lock_this_library_out(agreed):
    assert decode_room_untrusted(encode_room(FULL, agreed, NEWEST_VERSION + 1)).version == NEWEST_VERSION + 1


@pytest.mark.parametrize(
    "plain", [{}, {"banned": []}, [5, {}], [4, {"version": []}], [4, {"version": FIELDS_VERSION}]]
)
def test_a_malformed_room_is_refused(plain):
    with pytest.raises((MalformedBytes, Mismatch)):
        decode_room_untrusted(encode(plain))


@pytest.mark.parametrize("agreed", VERSIONS)
def test_a_change_does_not_resend_the_constants(agreed):
    before = replace(FULL, constants=random.Random(0).randbytes(5000))
    after = replace(before, inputs=(1, 2, 3), revision=300)
    (entry,) = encode_change(0, encode_room(before, agreed), encode_room(after, agreed), b"")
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


@given(st.lists(st.sampled_from(EDITS)), st.sampled_from(VERSIONS))
def test_reusing_the_previous_conversion_changes_no_result(edits, agreed):
    converter = RoomConverter()
    room = FULL
    for edit in edits:
        room = replace(room, **edit)
        encoded = encode_room(room, agreed, converter=converter)
        assert encoded == encode_room(room, agreed)
        assert repr(decode_room_untrusted(encoded, converter)) == repr(decode_room_untrusted(encoded))


@pytest.mark.parametrize("flaw", [{"game": "text"}, {"revision": True}, {"is_listed": 0}, {"match": False}])
def test_a_malformed_room_is_refused_after_a_similar_valid_one(flaw):
    converter = RoomConverter()
    encoded = encode_room(RoomState(version=7))
    decode_room_untrusted(encoded, converter)
    with pytest.raises(Mismatch):
        decode_room_untrusted(encode(decode_untrusted(encoded) | flaw), converter)
