"""The shortcuts that recognize, encode and decode application commands agree with the general codec."""

import cbor2
import pytest
from hypothesis import given
from hypothesis import strategies as st

from failover.errors import MalformedBytes
from failover.ids import ClusterId, Generation, MemberId
from failover.net.secrets import Secrets
from failover.raft.messages import Entry
from failover.state.log_records import (
    RECORDS,
    AppCommand,
    Caller,
    Founding,
    MemberInfo,
    SystemCommand,
    decode_host_command_untrusted,
    encode_host_command,
    is_app_command,
)
from failover.state.versions import decode_records

ME = MemberId(b"m" * 32)
CALLER = Caller(ME, 2, 2, 2)
FOUNDING = Founding(
    ClusterId(b"c" * 16), Generation(b"g" * 16), MemberInfo(ME, "", ()), Secrets(2, b"p" * 32, b"g" * 32)
)


def test_an_application_command_is_recognized_without_decoding_it() -> None:
    for caller in (None, CALLER):
        for size in (1, 23, 24, 255, 256, 65_536):
            assert is_app_command(RECORDS.encode(AppCommand(2, caller, b"\x02" * size)))


def test_a_system_record_is_never_mistaken_for_an_application_command() -> None:
    for record in (FOUNDING, SystemCommand(2, CALLER, b"\x02"), SystemCommand(2, None, b"\x02" * 300)):
        assert not is_app_command(RECORDS.encode(record))


@given(st.binary(max_size=80) | st.tuples(st.integers(0x80, 0x9F), st.binary(max_size=60)).map(
    lambda parts: bytes([parts[0]]) + parts[1]
))  # fmt: skip
def test_bytes_recognized_as_an_application_command_are_one_or_are_malformed(data: bytes) -> None:
    if is_app_command(data):
        try:
            assert isinstance(RECORDS.decode_untrusted(data), AppCommand)
        except MalformedBytes:
            assert not isinstance(_loosely(data), list) or _loosely(data)[0] == 2


@pytest.mark.parametrize("size", [1, 23, 256, 65_535, 65_536])
@pytest.mark.parametrize("time_us", [0, 2**32, 2**63 - 1])
def test_the_general_codec_reads_the_fixed_layout(size, time_us):
    record = encode_host_command(time_us, b"x" * size)
    assert RECORDS.decode_untrusted(record) == AppCommand(time_us, None, b"x" * size)
    assert is_app_command(record)


def test_the_fixed_layout_decoder_accepts_only_what_the_general_codec_accepts():
    record = encode_host_command(1_000, b"move")
    damaged = [record[:at] + bytes([byte]) + record[at + 1 :] for at in range(len(record)) for byte in range(256)]
    damaged += [record[:size] for size in range(len(record))] + [record + b"\0"]
    accepted = {data: found for data in damaged if (found := decode_host_command_untrusted(data))}
    assert record in accepted
    assert all(RECORDS.decode_untrusted(data) == found for data, found in accepted.items())


def test_a_batch_may_mix_both_layouts_and_empty_entries():
    own, requested = AppCommand(1, None, b"own"), AppCommand(2, CALLER, b"requested")
    fixed = encode_host_command(1, b"own")
    commands = [fixed, b"", RECORDS.encode(requested), fixed, RECORDS.encode(own)]
    entries = [Entry(index, 1, command) for index, command in enumerate(commands, 1)]
    assert list(decode_records(entries)) == [own, None, requested, own, own]


def _loosely(data: bytes) -> object:
    try:
        return cbor2.loads(data)
    except cbor2.CBORError, ValueError, TypeError, OverflowError:
        return None
