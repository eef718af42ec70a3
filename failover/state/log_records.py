"""The record types that are stored in Raft log entries, and their encoding.

Raft treats the content of a log entry as opaque bytes. This module defines what the bytes mean.

The host makes all decisions before it writes a record, and the record holds only the outcome. Applying a record
therefore has the same effect on every member.
"""

import math
import struct
from collections.abc import Mapping
from dataclasses import field, replace
from typing import Annotated

from failover.encoding.bounds import INT_MAX, MaxSize, Range
from failover.encoding.codec import Codec
from failover.encoding.displayed_text import displayed_name
from failover.ids import ClusterId, Generation, LogIndex, MemberId, Term, immutable
from failover.net import host_names as names
from failover.net.addresses import ADDRESSES_MAX, Address
from failover.net.secrets import Secrets

COMMAND_SIZE_MAX = 65_536
NAME_SIZE_MAX = 64
REQUEST_KEY_SIZE_MAX = 64
USES_MAX = 64
"""The maximum number of members that one invite can admit."""
LIFETIME_MAX_S = 2**62
"""The maximum lifetime of an invite, in seconds.

The limit ensures that the expiry time (the current time plus the lifetime) fits in a signed 64-bit integer.
"""
TERMS_MAX = 8
"""The maximum number of Raft terms that `Ancestor.terms` records."""
FEATURE_LEVEL = 2
"""This library's feature level, which increases with every release. Level 1 is 0.7.0 and everything before it.

A cluster runs one level below its host's, so that it admits the previous release and refuses older ones.
"""
VERSION_MAX = 65_535
"""The upper limit for two version numbers: that of the game's rules, and `FEATURE_LEVEL`."""
ADDRESS_SIZE_MAX = names.TEXT_SIZE_MAX
"""The maximum length of an address string, in characters.

An IP address with a port needs up to 53 characters, and a DNS name may need more.
"""

Command = Annotated[bytes, MaxSize(COMMAND_SIZE_MAX)]
Name = Annotated[str, MaxSize(NAME_SIZE_MAX)]
Key = Annotated[bytes, MaxSize(32)]
RequestKey = Annotated[bytes, MaxSize(REQUEST_KEY_SIZE_MAX)]
Version = Annotated[int, Range(1, VERSION_MAX)]
Level = Annotated[int, Range(0, VERSION_MAX)]
Addresses = Annotated[tuple[Annotated[str, MaxSize(ADDRESS_SIZE_MAX)], ...], MaxSize(ADDRESSES_MAX)]


@immutable
class Versions:
    """The versions of the game rules and of the log format that a member's program supports."""

    newest: Version = 1
    """The newest rules version that the member's state machine supports."""
    oldest: Version = 1
    """The oldest rules version that the member's state machine supports."""
    level: Level = FEATURE_LEVEL
    """The newest version of the log format that the member's library understands (see `FEATURE_LEVEL`)."""


@immutable
class MemberInfo:
    """A member's replicated metadata: its id, name, addresses and supported versions.

    The addresses may be out of date.
    """

    member: MemberId
    name: Name
    addresses: Addresses
    versions: Versions = Versions()

    def sanitized(self) -> MemberInfo:
        """Return a copy whose name is sanitized for display, since names are untrusted."""
        return replace(self, name=displayed_name(self.name))

    def parsed_addresses(self) -> tuple[Address, ...]:
        """Return the member's valid IP addresses, skipping DNS names and malformed strings."""
        claimed = map(names.parse_claimed, self.addresses)
        return tuple(each for each in claimed if isinstance(each, Address))

    def parsed_names(self) -> tuple[names.HostName, ...]:
        """Return the DNS names among the member's addresses. At most `NAMES_MAX` names are returned."""
        claimed = map(names.parse_claimed, self.addresses)
        return tuple(each for each in claimed if isinstance(each, names.HostName))[: names.NAMES_MAX]


@immutable
class Founding:
    """The first record in the log, which creates the cluster.

    The cluster starts with the newest versions of the game rules and of the log format that its first member
    supports.
    """

    cluster: ClusterId
    generation: Generation
    founder: MemberInfo
    secrets: Secrets


@immutable
class TermEnd:
    """A Raft term, and the index of the last log entry in that term."""

    term: Term
    last_index: LogIndex


@immutable
class Ancestor:
    """An earlier branch of the cluster's history, and the point at which a newer branch forked from it.

    The history forks when a member calls `continue_alone`.
    """

    generation: Generation
    index: LogIndex
    """The index of the last log entry before the fork. Both branches share the log up to this index."""
    terms: Annotated[tuple[TermEnd, ...], MaxSize(TERMS_MAX)]
    """The most recent Raft terms before the fork, newest first, each with the index of its last log entry.

    This list determines the term of every recent entry, so it can be used to compare another member's log with
    this branch. If two logs have the same term at an index, they are identical up to that index (Raft paper,
    section 5.3).
    """


@immutable
class NewGeneration:
    """The log record that starts a new generation: a new branch of the cluster's history.

    A member writes this record when it calls `continue_alone`. That member, `founder`, becomes the only member of
    the cluster.
    """

    generation: Generation
    founder: MemberId
    parent: Ancestor


@immutable
class Caller:
    """Identifies the request that produced a log record.

    A retried request can produce several records with the same `member`, `session` and `number`. At most one of
    those records is applied.
    """

    member: MemberId
    session: int
    """Identifies one run of the requesting member's process. The number increases with every restart."""
    number: int
    """The request's sequence number within the session, starting at 1."""
    answered_below: int
    """The sender no longer needs the replies to requests whose numbers are below this value.

    Those replies can be dropped from the cache.
    """


@immutable
class AppCommand:
    """An application command, to be passed to `StateMachine.apply`."""

    time_us: int
    """Cluster time in microseconds, assigned by the host."""
    caller: Caller | None
    """Identifies the request that produced this command; None if the host proposed it without a request."""
    body: Command


@immutable
class IdempotencyKey:
    """An idempotency key and a hash of the request's body.

    Together, they let the cluster recognize a retried request even after the sender has restarted.
    """

    key: RequestKey
    """The idempotency key, as chosen by the sender of the request."""
    asked: Key
    """A digest of the request's body, to detect reuse of the key for a different request."""


@immutable
class KeyedCommand:
    """An application command that came from a request with an idempotency key."""

    time_us: int
    caller: Caller
    mark: IdempotencyKey
    body: Command


@immutable
class OpenInvite:
    """Opens an invite, which lets new members join if they know the invite's secret."""

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    """How many members may join with the invite. In `ClusterInfo.invites`, this is the number of uses left."""
    expires_at: int
    """When the invite expires, as Unix time; 0 means never. The host compares it with its own clock."""

    def is_open(self, unix_now: float) -> bool:
        """Return whether the invite has uses left and has not expired."""
        return self.uses > 0 and (self.expires_at == 0 or unix_now < self.expires_at)


@immutable
class OpenInviteFor:
    """Asks the host to open an invite that expires after a given number of seconds.

    The request gives a duration instead of an expiry time, because the requester's clock might be wrong by hours.
    The host computes the expiry time from its own clock, and writes an `OpenInvite` to the log.

    An `OpenInviteFor` is never written to the log, so it needs no entry in `MIN_LEVEL`.
    """

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    lifetime_s: Annotated[int, Range(0, LIFETIME_MAX_S)]
    """The invite's lifetime in seconds; 0 means that it never expires."""

    def from_now(self, unix_now: float) -> OpenInvite:
        """Convert this request to an `OpenInvite` that expires `lifetime_s` seconds after `unix_now`.

        If `lifetime_s` is 0, the invite never expires.
        """
        expires_at = math.ceil(unix_now) + self.lifetime_s if self.lifetime_s else 0
        return OpenInvite(self.invite, self.secret, self.uses, expires_at)


@immutable
class CloseInvite:
    """Closes an invite, so that its ticket can no longer be used."""

    invite: Key


@immutable
class Admit:
    """Admits a new member. The same log entry changes the Raft membership."""

    info: MemberInfo
    invite: Key


@immutable
class AdmitWitness(Admit):
    """Admits a new member as a witness: a member that votes but keeps no application state."""


@immutable
class Readmit:
    """Asks the host to admit a current or former member again, because that member will discard its log.

    The host first takes the member out of the Raft membership, so that no quorum relies on the discarded votes and
    entries. It then writes an ordinary `Admit` or `AdmitWitness` to the log.
    """

    info: MemberInfo
    nonce: Key
    """Identifies the member's attempt to rejoin, which several members may forward."""
    is_witness: bool


@immutable
class RemoveMember:
    """Removes a member from the cluster, and records that the shared secrets must be replaced.

    The log entry that holds this action also changes the Raft membership. A departing voter still receives the
    entry, because its acknowledgment counts toward committing the change. The entry therefore must not contain the
    new secrets. They follow in a later entry, which the departing member does not receive.
    """

    member: MemberId
    is_removal: bool = False
    """True if another member requested the removal; false if the member is leaving voluntarily.

    The host sets this field. If it is true, all invites are closed as well, because the removed member knows the
    secret of each invite.
    """


@immutable
class UpdateAddresses:
    """Updates a member's addresses and supported versions in the cluster metadata."""

    info: MemberInfo


@immutable
class NewSecrets:
    """Replaces the cluster's shared secrets with new ones that the host generated.

    Former members do not know the new secrets, so they cannot decrypt later traffic.
    """

    secrets: Secrets


@immutable
class UpgradeVersion:
    """Upgrades the cluster to newer versions of the game rules and of the library's log format.

    Each version is capped at the highest one that all members support when this action is applied.
    """

    version: Version
    level: Level


SystemAction = OpenInvite | Admit | RemoveMember | UpdateAddresses | CloseInvite | NewSecrets | UpgradeVersion


@immutable
class SystemCommand:
    """A command for the library rather than the application. `action` holds an encoded `SystemAction`."""

    time_us: int
    caller: Caller | None
    action: Command


RECORDS = Codec({1: Founding, 2: AppCommand, 3: SystemCommand, 4: NewGeneration, 5: KeyedCommand})

# The host can propose tens of thousands of its own commands in a burst. For speed, those commands are packed with
# `struct` instead of the CBOR library. The result is still valid CBOR: the array `[2, time_us, null, body]`, with
# 8 bytes for the time and 2 bytes for the length of the body.
_HOST_COMMAND = struct.Struct(">3sQ2sH")
_BEFORE_TIME, _BEFORE_LENGTH = b"\x84\x02\x1b", b"\xf6\x59"
_HEADER_SIZE = _HOST_COMMAND.size


def encode_host_command(time_us: int, body: bytes) -> bytes:
    """Encode an `AppCommand` that the host proposed itself, and that therefore has no caller."""
    if len(body) > 0xFFFF:
        return RECORDS.encode(AppCommand(time_us, None, body))
    return _HOST_COMMAND.pack(_BEFORE_TIME, time_us, _BEFORE_LENGTH, len(body)) + body


def decode_host_command_untrusted(record: bytes) -> AppCommand | None:
    """Decode a record that `encode_host_command` produced. This is a fast path for that one layout.

    Returns None if the record has a different layout. In that case, decode the record with `RECORDS`.
    """
    if len(record) < _HEADER_SIZE:
        return None
    before_time, time_us, before_length, length = _HOST_COMMAND.unpack_from(record)
    if before_time != _BEFORE_TIME or before_length != _BEFORE_LENGTH:
        return None
    body = record[_HEADER_SIZE:]
    return AppCommand(time_us, None, body) if len(body) == length and time_us <= INT_MAX else None


def is_app_command(record: bytes) -> bool:
    """Return True if the first two bytes of `record` show that it is an `AppCommand`.

    An `AppCommand` is encoded as a short CBOR array that starts with the type number 2. CBOR also allows longer
    encodings of the same array, which this function does not recognize. A result of False is therefore
    inconclusive.

    This check avoids decoding the record, which takes 3 microseconds. The savings add up, because nearly all
    records in a long log are application commands.
    """
    return record[1:2] == b"\x02" and record[0] >> 3 in (0b10000, 0b10001, 0b10010)


ACTIONS = Codec(
    {
        1: OpenInvite,
        2: Admit,
        3: RemoveMember,
        4: UpdateAddresses,
        5: CloseInvite,
        6: NewSecrets,
        7: AdmitWitness,
        8: UpgradeVersion,
    }
)

REQUESTED_ACTIONS = Codec({**ACTIONS.kinds, 1_000: OpenInviteFor, 1_001: Readmit})
"""The codec for the actions that a member can request from the host.

An action with a type number of 1,000 or more exists only in requests. The host converts it to a different action
before writing it to the log.
"""

MIN_LEVEL: Mapping[type, int] = {
    Founding: 0,
    AppCommand: 0,
    SystemCommand: 0,
    NewGeneration: 0,
    OpenInvite: 0,
    Admit: 0,
    RemoveMember: 0,
    UpdateAddresses: 0,
    UpgradeVersion: 0,
    CloseInvite: 1,
    NewSecrets: 1,
    KeyedCommand: 1,
    AdmitWitness: 1,
}
"""Maps each type of record or action to the log format version (`FEATURE_LEVEL`) that introduced it.

The host does not write a record of a given type until the cluster has upgraded to that type's version.

To add a type, list it here with the current `FEATURE_LEVEL`. The next release is then the first that writes it.
Never change the value for an existing type.
"""
