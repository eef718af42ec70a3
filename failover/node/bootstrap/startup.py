"""From a storage (new or old), a ticket or a wish to found, to everything that a member starts from."""

from __future__ import annotations

import logging
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import KW_ONLY, replace
from pathlib import Path
from typing import TYPE_CHECKING

import trio

from failover.errors import BadTicket, FailoverError, PortInUse, StorageCopied, StorageMissing, UsageError
from failover.events import Rejoined
from failover.ids import ClusterId, Generation, LogIndex, MemberId, SecretKey, Term, immutable
from failover.messages import GUEST_KINDS, WIRE, JoinAccepted, JoinAsWitness, JoinRequest
from failover.net.addresses import ADDRESSES_MAX
from failover.net.crypto.handshake import NO_INVITE
from failover.net.crypto.noise import public_key
from failover.net.lan import short_code_text
from failover.net.peers import Peers
from failover.net.secrets import Secrets
from failover.net.sockets import Transport, UdpTransport
from failover.net.tickets import Ticket
from failover.node.bootstrap.newcomer import (
    NOTE_CLUSTER,
    NOTE_TICKET,
    Newcomer,
    guest_secrets,
    known_cluster,
    with_news,
)
from failover.node.bootstrap.rejoin import noted_rejoin, rejoin
from failover.node.bootstrap.storage_copies import NOTE_MET, mark_copy, read_met, refuse_copy
from failover.node.discovery.dns_cache import DnsCache
from failover.node.discovery.short_codes import ticket_by_code
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import Entropy, Surroundings
from failover.raft.effects import HardState, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.log_records import RECORDS, Founding, MemberInfo, Versions
from failover.state.versions import check as check_versions
from failover.storage.contract import Identity, Storage
from failover.storage.memory import MemoryStorage

if TYPE_CHECKING:
    from failover.node.bootstrap.group import Group
    from failover.node.bootstrap.group_contact import GroupLine

log = logging.getLogger("failover")

NOTE_KIND = "kind"
"""Whether the identity is a `WITNESS`; else there is no such note. No member ever becomes one, or ceases to be."""
MEMBER, WITNESS = b"member", b"witness"
NOTE_PORT = "port"
"""Of the last run, in ASCII."""
PORT_RETRIES = 25
PORT_RETRY_INTERVAL_S = 0.02


@immutable
class Opened:
    """A member that may begin to live."""

    identity: Identity
    known: JoinAccepted
    """Secrets, generation and the other members, as known last."""
    peers: Peers
    info: MemberInfo
    """What this member says of itself."""
    incarnation: int
    """The number of this run; larger than those of all earlier runs of this storage."""
    has_joined: bool
    """Whether this run joined the cluster: its state has yet to come."""
    given: tuple[str, ...] = ()
    """Addresses that people gave for this member."""
    rejoined: Rejoined | None = None
    """Whether this run gave up a generation for another."""


def open_storage(storage: Storage | str | os.PathLike[str] | None) -> Storage:
    """The storage to use: a file's path, one's own object, or None for memory.

    Raises:
        StorageCopied: it is a copy, or was found out to be one before.
    """
    if storage is None:
        return MemoryStorage()
    if isinstance(storage, str | os.PathLike):
        from failover.storage.sqlite import SqliteStorage  # noqa: PLC0415

        storage = SqliteStorage(Path(storage))
    try:
        refuse_copy(storage.get_note)
    except BaseException:
        storage.close()
        raise
    return storage


def check_stored(storage: Storage, versions: Versions) -> None:
    """Before anything is changed: raise WrongVersion if such a program cannot play what this storage last knew."""
    known = known_cluster(storage)
    if known is not None:
        check_versions(versions, known.version, known.level)


async def open_transport(bind: str, port: int, storage: Storage, group: Group | None = None) -> UdpTransport:
    """Open the socket; where any port will do, on that of the last run if it is free.

    Members that were all away at once know of each other only where they were: if each came back on another port,
    none would ever find the others.
    """
    if group is not None:
        from failover.node.bootstrap.group import GroupTransport  # noqa: PLC0415

        return await _bind_with_retry(GroupTransport, bind, port or group.port())
    noted = storage.get_note(NOTE_PORT)
    if port == 0 and noted is not None:
        with suppress(FailoverError, ValueError):
            return await _bind_with_retry(UdpTransport, bind, int(noted))
    opened = await _bind_with_retry(UdpTransport, bind, port)
    storage.set_note(NOTE_PORT, b"%d" % opened.address.port)
    return opened


async def _bind_with_retry(kind: type[UdpTransport], bind: str, port: int) -> UdpTransport:
    """Open the socket. After a crash or an `exec`, the previous run's watchdog holds the port for a moment."""
    for _ in range(PORT_RETRIES):
        with suppress(PortInUse):
            return kind(bind, port)
        await trio.sleep(PORT_RETRY_INTERVAL_S)
    return kind(bind, port)


async def read_ticket(text: str | None, storage: Storage, bind: str, surroundings: Surroundings) -> Ticket | None:
    """The ticket, also that of a short code, of which a storage that was admitted before has no need."""
    if text is not None and short_code_text.is_code(text):
        if storage.get_note(NOTE_CLUSTER) is not None:
            return None
        bind = bind if ":" not in bind else "0.0.0.0"  # noqa: S104
        text = await ticket_by_code(text, bind=bind, surroundings=surroundings)
    return Ticket.parse(text) if text is not None else None


def all_addresses(given: Sequence[str], transport: Transport) -> tuple[str, ...]:
    """Where others may reach this member: what people gave, then what the machine knows of itself."""
    return tuple(dict.fromkeys((*given, *map(str, transport.local_addresses))))[:ADDRESSES_MAX]


@immutable
class Start:
    """What the application wants to open."""

    _: KW_ONLY
    ticket: Ticket | None
    found: bool
    name: str
    addresses: tuple[str, ...]
    """Given by people (`check_given`)."""
    versions: Versions
    promise_ceiling_s: float
    """Before anybody has told it."""
    is_witness: bool


async def reach_group(line: GroupLine, storage: Storage, transport: OpenedTransport, start: Start) -> Start:
    """A machine of a group founds the cluster with the others, or gets a ticket; at once if it is a member."""
    from failover.node.bootstrap.group_contact import FirstContact  # noqa: PLC0415

    if known_cluster(storage) is not None:
        return start
    addresses = all_addresses(start.addresses, transport.real)
    contact = FirstContact(line, storage, start.name, addresses, start.versions)
    ticket = await contact.run(start.promise_ceiling_s)
    return replace(start, ticket=Ticket.parse(ticket) if ticket is not None else None)


async def open_identity(
    storage: Storage, transport: OpenedTransport, surroundings: Surroundings, start: Start
) -> Opened:
    """Resume what the storage holds, else join with the ticket, else found, else say what is missing."""
    _check_start(storage, start)
    _check_kind(storage, is_witness=start.is_witness)
    identity = storage.identity() or _draw_identity(storage, start, surroundings.entropy)
    info = MemberInfo(
        identity.member, start.name, all_addresses(start.addresses, transport.real), start.versions
    ).shown()
    if start.ticket is None and storage.get_note(NOTE_CLUSTER) is None:
        _found(storage, identity, info, start.promise_ceiling_s, surroundings.entropy)
    known, rejoined = known_cluster(storage), None
    has_joined = known is None
    peers, incarnation = _open_peers(storage, identity, info, start.ticket, transport, surroundings)
    kind = JoinAsWitness if start.is_witness else JoinRequest
    request = kind(NO_INVITE, info.name, info.addresses, start.versions)
    newcomer = Newcomer(peers, transport, request, surroundings.clock)
    with _copies_marked(storage, peers):
        if known is not None:
            known, rejoined = await _resume(newcomer, start.ticket, storage, known, surroundings)
        else:
            assert start.ticket is not None, "else it was founded"
            known = await _join(newcomer, start.ticket, storage, None, surroundings)
    peers.set_generation(known.generation)
    peers.set_members({other.member: other.parsed_addresses() for other in known.members})
    has_joined |= rejoined is not None
    return Opened(identity, known, peers, info, incarnation, has_joined, start.addresses, rejoined)


def _draw_identity(storage: Storage, start: Start, entropy: Entropy) -> Identity:
    """A new storage is a new member, of the ticket's cluster or of a new one."""
    private_key = entropy(32)
    cluster = start.ticket.cluster if start.ticket else ClusterId(entropy(16))
    identity = Identity(MemberId(public_key(private_key)), private_key, cluster)
    storage.found(identity, HardState(Term(0), None, start.promise_ceiling_s))
    return identity


async def _resume(
    newcomer: Newcomer, ticket: Ticket | None, storage: Storage, known: JoinAccepted, surroundings: Surroundings
) -> tuple[JoinAccepted, Rejoined | None]:
    """Go on with what is known, unless another generation is to be rejoined, or the ticket has news."""
    newcomer.peers.set_generation(known.generation)
    plan = noted_rejoin(storage)
    if plan is not None and (outcome := await rejoin(newcomer, plan, storage, known)) is not None:
        return outcome
    news = with_news(ticket, known, storage) if ticket is not None else None
    if news is None:
        return known, None
    return await _join(newcomer, news, storage, known, surroundings), None


async def _join(
    newcomer: Newcomer, ticket: Ticket, storage: Storage, known: JoinAccepted | None, surroundings: Surroundings
) -> JoinAccepted:
    """Get in with the ticket, and note what was told."""
    names = DnsCache(surroundings.resolve, surroundings.clock, allow_loopback=newcomer.transport.is_on_loopback)
    ticket = await names.with_addresses(ticket)
    told = await newcomer.join(ticket, known)
    check_versions(newcomer.request.versions, told.version, told.level)
    storage.set_note(NOTE_CLUSTER, WIRE.encode(told))
    storage.set_note(NOTE_TICKET, ticket.invite_id)
    return told


def _check_start(storage: Storage, start: Start) -> None:
    """Refuse where there is nothing to start from, or a ticket that is for somebody else."""
    identity = storage.identity()
    if storage.get_note(NOTE_CLUSTER) is None and start.ticket is None and not start.found:
        again = "founding or joining was interrupted in this storage: "
        way = (
            "the ticket of the game that it is to witness"
            if start.is_witness
            else "a ticket to join with, or found=True"
        )
        raise StorageMissing(
            f"{'there is nothing in this storage yet: ' if identity is None else again}give {way}"
            " (or look whether you meant another storage)"
        )
    if start.ticket is not None and identity is not None and identity.cluster != start.ticket.cluster:
        raise BadTicket("the ticket is for another cluster than this storage; use a new storage for it")


@contextmanager
def _copies_marked(storage: Storage, peers: Peers) -> Iterator[None]:
    """A storage that turns out to be a copy is refused at every later opening, too."""
    try:
        yield
    except StorageCopied:
        assert peers.copy_detector.later is not None
        mark_copy(storage.set_note, peers.copy_detector.later)
        raise


def _check_kind(storage: Storage, *, is_witness: bool) -> None:
    """A storage is a player's or a witness's for ever. Which of the two is noted before it has an identity."""
    kind = WITNESS if is_witness else MEMBER
    if (storage.get_note(NOTE_KIND) or MEMBER) == kind:
        return
    if storage.identity() is not None:
        raise UsageError(
            "this storage is a player's, and no witness; a witness needs a storage of its own"
            if is_witness
            else "this storage is a witness's, which never plays; use a storage of its own for a player"
        )
    storage.set_note(NOTE_KIND, kind)


def _found(
    storage: Storage, identity: Identity, info: MemberInfo, promise_ceiling_s: float, entropy: Entropy
) -> None:
    """Write the first entry: from here on the cluster exists."""
    secrets = Secrets(1, SecretKey(entropy(32)), SecretKey(entropy(32)))
    record = Founding(identity.cluster, Generation(entropy(16)), info, secrets)
    if not storage.load().entries:
        entry = Entry(
            LogIndex(1), Term(1), RECORDS.encode(record), Membership(voters=frozenset({identity.member}))
        )
        hard_state = HardState(Term(1), None, promise_ceiling_s)
        storage.write((Write(number=1, hard_state=hard_state, entries=(entry,)),))
    else:
        first = RECORDS.decode_untrusted(storage.load().entries[0].command)
        assert isinstance(first, Founding)
        record = first
    versions = record.founder.versions
    known = JoinAccepted((record.secrets,), record.generation, (), versions.newest, versions.level)
    storage.set_note(NOTE_CLUSTER, WIRE.encode(known))


def _open_peers(
    storage: Storage,
    identity: Identity,
    info: MemberInfo,
    ticket: Ticket | None,
    transport: OpenedTransport,
    surroundings: Surroundings,
) -> tuple[Peers, int]:
    """Begin a run of this storage; return its net and its number."""
    known = known_cluster(storage)
    if known is not None:
        secrets = known.secrets
    else:
        assert ticket is not None, "else it was founded"
        secrets = (guest_secrets(ticket),)
    previous, incarnation = storage.begin_incarnation(int(surroundings.unix_time() * 1_000))
    peers = Peers(
        private_key=identity.private_key,
        cluster=identity.cluster,
        secrets=secrets,
        name=info.name,
        incarnation=incarnation,
        previous_incarnation=previous,
        codec=WIRE,
        transmit=transport.transport.send,
        entropy=surroundings.entropy,
        addresses=info.parsed_addresses(),
        guest_kinds=GUEST_KINDS,
        open_sink=_no_snapshots_yet,
        note_key=transport.note_key,
        met=read_met(storage.get_note(NOTE_MET)),
    )
    return peers, incarnation


def _no_snapshots_yet(member: MemberId, header: object, size: int) -> None:
    """`Snapshots` takes them as soon as there is a member to take them for."""
