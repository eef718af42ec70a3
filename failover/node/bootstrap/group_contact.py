"""Runs the bootstrap protocol of a `Group` until this computer has created a cluster or received a ticket."""

import logging
import math
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import NoReturn

import trio

from failover.encoding.codec import UnknownKind
from failover.errors import FoundedElsewhere, MalformedBytes, NotAdmitted, Unreachable, UsageError
from failover.ids import ClusterId, Generation, MemberId, SecretKey, Term
from failover.net.addresses import Address
from failover.net.crypto.noise import public_key
from failover.net.host_names import HostName
from failover.net.secrets import Secrets
from failover.net.sockets import Transport
from failover.net.tickets import Ticket
from failover.node.bootstrap.group import (
    BOOTSTRAP_CODEC,
    NONCE_SIZE,
    BootstrapCipher,
    BootstrapTransport,
    ClusterCreated,
    Group,
    Hello,
    NoHost,
    Welcome,
)
from failover.node.bootstrap.group_start import CreatorElection
from failover.node.bootstrap.static_bootstrap import StaticBootstrap
from failover.node.runtime.surroundings import Surroundings
from failover.raft.effects import HardState
from failover.state.log_records import MemberInfo, Versions
from failover.storage.contract import Identity, Storage
from failover.util.trio_tools import open_unwrapping_nursery

log = logging.getLogger("failover")

POLL_INTERVAL_S = 0.1
LOG_INTERVAL_S = 10.0
"""The interval between log lines that explain what this computer is waiting for."""
RESOLVE_S = 5.0
ADDRESSES_PER_NAME_MAX = 16
"""The maximum number of IP addresses that are used for one DNS name."""
ADDRESSES_MAX = 2
"""The maximum number of addresses per computer in a bootstrap message. A computer publishes its remaining
addresses after it has become a member.
"""
CREATED_SIZE_MAX = 1_100
"""The maximum encoded size of a `ClusterCreated` message in bytes, so that it fits into one datagram."""
ANNOUNCE_COUNT = 3
NO_HOST_S = 5.0
"""How long a computer refrains from creating a cluster after it receives `NoHost`, in seconds. That message shows
that a cluster already exists.
"""
NOTE_FOUNDING = "founding"
NOT_STARTED = "(not started yet)"


class BootstrapChannel:
    """Sends and receives a `Group`'s bootstrap messages on the member's socket."""

    def __init__(self, group: Group, transport: Transport, surroundings: Surroundings) -> None:
        if not isinstance(transport, BootstrapTransport):
            raise UsageError("`group` cannot be combined with a custom `transport`; omit one of them")
        self.group = group
        self._transport = transport
        self.surroundings = surroundings
        self._cipher = BootstrapCipher(group.secret)
        self._resolved: dict[str, tuple[str, ...]] = {}
        self._warned: set[object] = set()

    def send(self, message: object, address: Address) -> None:
        self._transport.send(self._cipher.encrypt(message, self.surroundings.entropy(NONCE_SIZE)), address)

    def send_to_all(self, message: object) -> None:
        """Send a bootstrap message to every address of the group, including this computer's own."""
        for place in self.group.places():
            for ip in self._resolved.get(place.host, ()) if isinstance(place, HostName) else (place.ip,):
                self.send(message, Address(ip, place.port))

    async def keep_resolving(self) -> NoReturn:
        """Resolve the group's DNS names periodically, until cancelled.

        A single lookup is not enough, because a service's DNS name may not exist until one of its instances has
        started.
        """
        while True:
            for place in self.group.places():
                if isinstance(place, HostName):
                    with trio.move_on_after(RESOLVE_S), suppress(OSError, UnicodeError):
                        found = await self.surroundings.resolve(place.host)
                        self._resolved[place.host] = tuple(dict.fromkeys(found))[:ADDRESSES_PER_NAME_MAX]
            await trio.sleep(RESOLVE_S)

    def drain_socket(self) -> None:
        """Read all waiting datagrams, keeping the bootstrap datagrams and discarding the others.

        This is needed until the main loop starts, because nothing else reads the socket before then.
        """
        while self._transport.receive_nowait() is not None:
            pass

    def received(self) -> Iterator[tuple[object, Address]]:
        """Yield each queued bootstrap message with its source address.

        A message from a computer with a different secret is skipped with a warning. A `Hello` from a computer with
        a different address list also causes a warning, but is not skipped.
        """
        while self._transport.bootstrap_datagrams:
            datagram, source = self._transport.bootstrap_datagrams.popleft()
            try:
                message = self._cipher.decrypt_untrusted(datagram)
            except UnknownKind:  # the sender has the right secret, but runs a newer release
                continue
            except MalformedBytes as error:
                self.warn_once((source.ip, "seal"), f"cannot read a bootstrap message from {source}: {error}")
                continue
            if isinstance(message, Hello) and message.group != self.group.digest():
                self.warn_once((source.ip, "group"), f"{source} is configured with a different group")
            yield message, source

    def warn_once(self, warning_id: object, message: str) -> None:
        """Warn that the group's computers are configured differently. Each `warning_id` is logged only once."""
        if warning_id not in self._warned and len(self._warned) < 1000:
            self._warned.add(warning_id)
            log.warning("%s; all machines need the same addresses and secret", message)

    @contextmanager
    def join_errors(self) -> Iterator[None]:
        """Reword the errors of a failed join for a `Group`, whose user never handles a ticket."""
        try:
            yield
        except Unreachable as error:
            raise Unreachable(
                "the cluster did not admit this machine in time; check that a majority of its machines is "
                "running, and that no firewall blocks UDP between them"
            ) from error
        except NotAdmitted as error:
            raise NotAdmitted(str(error).removesuffix("; ask for a new ticket")) from error


class GroupBootstrap:
    """Bootstraps a computer that is not in a cluster yet: creates one with its group, or obtains a ticket."""

    def __init__(
        self,
        channel: BootstrapChannel,
        storage: Storage,
        name: str,
        addresses: tuple[str, ...],
        versions: Versions,
    ) -> None:
        self._channel, self._storage = channel, storage
        self._clock, self._entropy = channel.surroundings.clock, channel.surroundings.entropy
        self._private_key = self._entropy(32)
        me = MemberId(public_key(self._private_key))
        self._info = MemberInfo(me, name, addresses[:ADDRESSES_MAX], versions).sanitized()
        self._start = CreatorElection(me, channel.group.machines, self._clock())
        self._source_addresses: dict[MemberId, str] = {}
        """The source address of each computer's `Hello` messages.

        A source address is useful because the other computers can reach the sender there. The dictionary also has
        an item for this computer, which receives its own `Hello`.
        """
        self._may_create_at = -math.inf
        self._log_at = self._clock() + LOG_INTERVAL_S

    async def run(self, promise_ceiling_s: float) -> str | None:
        """Wait until the group has a cluster, and return a ticket for joining that cluster.

        Returns None if this computer is one of the cluster's initial members. An initial member needs no ticket,
        because this method initializes its storage directly.

        Raises:
            FoundedElsewhere: the storage is left over from an interrupted attempt to create or join a cluster.
        """
        if self._storage.identity() is not None:
            raise FoundedElsewhere(
                "an earlier attempt to create or join a cluster was interrupted; start again with a new "
                "storage file"
            )
        async with open_unwrapping_nursery() as nursery:
            nursery.start_soon(self._channel.keep_resolving)
            ticket = await self._contact(promise_ceiling_s)
            nursery.cancel_scope.cancel()
        return ticket

    async def _contact(self, promise_ceiling_s: float) -> str | None:
        while True:
            self._channel.drain_socket()
            for message, source in self._channel.received():
                match message:
                    # Computers that disagree about the group would also disagree about what a majority is.
                    case Hello() if message.group == self._channel.group.digest():
                        self._source_addresses[message.member] = str(source)
                        self._start.on_hello(message, self._clock())
                    case ClusterCreated(founding) if self._info.member in {
                        each.member for each in founding.members
                    }:
                        self._create(founding, promise_ceiling_s)
                        return None
                    case Welcome(member, ticket) if member == self._info.member:
                        self._join(Ticket.parse(ticket), promise_ceiling_s)
                        return ticket
                    case NoHost():
                        self._may_create_at = self._clock() + NO_HOST_S
                    case _:
                        pass
            founders = self._start.founders(self._clock())
            if founders is not None and self._clock() >= self._may_create_at:
                founding = self._draft_cluster(founders)
                for _ in range(ANNOUNCE_COUNT):
                    self._channel.send_to_all(ClusterCreated(founding))
                self._create(founding, promise_ceiling_s)
                return None
            self._send_hello()
            await trio.sleep(POLL_INTERVAL_S)

    def _send_hello(self) -> None:
        info, group, now = self._info, self._channel.group, self._clock()
        hears, supports = self._start.recent_senders(now), bytes(self._start.supports)
        self._channel.send_to_all(
            Hello(info.member, group.digest(), info.name, info.addresses, info.versions, hears, supports)
        )
        if now >= self._log_at:
            self._log_at = now + LOG_INTERVAL_S
            has_cluster = now < self._may_create_at
            why = "the cluster exists but has no host" if has_cluster else "a majority must be reachable"
            reachable = 1 + len(self._start.mutual_peers(now))
            if reachable > group.machines:
                why = "there are more machines than the cluster file specifies"
            log.warning(
                "%d of the group's %d machines are reachable; waiting because %s", reachable, group.machines, why
            )

    def _draft_cluster(self, founders: list[Hello]) -> StaticBootstrap:
        """Return the parameters of the new cluster, including its initial members.

        Some of the group's computers might not have started yet. The cluster gets a placeholder for each missing
        computer. A placeholder is listed as a voter, but has a random id and never runs. The placeholders ensure
        that a quorum is a majority of the whole group, not just of the running computers.
        """
        infos = [self._info, *(MemberInfo(h.member, h.name, h.addresses, h.versions) for h in founders)]
        infos = [replace(info, addresses=self._reachable(info)) for info in infos]
        while len(infos) < self._channel.group.machines:
            placeholder = MemberId(public_key(self._entropy(32)))
            infos.append(MemberInfo(placeholder, NOT_STARTED, (), self._info.versions))
        founding = StaticBootstrap(
            ClusterId(self._entropy(16)),
            Generation(self._entropy(16)),
            Secrets(1, SecretKey(self._entropy(32)), SecretKey(self._entropy(32))),
            Term(max(1, int(self._channel.surroundings.unix_time()))),
            tuple(infos),
        )
        # Shorten the names and address lists if the message would not fit into one datagram. This can happen with
        # seven members, long names and IPv6 addresses.
        if len(BOOTSTRAP_CODEC.encode(ClusterCreated(founding))) > CREATED_SIZE_MAX:
            short = (replace(info, name=info.name[:8], addresses=info.addresses[:1]) for info in infos)
            founding = replace(founding, members=tuple(short))
        return founding

    def _reachable(self, info: MemberInfo) -> tuple[str, ...]:
        source_address = self._source_addresses.get(info.member)
        return tuple(dict.fromkeys((*((source_address,) if source_address else ()), *info.addresses)))[
            :ADDRESSES_MAX
        ]

    def _create(self, founding: StaticBootstrap, promise_ceiling_s: float) -> None:
        self._storage.set_note(NOTE_FOUNDING, BOOTSTRAP_CODEC.encode(ClusterCreated(founding)))
        founding.write_to(self._storage, self._private_key, promise_ceiling_s)

    def _join(self, ticket: Ticket, promise_ceiling_s: float) -> None:
        """Store this computer's member id and private key, in preparation for joining with `ticket`.

        This computer has already announced the id in its `Hello` messages, so it must join under the same id.
        """
        identity = Identity(self._info.member, self._private_key, ticket.cluster)
        self._storage.found(identity, HardState(Term(0), None, promise_ceiling_s))
