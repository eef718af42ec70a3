"""What stands in the log: one class per kind of record, and their coding.

The core sees bytes and memberships; here the bytes get their meaning. A record is decided once, by the host that
appends it, and carried out by every member in the same way.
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
"""Of an invite."""
LIFETIME_MAX_S = 2**62
"""Of an invite; the time of today is added to it, and the sum must be a number that readers take."""
TERMS_MAX = 8
"""Kept of the log that two generations share."""
FEATURE_LEVEL = 1
"""What this library understands; the table `SINCE` says which kinds of records and actions each level brought."""
VERSION_MAX = 65_535
"""Of the game's rules, and of levels."""
ADDRESS_SIZE_MAX = names.TEXT_SIZE_MAX
"""Characters; the longest address with a port has 53, a name may have more."""

Command = Annotated[bytes, MaxSize(COMMAND_SIZE_MAX)]
Name = Annotated[str, MaxSize(NAME_SIZE_MAX)]
Key = Annotated[bytes, MaxSize(32)]
RequestKey = Annotated[bytes, MaxSize(REQUEST_KEY_SIZE_MAX)]
Version = Annotated[int, Range(1, VERSION_MAX)]
Level = Annotated[int, Range(0, VERSION_MAX)]
Addresses = Annotated[tuple[Annotated[str, MaxSize(ADDRESS_SIZE_MAX)], ...], MaxSize(ADDRESSES_MAX)]


@immutable
class Versions:
    """What a member's program understands."""

    newest: Version = 1
    """The newest rules of the game that its machine knows."""
    oldest: Version = 1
    """The oldest that it still plays."""
    level: Level = FEATURE_LEVEL
    """Of its library."""


@immutable
class MemberInfo:
    """What the cluster knows of a member beside its role. Addresses are hints."""

    member: MemberId
    name: Name
    addresses: Addresses
    versions: Versions = Versions()

    def shown(self) -> MemberInfo:
        """The same with a name that can be shown, whoever wrote it."""
        return replace(self, name=displayed_name(self.name))

    def parsed_addresses(self) -> tuple[Address, ...]:
        """The addresses as the net takes them; what is none, whoever wrote it, is left out."""
        claimed = map(names.parse_claimed, self.addresses)
        return tuple(each for each in claimed if isinstance(each, Address))

    def parsed_names(self) -> tuple[names.HostName, ...]:
        """The names of machines among the addresses; others than these few are left out."""
        claimed = map(names.parse_claimed, self.addresses)
        return tuple(each for each in claimed if isinstance(each, names.HostName))[: names.NAMES_MAX]


@immutable
class Founding:
    """The first record: what all members of the generation have in common.

    The cluster begins with the newest version and the level that its founder knows.
    """

    cluster: ClusterId
    generation: Generation
    founder: MemberInfo
    secrets: Secrets


@immutable
class TermEnd:
    """How far a term's entries go in a log."""

    term: Term
    last_index: LogIndex


@immutable
class Ancestor:
    """A generation that another came from."""

    generation: Generation
    index: LogIndex
    """Up to which entry both have the same log."""
    terms: Annotated[tuple[TermEnd, ...], MaxSize(TERMS_MAX)]
    """The last terms of that log, newest first: two logs that have the same term at an index are equal up to there
    (Raft, 5.3)."""


@immutable
class NewGeneration:
    """One member goes on alone, as another generation; stands in the entry that makes it the only member."""

    generation: Generation
    founder: MemberId
    parent: Ancestor


@immutable
class Caller:
    """Whose request a record answers: the same three numbers are never carried out twice."""

    member: MemberId
    session: int
    """The incarnation of the calling process."""
    number: int
    """Counts this session's requests from 1."""
    answered_below: int
    """The caller has the answers to all requests with smaller numbers: they need not be kept."""


@immutable
class AppCommand:
    """A command of the application."""

    time_us: int
    """Cluster time, stamped by the host."""
    caller: Caller | None
    """None for the host's own commands."""
    body: Command


@immutable
class Mark:
    """By what a request is known again after its sender has restarted."""

    key: RequestKey
    """The sender's own."""
    asked: Key
    """A digest of the request's body: another body under the same key is another request."""


@immutable
class KeyedCommand:
    """A command of the application, in answer to a request that carries a key."""

    time_us: int
    caller: Caller
    mark: Mark
    body: Command


@immutable
class OpenInvite:
    """Let in anybody who holds this secret."""

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    """How many it lets in; in the cluster info, how many it still lets in."""
    expires_at: int
    """Unix seconds, judged by the host that admits; 0 = never."""

    def is_open(self, unix_now: float) -> bool:
        """Whether it lets somebody in now."""
        return self.uses > 0 and (self.expires_at == 0 or unix_now < self.expires_at)


@immutable
class OpenInviteFor:
    """Ask the host for an invite that lives so long by its clock: that of the member that asks may be hours off.

    Stands in no log, and so needs no level: the host appends an `OpenInvite`. Older hosts refuse it.
    """

    invite: Key
    secret: Key = field(repr=False)
    uses: int
    lifetime_s: Annotated[int, Range(0, LIFETIME_MAX_S)]
    """0 = for ever."""

    def from_now(self, unix_now: float) -> OpenInvite:
        """What is appended at this moment."""
        expires_at = math.ceil(unix_now) + self.lifetime_s if self.lifetime_s else 0
        return OpenInvite(self.invite, self.secret, self.uses, expires_at)


@immutable
class CloseInvite:
    """Let nobody in with this invite any more."""

    invite: Key


@immutable
class Admit:
    """Make somebody a member; stands in the entry that changes the membership."""

    info: MemberInfo
    invite: Key


@immutable
class AdmitWitness(Admit):
    """Make somebody a member that has no application. A kind of its own: a host that does not know it refuses."""


@immutable
class Depart:
    """End a membership; stands in the entry that changes it. New secrets are due from here on.

    They are not in this entry: a voter that departs still receives it, since the change needs its vote.
    """

    member: MemberId
    is_removal: bool = False
    """By another member, which closes all invites, as the one that goes knows them. The host fills this in."""


@immutable
class Moved:
    """A member has new addresses, or was opened with another program."""

    info: MemberInfo


@immutable
class NewSecrets:
    """The next version of the secrets, drawn by a host; nothing after this entry reaches members that left."""

    secrets: Secrets


@immutable
class Raise:
    """From here on this version is played, at this level; as far as all members know them here."""

    version: Version
    level: Level


SystemAction = OpenInvite | Admit | Depart | Moved | CloseInvite | NewSecrets | Raise


@immutable
class SystemCommand:
    """A command of the library itself; `action` is the coded `SystemAction`."""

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


def is_of_application(record: bytes) -> bool:
    """Whether a coded record is an `AppCommand`, by its first two bytes: a short CBOR array that begins with 2.

    False means only that one has to look: there are longer ways to write the same. Nearly all records of a long
    log are of the application, and reading each costs 3 us.
    """
    return record[1:2] == b"\x02" and record[0] >> 3 in (0b10000, 0b10001, 0b10010)


ACTIONS = Codec(
    {1: OpenInvite, 2: Admit, 3: Depart, 4: Moved, 5: CloseInvite, 6: NewSecrets, 7: AdmitWitness, 8: Raise}
)

ASKED = Codec({**ACTIONS.kinds, 1_000: OpenInviteFor})
"""What members ask the host for: from 1,000 on, what it appends as another action."""

SINCE: Mapping[type, int] = {
    Founding: 0,
    AppCommand: 0,
    SystemCommand: 0,
    NewGeneration: 0,
    OpenInvite: 0,
    Admit: 0,
    Depart: 0,
    Moved: 0,
    Raise: 0,
    CloseInvite: 1,
    NewSecrets: 1,
    KeyedCommand: 1,
    AdmitWitness: 1,
}
"""The level that brought each kind: it stands in no log before the cluster has that level. 0: all members know it.

Whoever adds a kind raises `FEATURE_LEVEL`, unless that is higher than in the last release already, and puts the
kind here. No number ever changes again.
"""
