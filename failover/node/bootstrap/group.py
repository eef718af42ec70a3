"""Machines that are named beforehand, and what they say to each other before there is a cluster.

Each datagram is sealed with the secret that they have in common. It travels on the members' own port, and the
first byte tells it from theirs.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from hashlib import blake2s
from typing import Annotated, Protocol, runtime_checkable

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305

from failover.encoding.bounds import MaxSize
from failover.encoding.codec import Codec
from failover.errors import BadAddress, MalformedBytes, UsageError
from failover.ids import ClusterId, MemberId
from failover.net import host_names
from failover.net.addresses import Address
from failover.net.datagram import DATAGRAM_SIZE_MAX
from failover.net.host_names import HostName
from failover.net.sockets import Transport, UdpTransport
from failover.node.bootstrap.joint_founding import FOUNDERS_MAX, JointFounding
from failover.state.log_records import Name, Versions

SECRET_SIZE_MIN = 16
FIRST_BYTE = b"G"
"""The first byte; those of members are 1 to 15."""
NONCE_SIZE = 12
WAITING_MAX = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class Group:
    """Machines that are named beforehand and found their cluster together; for `open_member(group=...)`.

    Equal on all of them. They may start in any order; a majority of them founds the cluster, once.
    """

    addresses: tuple[str, ...]
    """Where they are: "10.0.0.1:7700", or a name of one or of all of them, "tasks.node:7700"."""
    secret: bytes = field(repr=False)
    """16 bytes or more from a random source. Whoever has them can join."""
    size: int = 0
    """How many machines there are, 1 to 7; 0 = as many as addresses."""

    def __post_init__(self) -> None:
        """Refuse what cannot work."""
        if not self.addresses or not 1 <= self.machines <= FOUNDERS_MAX:
            raise UsageError(f"a group has 1 to {FOUNDERS_MAX} machines, not {self.machines}")
        if len(self.secret) < SECRET_SIZE_MIN:
            raise UsageError(f"a group's secret has at least {SECRET_SIZE_MIN} bytes")
        if unfit := [text for text in self.addresses if host_names.parse(text).port == 0]:
            raise BadAddress(f"{unfit[0]} has no port by which others could reach this machine")

    @property
    def machines(self) -> int:
        """How many there are."""
        return self.size or len(self.addresses)

    def port(self) -> int:
        """The one that all machines use. UsageError: they use several, and this machine's own must be given."""
        ports = {place.port for place in self.places()}
        if len(ports) > 1:
            raise UsageError("the machines of the group use several ports: give this machine's own")
        return ports.pop()

    def places(self) -> tuple[Address | HostName, ...]:
        """The addresses and names, read."""
        return tuple(map(host_names.parse, self.addresses))

    def digest(self) -> bytes:
        """Equal where the same machines are named."""
        words = " ".join([str(self.machines), *sorted({str(place) for place in self.places()})])
        return blake2s(words.encode(), digest_size=8).digest()


@dataclass(frozen=True, slots=True)
class Hello:
    """A machine that is in no cluster is here."""

    member: MemberId
    """That it will be."""
    group: Annotated[bytes, MaxSize(8)]
    """`Group.digest`."""
    name: Name
    addresses: Annotated[tuple[Annotated[str, MaxSize(64)], ...], MaxSize(2)]
    versions: Versions
    hears: Annotated[tuple[MemberId, ...], MaxSize(FOUNDERS_MAX)]
    """The others of its kind: a machine that nobody can answer must not found."""
    supports: Annotated[bytes, MaxSize(32)]
    """Who shall found the cluster, if it is up to this machine; empty = nobody yet."""


@dataclass(frozen=True, slots=True)
class Founded:
    """The cluster is founded, and the receiver is one of its founders."""

    founding: JointFounding


@dataclass(frozen=True, slots=True)
class Welcome:
    """There is a cluster already: join it."""

    member: MemberId
    """That said hello."""
    ticket: Annotated[str, MaxSize(1000)]


@dataclass(frozen=True, slots=True)
class NoHost:
    """There is a cluster already, which has no host at present: wait."""


@dataclass(frozen=True, slots=True)
class Lost:
    """A member of this cluster has never had a host."""

    cluster: ClusterId


@dataclass(frozen=True, slots=True)
class Elsewhere:
    """The machines of this group are another cluster, which has a host."""

    cluster: ClusterId


SAID = Codec({1: Hello, 2: Founded, 3: Welcome, 4: NoHost, 5: Lost, 6: Elsewhere})


class Seal:
    """Writes and reads a group's datagrams."""

    def __init__(self, secret: bytes) -> None:
        self._cipher = ChaCha20Poly1305(blake2s(b"failover group" + secret).digest())

    def close(self, message: object, nonce: bytes) -> bytes:
        """The datagram; `nonce` is a new one for each."""
        sealed = self._cipher.encrypt(nonce, SAID.encode(message), None)
        datagram = FIRST_BYTE + nonce + sealed
        assert len(datagram) <= DATAGRAM_SIZE_MAX
        return datagram

    def open_untrusted(self, datagram: bytes) -> object:
        """What it says. Raises MalformedBytes, also for what another secret has sealed."""
        try:
            content = self._cipher.decrypt(datagram[1 : 1 + NONCE_SIZE], datagram[1 + NONCE_SIZE :], None)
        except (InvalidTag, ValueError):
            raise MalformedBytes("sealed with another secret") from None
        return SAID.decode_untrusted(content)


@runtime_checkable
class KeepsApart(Transport, Protocol):
    """A transport that gives the group's datagrams to nobody else."""

    of_group: deque[tuple[bytes, Address]]
    """Those that have arrived, the newest."""


class GroupTransport(UdpTransport):
    """A member's socket that is one."""

    def __init__(self, bind: str, port: int) -> None:
        super().__init__(bind, port)
        self.of_group: deque[tuple[bytes, Address]] = deque(maxlen=WAITING_MAX)

    def receive_nowait(self) -> tuple[bytes, Address] | None:
        """The next datagram of a member."""
        while (received := super().receive_nowait()) is not None and received[0][:1] == FIRST_BYTE:
            self.of_group.append(received)
        return received
