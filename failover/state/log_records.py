"""The types of record that log entries contain, and their encoding.

Raft treats an entry's command as opaque bytes; this module defines their meaning. The host makes every decision
before it appends a record, so that all members apply the record identically.
"""

from __future__ import annotations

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
"""The most members that one invite can admit."""
LIFETIME_MAX_S = 2**62
"""The longest lifetime of an invite. Added to the current time, it must still fit in a signed 64-bit integer."""
TERMS_MAX = 8
"""How many term boundaries an `Ancestor` records from the log that two generations share."""
FEATURE_LEVEL = 1
"""This library's protocol feature level. `MIN_LEVEL` gives the level that each record and action requires."""
VERSION_MAX = 65_535
"""The upper bound for both game rules versions and feature levels."""
ADDRESS_SIZE_MAX = names.TEXT_SIZE_MAX
"""The longest address string, in characters. An IP address with a port needs up to 53; a DNS name may need
more.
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
    """The game rules versions and the library feature level that a member's program supports."""

    newest: Version = 1
    """The newest rules version that the member's state machine supports."""
    oldest: Version = 1
    """The oldest rules version that the member's state machine supports."""
    level: Level = FEATURE_LEVEL
    """The feature level of the member's library."""


@immutable
class MemberInfo:
    """A member's replicated metadata. The addresses are only hints and may be stale."""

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
        """Return the DNS names among the member's addresses, up to `NAMES_MAX`."""
        claimed = map(names.parse_claimed, self.addresses)
        return tuple(each for each in claimed if isinstance(each, names.HostName))[: names.NAMES_MAX]


@immutable
class Founding:
    """The first record in the log, which creates the cluster.

    The cluster starts at the newest rules version and feature level that its creator supports.
    """

    cluster: ClusterId
    generation: Generation
    founder: MemberInfo
    secrets: Secrets


@immutable
class TermEnd:
    """The index of the last entry of one term in a log."""

    term: Term
    last_index: LogIndex


@immutable
class Ancestor:
    """A generation from which another was forked, and the point of the fork."""

    generation: Generation
    index: LogIndex
    """The last log index that the two generations share."""
    terms: Annotated[tuple[TermEnd, ...], MaxSize(TERMS_MAX)]
    """The last terms of the shared log, newest first. Two logs with the same term at an index are identical up to
    that index (Raft paper, section 5.3).
    """


@immutable
class NewGeneration:
    """Forks a new generation for `continue_alone`. Its log entry also makes `founder` the only member."""

    generation: Generation
    founder: MemberId
    parent: Ancestor


@immutable
class Caller:
    """Identifies the request that a record came from. Each (member, session, number) is applied at most once."""

    member: MemberId
    session: int
    """The incarnation number of the requesting process, which increases with every restart."""
    number: int
    """The request's sequence number within the session, starting at 1."""
    answered_below: int
    """The caller needs no more replies to requests below this number, so cached ones can be discarded."""


@immutable
class AppCommand:
    """An application command, to be passed to `StateMachine.apply`."""

    time_us: int
    """Cluster time in microseconds, assigned by the host."""
    caller: Caller | None
    """The request that produced this command; None if the host proposed it on its own."""
    body: Command


@immutable
class IdempotencyKey:
    """Identifies a request across restarts of its sender."""

    key: RequestKey
    """The key that the sender chose."""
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
    """Opens an invite, which admits any joiner that knows its secret."""

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    """How many members the invite admits. In `ClusterInfo.invites`, this counts the remaining uses."""
    expires_at: int
    """The expiry as Unix time, checked against the admitting host's clock; 0 means never."""

    def is_open(self, unix_now: float) -> bool:
        """Return whether the invite has uses left and has not expired."""
        return self.uses > 0 and (self.expires_at == 0 or unix_now < self.expires_at)


@immutable
class OpenInviteFor:
    """Asks the host to open an invite with a relative lifetime, because the requester's clock may be hours off.

    The host converts this to an `OpenInvite`, so it never appears in the log and needs no feature level. Older
    hosts refuse it.
    """

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    lifetime_s: Annotated[int, Range(0, LIFETIME_MAX_S)]
    """The invite's lifetime in seconds; 0 means that it never expires."""

    def from_now(self, unix_now: float) -> OpenInvite:
        """Return the equivalent `OpenInvite`, with the lifetime counted from `unix_now`."""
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
    """Admits a witness. It is a separate kind so that a host without witness support refuses it."""


@immutable
class RemoveMember:
    """Ends a membership and marks the secrets for rotation. The same log entry changes the Raft membership.

    The new secrets come in a later entry, because a departing voter still receives this one: the change needs its
    vote.
    """

    member: MemberId
    is_removal: bool = False
    """True if another member requested this, which also closes all invites, because the removed member knows them.
    The host sets this field.
    """


@immutable
class UpdateAddresses:
    """Updates a member's metadata after its addresses or its program's versions have changed."""

    info: MemberInfo


@immutable
class NewSecrets:
    """Rotates the shared secrets to a version that the host generated. Departed members cannot read later
    traffic.
    """

    secrets: Secrets


@immutable
class UpgradeVersion:
    """Upgrades the cluster's rules version and feature level, capped at what all members support when it is
    applied.
    """

    version: Version
    level: Level


SystemAction = OpenInvite | Admit | RemoveMember | UpdateAddresses | CloseInvite | NewSecrets | UpgradeVersion


@immutable
class SystemCommand:
    """A command for the library itself. `action` is an encoded `SystemAction`."""

    time_us: int
    caller: Caller | None
    action: Command


RECORDS = Codec({1: Founding, 2: AppCommand, 3: SystemCommand, 4: NewGeneration, 5: KeyedCommand})

# A host's own commands can arrive by the ten thousand, so they have a fixed layout that needs no CBOR library. It
# is still the CBOR array `[2, time_us, null, body]`, with an 8-byte time and a 2-byte length.
_HOST_COMMAND = struct.Struct(">3sQ2sH")
_BEFORE_TIME, _BEFORE_LENGTH = b"\x84\x02\x1b", b"\xf6\x59"
_HEADER_SIZE = _HOST_COMMAND.size


def encode_host_command(time_us: int, body: bytes) -> bytes:
    """Encode an `AppCommand` that has no caller."""
    if len(body) > 0xFFFF:
        return RECORDS.encode(AppCommand(time_us, None, body))
    return _HOST_COMMAND.pack(_BEFORE_TIME, time_us, _BEFORE_LENGTH, len(body)) + body


def decode_host_command_untrusted(record: bytes) -> AppCommand | None:
    """Decode a valid record in the fixed layout. Returns None for anything else, which is left to `RECORDS`."""
    if len(record) < _HEADER_SIZE:
        return None
    before_time, time_us, before_length, length = _HOST_COMMAND.unpack_from(record)
    if before_time != _BEFORE_TIME or before_length != _BEFORE_LENGTH:
        return None
    body = record[_HEADER_SIZE:]
    return AppCommand(time_us, None, body) if len(body) == length and time_us <= INT_MAX else None


def is_app_command(record: bytes) -> bool:
    """Return True if the first two bytes identify `record` as an `AppCommand`: a short CBOR array starting with 2.

    False is inconclusive, because CBOR has longer encodings of the same value. This shortcut matters because
    nearly all records in a long log are application commands, and decoding each takes 3 microseconds.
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

REQUESTED_ACTIONS = Codec({**ACTIONS.kinds, 1_000: OpenInviteFor})
"""The actions that a member can request. The host converts kinds from 1,000 up to another action before
appending.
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
"""The feature level that introduced each kind. A kind is never appended before the cluster has reached its level.

To add a kind, increment `FEATURE_LEVEL` (unless it has been incremented since the last release) and list the kind
here. Never change an existing number.
"""
