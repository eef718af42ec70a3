"""Binary encodings and checksums for the values in a storage file.

Every stored value has a checksum, so that corruption is detected on reading, before it can make members diverge.
Functions named `..._untrusted` parse bytes that a failing disk may have changed, and raise only `MalformedBytes`.
"""

import math
import struct
from zlib import crc32

from failover.errors import MalformedBytes, require
from failover.ids import CLUSTER_ID_SIZE, MEMBER_ID_SIZE, ClusterId, LogIndex, MemberId, Term
from failover.raft.effects import HardState, SnapshotMeta
from failover.raft.membership import Membership
from failover.storage.contract import Identity

INTEGER_MAX = 2**63 - 1
"""The largest integer that SQLite holds."""

_COUNTS = struct.Struct(">4H")
_HARD_STATE = struct.Struct(">Qd")
_SNAPSHOT = struct.Struct(">5Q")
_CHECKSUM = struct.Struct(">I")
_NUMBER = struct.Struct(">Q")
_PRIVATE_KEY_SIZE = 32


INDEX_FACTOR = 2654435761
"""The multiplier that mixes a log entry's index into the initial value of the entry's CRC-32.

Because the multiplier is odd, two indexes give the same 32-bit product only if they are equal modulo 2**32.
"""


def term_seed(term: int) -> int:
    """Return the term's contribution to the initial value of a log entry's CRC-32.

    A term has 64 bits, but the initial value has only 32. The term's upper half is therefore XORed into its lower
    half.
    """
    return (term ^ term >> 32) * 40503


def entry_checksum(index: int, term: int, command: bytes, membership: bytes | None) -> int:
    """Return the CRC-32 of a log entry.

    The CRC's initial value depends on the entry's index and term. The checksum therefore also detects an intact
    entry that is stored at the wrong position.
    """
    checksum = crc32(command, (index * INDEX_FACTOR + term_seed(term)) & 0xFFFFFFFF)
    return checksum if membership is None else crc32(membership, checksum)


def seal(record: bytes, name: str) -> bytes:
    """Return `record` with a checksum appended. The checksum covers both `record` and its `name`."""
    return record + _CHECKSUM.pack(crc32(record, crc32(name.encode())))


def unseal_untrusted(sealed: object, name: str) -> bytes:
    """Verify the checksum at the end of a record, and return the record without the checksum.

    This function is the inverse of `seal`.
    """
    if not isinstance(sealed, bytes) or len(sealed) < _CHECKSUM.size:
        raise MalformedBytes(f"record {name} is not a byte string, or is too short to contain a checksum")
    record, checksum = sealed[: -_CHECKSUM.size], sealed[-_CHECKSUM.size :]
    if seal(record, name) != record + checksum:
        raise MalformedBytes(f"record {name} has the wrong checksum")
    return record


def pack_membership(membership: Membership) -> bytes:
    """Encode a Raft membership as bytes.

    The encoding has three parts:

    1. The sizes of `voters`, `outgoing`, `learners` and `learners_next`, as 16-bit integers.
    2. The member ids in those four sets, sorted within each set.
    3. The sorted member ids of the witnesses.
    """
    sets = (membership.voters, membership.outgoing, membership.learners, membership.learners_next)
    ids = b"".join(member for members in (*sets, membership.witnesses) for member in sorted(members))
    require(
        len(ids) == MEMBER_ID_SIZE * (sum(map(len, sets)) + len(membership.witnesses)),
        "member ids must be 32 bytes",
    )
    return _COUNTS.pack(*map(len, sets)) + ids


def unpack_membership_untrusted(data: bytes) -> Membership:
    """Decode a membership, accepting only the canonical encoding that `pack_membership` produces."""
    if len(data) < _COUNTS.size:
        raise MalformedBytes("the stored membership is too short")
    counts = _COUNTS.unpack_from(data)
    witness_count, odd = divmod(len(data) - _COUNTS.size - MEMBER_ID_SIZE * sum(counts), MEMBER_ID_SIZE)
    if odd or witness_count < 0:
        raise MalformedBytes("the length of the stored membership does not match the member counts in its header")
    sets: list[frozenset[MemberId]] = []
    start = _COUNTS.size
    for count in (*counts, witness_count):
        end = start + count * MEMBER_ID_SIZE
        sets.append(
            frozenset(MemberId(data[at : at + MEMBER_ID_SIZE]) for at in range(start, end, MEMBER_ID_SIZE))
        )
        start = end
    try:
        membership = Membership(*sets)
    except AssertionError as error:
        raise MalformedBytes(
            "the stored membership has an invalid combination of voters, learners and witnesses"
        ) from error
    if pack_membership(membership) != data:
        raise MalformedBytes("the stored membership has duplicate or unsorted member ids")
    return membership


def pack_hard_state(state: HardState) -> bytes:
    """Encode Raft's hard state: the term, `promise_ceiling_s`, and the vote if there is one.

    `promise_ceiling_s` is the number of seconds that the member must wait after a restart before voting.
    """
    return _HARD_STATE.pack(state.term, state.promise_ceiling_s) + (state.voted_for or b"")


def unpack_hard_state_untrusted(data: bytes) -> HardState:
    if len(data) not in (_HARD_STATE.size, _HARD_STATE.size + MEMBER_ID_SIZE):
        raise MalformedBytes("the stored Raft hard state has the wrong length")
    term, ceiling = _HARD_STATE.unpack_from(data)
    if term > INTEGER_MAX or not (math.isfinite(ceiling) and ceiling >= 0):
        raise MalformedBytes("the stored Raft hard state has a value out of range")
    voted_for = data[_HARD_STATE.size :]
    return HardState(Term(term), MemberId(voted_for) if voted_for else None, ceiling)


def pack_snapshot(meta: SnapshotMeta, first_chunk: int, chunk_count: int) -> bytes:
    """Encode a snapshot's metadata, together with the number of its first chunk and its chunk count."""
    numbers = (meta.last_index, meta.last_term, meta.membership_index, first_chunk, chunk_count)
    return _SNAPSHOT.pack(*numbers) + pack_membership(meta.membership)


def unpack_snapshot_untrusted(data: bytes) -> tuple[SnapshotMeta, int, int]:
    """Decode a snapshot record into its metadata, first chunk number and chunk count."""
    if len(data) < _SNAPSHOT.size:
        raise MalformedBytes("snapshot record is too short")
    numbers = _SNAPSHOT.unpack_from(data)
    last_index, last_term, membership_index, first_chunk, chunk_count = numbers
    if max(numbers) > INTEGER_MAX or membership_index > last_index:
        raise MalformedBytes("snapshot record has a value out of range")
    membership = unpack_membership_untrusted(data[_SNAPSHOT.size :])
    meta = SnapshotMeta(LogIndex(last_index), Term(last_term), membership, LogIndex(membership_index))
    return meta, first_chunk, chunk_count


def pack_identity(identity: Identity) -> bytes:
    """Encode an identity as its public key, private key and cluster id."""
    packed = identity.member + identity.private_key + identity.cluster
    assert len(identity.member) == MEMBER_ID_SIZE and len(identity.cluster) == CLUSTER_ID_SIZE
    assert len(identity.private_key) == _PRIVATE_KEY_SIZE
    return packed


def unpack_identity_untrusted(data: bytes) -> Identity:
    if len(data) != MEMBER_ID_SIZE + _PRIVATE_KEY_SIZE + CLUSTER_ID_SIZE:
        raise MalformedBytes("the stored identity has the wrong length")
    key_end = MEMBER_ID_SIZE + _PRIVATE_KEY_SIZE
    return Identity(MemberId(data[:MEMBER_ID_SIZE]), data[MEMBER_ID_SIZE:key_end], ClusterId(data[key_end:]))


def pack_number(number: int) -> bytes:
    """Encode a counter as 8 big-endian bytes."""
    return _NUMBER.pack(number)


def unpack_number_untrusted(data: bytes) -> int:
    if len(data) != _NUMBER.size:
        raise MalformedBytes("a stored counter has the wrong length")
    number: int = _NUMBER.unpack(data)[0]
    return number
