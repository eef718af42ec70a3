"""Tickets, the strings with which players join a cluster: `failover1-` followed by unpadded lowercase base32.

Base32 is a fifth longer than base64, but it survives chat programs that change case, can be read aloud, and has no
characters that end a double-click selection or are special in URLs. In uppercase it also fits the alphanumeric
mode of QR codes, which gives a smaller code than base64. Anyone with a ticket can join, so never log any part of
one.
"""

import base64
import ipaddress
from dataclasses import replace
from hashlib import blake2s
from struct import Struct, error

from failover.errors import BadTicket, MalformedBytes, require
from failover.ids import CLUSTER_ID_SIZE, MEMBER_ID_SIZE, ClusterId, MemberId, immutable
from failover.net import addresses
from failover.net import host_names as names
from failover.net.addresses import Address
from failover.net.host_names import HostName
from failover.net.relay.names import RelayName
from failover.net.secrets import KNOWN_KEY

PREFIX = "failover1-"
_QUOTES = "\"'`<>\u2018\u2019\u201c\u201d\u201e\u00ab\u00bb"
_INVISIBLE = "\u00ad\u200b\u200c\u200d\u2060\ufeff"
IGNORED_CHARACTERS = dict.fromkeys(map(ord, _QUOTES + _INVISIBLE))
"""A translation table that removes quotes and the invisible characters that chat programs and editors insert."""
FORMAT = 1
INVITE_SECRET_SIZE = 32
CONTACTS_MAX = 4
ADDRESSES_PER_CONTACT_MAX = 4
TEXT_SIZE_MAX = 4096
CHECKSUM_SIZE = 5
"""The size of a ticket's checksum, in bytes. Five bytes encode to exactly 8 base32 characters."""
_HEAD = Struct("<BH16s32s16s32sQB")
"""The fixed header of a ticket.

Its second field is the ticket's total size, so that truncation can be detected.
"""
_ALPHABET = "abcdefghijklmnopqrstuvwxyz234567"
_AS_DIGITS = str.maketrans(_ALPHABET, "0123456789abcdefghijklmnopqrstuv")
"""Translates base32 characters to the digits that `int(text, 32)` expects."""
_RELAY_MARK = b"failover relay\0\1"
"""Marks the contact that stands for the relay. The relay's access key fills the rest of its member ID."""
_OTHER_VERSION = "this ticket is from a different version of the game; update the game or ask for a new ticket"


@immutable
class Contact:
    """A member that a joiner can connect to, as listed in a ticket."""

    member: MemberId
    addresses: tuple[Address, ...]
    names: tuple[HostName, ...] = ()
    """The member's DNS names.

    They are not resolved in advance, because the address may change before the ticket is used.
    """


@immutable
class Ticket:
    """Everything a joiner needs to enter a cluster.

    A ticket is a secret, so `str()` shows only a fingerprint. Call `text()` to get the full string to share.
    """

    cluster: ClusterId
    contacts: tuple[Contact, ...]
    """The members that the joiner should try to connect to, in order of preference.

    A ticket lists 1 to 4 members. Each member is listed with 1 to 4 addresses, which can be IP addresses or host
    names.
    """
    entry_key: bytes
    """A 32-byte key that the whole cluster shares. Members ignore handshakes that are made without it.

    This key alone is not enough to join. A joiner also needs `invite_secret`.
    """
    invite_id: bytes
    """The 16-byte ID of the invite."""
    invite_secret: bytes
    """The invite's 32-byte secret, which is the pre-shared key of the joiner's handshake."""
    expires_at: int
    """When the ticket expires, in Unix seconds, or 0 if it never expires.

    The cluster's members enforce the expiry, not the joiner.
    """
    version: int = FORMAT
    relay: RelayName | None = None
    """The relay through which the contacts can be reached. It takes the place of one contact."""

    def __post_init__(self) -> None:
        sizes = (len(self.cluster), len(self.entry_key), len(self.invite_id), len(self.invite_secret))
        require(sizes == (CLUSTER_ID_SIZE, 32, 16, 32))
        require(
            1 <= len(self.contacts) <= CONTACTS_MAX - (self.relay is not None) and 0 <= self.expires_at < 2**64
        )
        for contact in self.contacts:
            require(len(contact.member) == MEMBER_ID_SIZE)
            require(1 <= len(contact.addresses) + len(contact.names) <= ADDRESSES_PER_CONTACT_MAX)

    def __repr__(self) -> str:
        return f"Ticket(cluster={self.cluster.hex()[:6]}, invite={self.fingerprint()})"

    __str__ = __repr__

    @property
    def has_invite(self) -> bool:
        """False for the ticket of a paused cluster, which only leads existing members back."""
        return self.invite_id != KNOWN_KEY.invite_id

    def fingerprint(self) -> str:
        """Return 8 hex digits that identify the invite and are safe to log."""
        return invite_fingerprint(self.invite_id)

    def text(self) -> str:
        """Encode the ticket as a string that `Ticket.parse` can read."""
        listed = self.contacts if self.relay is None else (*self.contacts, _relay_contact(self.relay))
        contacts = b"".join(_pack_contact(each) for each in listed)
        head = _HEAD.pack(
            self.version,
            _HEAD.size + len(contacts) + CHECKSUM_SIZE,
            self.cluster,
            self.entry_key,
            self.invite_id,
            self.invite_secret,
            self.expires_at,
            len(listed),
        )
        return PREFIX + _to_base32(head + contacts + _checksum(head + contacts))

    def text_within(self, size: int) -> str:
        """Encode the ticket in at most `size` characters, omitting members from the end of `contacts` as needed.

        At least one contact is kept. A ticket with a single contact always fits in 1,000 characters.
        """
        text, kept = self.text(), self.contacts
        while len(text) > size and len(kept) > 1:
            kept = kept[:-1]
            text = replace(self, contacts=kept).text()
        return text

    def with_relay(self, relay: RelayName) -> Ticket:
        """Return a ticket that names a relay, omitting the last contact if there is no room for it."""
        return replace(self, contacts=self.contacts[: CONTACTS_MAX - 1], relay=relay)

    def with_issuer_at(self, ip: str) -> Ticket:
        """Return a ticket whose first contact, the member that issued it, can also be reached at `ip`.

        The port is taken from that member's first LAN address, because a router may map a public address to
        another port. A loopback `ip` is ignored, because the ticket may be passed on to another computer.
        """
        issuer = self.contacts[0]
        room = ADDRESSES_PER_CONTACT_MAX - len(issuer.names)
        is_known = any(each.ip == ip for each in issuer.addresses)
        if is_known or not issuer.addresses or ipaddress.ip_address(ip).is_loopback:
            return self
        port = min(issuer.addresses, key=lambda each: addresses.kind_of(each) != "lan").port
        moved = replace(issuer, addresses=(Address(ip, port), *issuer.addresses)[:room])
        return replace(self, contacts=(moved, *self.contacts[1:]))

    @classmethod
    def parse(cls, text: str) -> Ticket:
        """Parse a pasted ticket, ignoring whitespace, case and quotes.

        Raises BadTicket with a one-line explanation if the ticket is invalid. The message never quotes the ticket.
        """
        letters = "".join(text.translate(IGNORED_CHARACTERS).split()).lower()
        if len(letters) > TEXT_SIZE_MAX:
            raise BadTicket("this is not a ticket: it is too long")
        if not letters.startswith(PREFIX):
            raise BadTicket(_not_a_ticket(letters))
        raw, is_exact = _from_base32(letters[len(PREFIX) :])
        try:
            return _unpack_untrusted(raw, is_exact)
        except MalformedBytes, AssertionError, error:
            raise BadTicket("this ticket was mistyped or corrupted; copy the whole ticket again") from None


def _relay_contact(relay: RelayName) -> Contact:
    member = MemberId(_RELAY_MARK + relay.access_key)
    return (
        Contact(member, (relay.host,)) if isinstance(relay.host, Address) else Contact(member, (), (relay.host,))
    )


def _pack_contact(contact: Contact) -> bytes:
    return contact.member + addresses.pack_list(contact.addresses) + names.pack_list(contact.names)


def invite_fingerprint(invite_id: bytes) -> str:
    """Return 8 hex digits that identify an invite and are safe to log."""
    return blake2s(b"failover invite" + invite_id, digest_size=4).hexdigest()


def _not_a_ticket(letters: str) -> str:
    if not letters:
        return "the code is empty; enter the code or ticket of the game that you want to join"
    if PREFIX.startswith(letters):
        return "this ticket is cut off; copy the whole ticket again"
    if letters.startswith("failover") and letters[8:].partition("-")[0].isdigit():
        return _OTHER_VERSION
    return f"this is not a ticket: a ticket must begin with {PREFIX}"


def _to_base32(data: bytes) -> str:
    return base64.b32encode(data).decode().rstrip("=").lower()


def _from_base32(letters: str) -> tuple[bytes, bool]:
    """Decode base32, and return the bytes and whether the encoding was canonical (any leftover bits are zero)."""
    if not set(letters) <= set(_ALPHABET):
        raise BadTicket("this ticket was mistyped: it contains an invalid character; copy the whole ticket again")
    number = int(letters.translate(_AS_DIGITS), 32) if letters else 0
    size, left_over = divmod(5 * len(letters), 8)
    is_exact = left_over < 5 and not number & ((1 << left_over) - 1)
    return (number >> left_over).to_bytes(size, "big"), is_exact


def _checksum(data: bytes) -> bytes:
    return blake2s(b"failover ticket" + data, digest_size=CHECKSUM_SIZE).digest()


def _unpack_untrusted(raw: bytes, is_exact: bool) -> Ticket:
    """Decode the binary form of a ticket.

    Raises BadTicket if the ticket is cut off, mistyped or from another version of the library. Raises
    MalformedBytes if it is invalid in any other way.
    """
    if len(raw) < 3 or len(raw) < int.from_bytes(raw[1:3], "little"):
        raise BadTicket("this ticket is cut off; copy the whole ticket again")
    if not is_exact or _checksum(raw[:-CHECKSUM_SIZE]) != raw[-CHECKSUM_SIZE:]:
        raise BadTicket("this ticket was mistyped or corrupted; copy the whole ticket again")
    if raw[0] != FORMAT:
        raise BadTicket(_OTHER_VERSION)
    version, size, cluster, entry_key, invite_id, invite_secret, expires_at, count = _HEAD.unpack_from(raw)
    contacts, offset = [], _HEAD.size
    for _ in range(count):
        member = MemberId(raw[offset : offset + MEMBER_ID_SIZE])
        found, offset = addresses.unpack_list_untrusted(raw, offset + MEMBER_ID_SIZE)
        named, offset = names.unpack_list_untrusted(raw, offset)
        contacts.append(Contact(member, found, named))
    if offset != size - CHECKSUM_SIZE or size != len(raw):
        raise MalformedBytes("ticket size")
    relay = None
    if contacts and contacts[-1].member.startswith(_RELAY_MARK):
        last = contacts.pop()
        hosts: list[Address | HostName] = [*last.addresses, *last.names]
        if len(hosts) != 1:
            raise MalformedBytes("relay")
        relay = RelayName(hosts[0], last.member[len(_RELAY_MARK) :])
    secrets = entry_key, invite_id, invite_secret
    return Ticket(ClusterId(cluster), tuple(contacts), *secrets, expires_at, version, relay)
