"""Defines `Group`, a static list of computers that create a cluster together.

This module also defines the bootstrap messages, which the computers exchange before they have a cluster. Each
bootstrap datagram is encrypted and authenticated with the group's shared secret. These datagrams share a UDP port
with the member's other traffic, and are recognized by their first byte. Members use the same kind of datagram to
find each other again (see `node.group_announcer`).
"""

from collections import deque
from dataclasses import dataclass, field
from hashlib import blake2s
from typing import Annotated, Protocol, runtime_checkable

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.encoding.bounds import MaxSize, Range
from failover.encoding.codec import Codec
from failover.errors import BadAddress, MalformedBytes, UsageError
from failover.ids import ClusterId, Generation, MemberId
from failover.net import host_names
from failover.net.addresses import Address
from failover.net.datagram import DATAGRAM_SIZE_MAX
from failover.net.host_names import HostName
from failover.net.secrets import Secrets
from failover.net.sockets import Transport, UdpTransport
from failover.node.bootstrap.static_bootstrap import INITIAL_MEMBERS_MAX, StaticBootstrap
from failover.state.log_records import Name, Versions

SECRET_SIZE_MIN = 16
FIRST_BYTE, MEMBER_FIRST_BYTE = FIRST_BYTES = (b"G", b"M")
"""The possible first bytes of a bootstrap datagram. All other datagrams start with a byte from 1 to 15.

`MEMBER_FIRST_BYTE` marks the message types that the first release lacked, and is part of their wire format.
"""
NONCE_SIZE = 12
QUEUED_DATAGRAMS_MAX = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """A static list of computers that create a cluster together. Pass it to `open_member(group=...)`.

    All computers must use the same `Group`. They may start in any order. The cluster is created as soon as a
    majority of the computers is running, and the remaining computers join it later.
    """

    addresses: tuple[str, ...]
    """The addresses of the group's computers, such as "10.0.0.1:7700".

    An address can also use a DNS name, as in "tasks.node:7700". The name can resolve to one computer or to all
    computers in the group.
    """
    secret: bytes = field(repr=False)
    """A shared secret of at least 16 random bytes. Any computer that knows the secret can join the cluster."""
    size: int = 0
    """The number of computers, from 1 to 7. The default of 0 uses the length of `addresses`."""

    def __post_init__(self) -> None:
        """Validate the size, the secret and the addresses."""
        if not self.addresses or not 1 <= self.machines <= INITIAL_MEMBERS_MAX:
            raise UsageError(f"a group must have 1 to {INITIAL_MEMBERS_MAX} machines, got {self.machines}")
        if len(self.secret) < SECRET_SIZE_MIN:
            raise UsageError(f"a group's secret must be at least {SECRET_SIZE_MIN} bytes long")
        if unfit := [text for text in self.addresses if host_names.parse(text).port == 0]:
            raise BadAddress(
                f"group address {unfit[0]} needs a port other than 0, so that the other computers can connect "
                "to it"
            )

    @property
    def machines(self) -> int:
        """The number of computers in the group."""
        return self.size or len(self.addresses)

    def port(self) -> int:
        """Return the port that all addresses share. Raises UsageError if they use different ports."""
        ports = {place.port for place in self.places()}
        if len(ports) > 1:
            raise UsageError("the group's addresses use different ports; specify this machine's port")
        return ports.pop()

    def places(self) -> tuple[Address | HostName, ...]:
        """Return `addresses` parsed into IP addresses and host names."""
        return tuple(map(host_names.parse, self.addresses))

    def digest(self) -> bytes:
        """Return a hash of the group's size and addresses.

        The computers compare these hashes to check that they are all configured with the same group.
        """
        words = " ".join([str(self.machines), *sorted({str(place) for place in self.places()})])
        return blake2s(words.encode(), digest_size=8).digest()


@dataclass(frozen=True, slots=True)
class Hello:
    """Message sent periodically to the whole group by a computer that is not in a cluster yet."""

    member: MemberId
    """The member id that the sender will use once it is in a cluster."""
    group: Annotated[bytes, MaxSize(8)]
    """The sender's `Group.digest`, which lets the receiver check that both use the same group."""
    name: Name
    addresses: Annotated[tuple[Annotated[str, MaxSize(64)], ...], MaxSize(2)]
    versions: Versions
    hears: Annotated[tuple[MemberId, ...], MaxSize(INITIAL_MEMBERS_MAX)]
    """The other computers whose `Hello` the sender has received recently. Only computers that can reach each other
    in both directions may create a cluster together.
    """
    supports: Annotated[bytes, MaxSize(32)]
    """The sender's vote: the id of the computer that should create the cluster.

    The field is empty until the sender has chosen a computer.
    """


@dataclass(frozen=True, slots=True)
class ClusterCreated:
    """Message that announces that the cluster has been created, and lists its initial members."""

    founding: StaticBootstrap


@dataclass(frozen=True, slots=True)
class Welcome:
    """Message sent by the host in reply to a `Hello`. It carries a ticket for the existing cluster."""

    member: MemberId
    """The id of the ticket's intended recipient, which is the computer that sent the `Hello`."""
    ticket: Annotated[str, MaxSize(1000)]


@dataclass(frozen=True, slots=True)
class NoHost:
    """Message sent in reply to a `Hello` when the cluster exists but currently has no host.

    The receiver must wait, instead of creating a second cluster.
    """


@dataclass(frozen=True, slots=True)
class NeverHadHost:
    """Message that asks whether the rest of the group has formed a different cluster.

    A member sends this message periodically if its own cluster has never elected a host. The `cluster` field
    identifies the sender's cluster.
    """

    cluster: ClusterId


@dataclass(frozen=True, slots=True)
class OtherCluster:
    """Reply to `NeverHadHost` that reports that the group has already formed a different cluster.

    The sender is a member of that different cluster. It replies only if its cluster has a host.
    """

    cluster: ClusterId


@dataclass(frozen=True, slots=True)
class Announcement:
    """Message sent periodically to the whole group by a member that has no host or is missing a peer."""

    cluster: ClusterId
    generation: Generation
    member: MemberId
    name: Name
    addresses: Annotated[tuple[Annotated[str, MaxSize(64)], ...], MaxSize(2)]
    secrets_version: Annotated[int, Range(0, 2**32 - 1)]
    """The newest version of the cluster's secrets that the sender has."""
    last_index: int
    """The index of the last entry in the sender's log."""
    last_term: int
    """The term of that entry."""
    is_reply: bool
    """Whether this message answers another announcement. A reply is never answered."""


@dataclass(frozen=True, slots=True)
class CurrentSecrets:
    """Reply to an `Announcement` from a member whose secrets are too old for a handshake."""

    member: MemberId
    """The intended recipient."""
    secrets: Secrets


@dataclass(frozen=True, slots=True)
class Removed:
    """Reply to an `Announcement` from a member that has been removed from the cluster."""

    member: MemberId


_MEMBER_KINDS: dict[int, type] = {7: Announcement, 8: CurrentSecrets, 9: Removed}
BOOTSTRAP_CODEC = Codec(
    {1: Hello, 2: ClusterCreated, 3: Welcome, 4: NoHost, 5: NeverHadHost, 6: OtherCluster} | _MEMBER_KINDS
)


class BootstrapCipher:
    """Encrypts and decrypts bootstrap datagrams with a key that is derived from the group's secret."""

    def __init__(self, secret: bytes) -> None:
        self._cipher = ChaCha20Poly1305(blake2s(b"failover group" + secret).digest())

    def encrypt(self, message: object, nonce: bytes) -> bytes:
        """Return the encrypted datagram for `message`. A nonce must never be used twice."""
        sealed = self._cipher.encrypt(nonce, BOOTSTRAP_CODEC.encode(message), None)
        datagram = (MEMBER_FIRST_BYTE if type(message) in _MEMBER_KINDS.values() else FIRST_BYTE) + nonce + sealed
        assert len(datagram) <= DATAGRAM_SIZE_MAX
        return datagram

    def decrypt_untrusted(self, datagram: bytes) -> object:
        """Decrypt and decode a datagram.

        Raises MalformedBytes if the datagram is invalid or was encrypted with a different secret.
        """
        try:
            content = self._cipher.decrypt(datagram[1 : 1 + NONCE_SIZE], datagram[1 + NONCE_SIZE :], None)
        except InvalidTag, ValueError:
            raise MalformedBytes("the datagram was not encrypted with this group's secret") from None
        return BOOTSTRAP_CODEC.decode_untrusted(content)


@runtime_checkable
class BootstrapTransport(Transport, Protocol):
    """A transport that diverts a `Group`'s bootstrap datagrams into a separate queue."""

    bootstrap_datagrams: deque[tuple[bytes, Address]]
    """The most recent unread bootstrap datagrams, each with its source address."""


class GroupTransport(UdpTransport):
    """A UDP transport that separates a `Group`'s bootstrap datagrams from the member's other traffic."""

    def __init__(self, bind: str, port: int) -> None:
        super().__init__(bind, port)
        self.bootstrap_datagrams: deque[tuple[bytes, Address]] = deque(maxlen=QUEUED_DATAGRAMS_MAX)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """Return the next datagram that is not a bootstrap datagram, or None.

        Any bootstrap datagrams that are read along the way are added to `bootstrap_datagrams`.
        """
        while (received := super().receive_nowait()) is not None and received[0][:1] in FIRST_BYTES:
            self.bootstrap_datagrams.append(received)
        return received
