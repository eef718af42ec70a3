"""Opens a member's storage, socket and identity, and then resumes, joins or creates its cluster."""

import os
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from dataclasses import KW_ONLY, replace
from pathlib import Path
from typing import TYPE_CHECKING

import trio

from failover.errors import BadTicket, FailoverError, PortInUse, StorageCopied, StorageMissing, UsageError
from failover.events import Rejoined
from failover.ids import ClusterId, Generation, LogIndex, MemberId, SecretKey, Term, immutable
from failover.messages import JOINER_KINDS, WIRE, JoinAccepted, JoinAsWitness, JoinRequest
from failover.net.addresses import ADDRESSES_MAX
from failover.net.crypto.handshake import NO_INVITE
from failover.net.crypto.noise import public_key
from failover.net.lan import short_code_text
from failover.net.peers import Peers
from failover.net.relay.names import RelayName
from failover.net.secrets import Secrets
from failover.net.sockets import Transport, UdpTransport
from failover.net.tickets import Contact, Ticket
from failover.node.bootstrap.join_client import (
    MEMBER,
    NOTE_APPLICATION,
    NOTE_CLUSTER,
    NOTE_KIND,
    NOTE_TICKET,
    WITNESS,
    JoinClient,
    joiner_secrets,
    known_cluster,
    ticket_for_refresh,
    ticket_note,
)
from failover.node.bootstrap.rejoin import Stayed, fall_back_if_asked, rejoin, stored_rejoin, stored_report
from failover.node.bootstrap.relay_choice import RelayOptions, choose_relay, store_relay
from failover.node.bootstrap.storage_copies import (
    NOTE_INCARNATIONS,
    extend_history,
    mark_copy,
    read_incarnations,
    refuse_copy,
)
from failover.node.discovery.dns_cache import DnsCache
from failover.node.discovery.relay_lookup import keep_resolved
from failover.node.discovery.short_codes import redeem_code
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import Entropy, Surroundings
from failover.raft.effects import HardState, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.state.application import Application
from failover.state.log_records import RECORDS, Founding, MemberInfo, Versions
from failover.state.versions import as_founder
from failover.state.versions import check as check_versions
from failover.storage.contract import Identity, Storage
from failover.storage.memory import MemoryStorage
from failover.util.trio_tools import open_unwrapping_nursery

if TYPE_CHECKING:
    from failover.node.bootstrap.group import Group
    from failover.node.bootstrap.group_contact import BootstrapChannel


NOTE_PORT = "port"
"""The key of the metadata record that stores the UDP port that this member last used, in ASCII digits."""
PORT_RETRIES = 25
PORT_RETRY_INTERVAL_S = 0.02


@immutable
class StartupState:
    """The result of bootstrap: everything that a member needs to start running."""

    identity: Identity
    known: JoinAccepted
    """What this member last knew about the cluster: the secrets, the other members and the generation.

    The generation identifies a branch of the cluster's history.
    """
    peers: Peers
    info: MemberInfo
    """This member's own name, addresses and versions."""
    incarnation: int
    """A number that identifies this start of the member. It increases every time the same storage is opened."""
    has_joined: bool
    """Whether the member joined or rejoined the cluster during this startup, and therefore still has to receive
    the replicated state.
    """
    given: tuple[str, ...] = ()
    """The addresses that the application configured for this member."""
    rejoined: Rejoined | None = None
    """The event to emit if the member moved to another generation (branch of the cluster's history) during this
    startup, or if an earlier startup could not deliver that event. Otherwise None.
    """
    relays: tuple[RelayName, ...] = ()
    """The relays that the application named. `peers.relay_server` is the one in use, which may be another."""
    is_group: bool = False
    """Whether the member was opened with a `Group`."""
    rejoin_failure: Stayed | None = None
    """Set if the member tried to move to another generation during this startup, and failed."""
    contacts: tuple[Contact, ...] = ()
    """The contacts in the application's ticket, whose addresses may be newer than the stored ones."""


def searches_for_game(machine: object) -> bool:
    """Return whether the application runs `forks.game_search`, which then handles a resumed member's ticket."""
    return getattr(machine, "searches_for_game", False) is True


def open_storage(storage: Storage | str | os.PathLike[str] | None, machine: object = None) -> Storage:
    """Open the storage, given a file path, a `Storage` object, or None for in-memory storage.

    A new file gets the `storage_page_size` of the state machine, if it has that attribute.

    Raises:
        StorageCopied: an earlier start found that the storage is a copy or an old backup.
    """
    if storage is None:
        return MemoryStorage()
    if isinstance(storage, str | os.PathLike):
        from failover.storage.sqlite import SqliteStorage  # noqa: PLC0415
        from failover.storage.sqlite_file import PAGE_SIZE  # noqa: PLC0415

        storage = SqliteStorage(Path(storage), page_size=getattr(machine, "storage_page_size", PAGE_SIZE))
    try:
        refuse_copy(storage.get_note)
    except BaseException:
        storage.close()
        raise
    return storage


def check_stored(storage: Storage, versions: Versions) -> None:
    """Raise WrongVersion if this program's version is incompatible with the cluster in the storage.

    This check runs before anything in the storage is changed.
    """
    known = known_cluster(storage)
    if known is not None:
        check_versions(versions, known.version, known.level)


def check_application(storage: Storage, application_id: str) -> None:
    """Raise UsageError if the storage belongs to another application. Record the id in a new storage.

    A storage file that was written without an id never gets one. Otherwise, opening it once with the wrong game
    would lock out the right one.
    """
    stored = (storage.get_note(NOTE_APPLICATION) or b"").decode(errors="replace")
    if stored == application_id:
        return
    if storage.get_note(NOTE_CLUSTER) is None:
        storage.set_note(NOTE_APPLICATION, application_id.encode())
    elif stored:
        ours = f"is {application_id!r}" if application_id else "has no application_id"
        raise UsageError(
            f"this storage belongs to the application {stored!r}, but this program {ours}; use another storage "
            "file (this one was not modified)"
        )


async def open_transport(bind: str, port: int, storage: Storage, group: Group | None = None) -> UdpTransport:
    """Open the UDP socket. If `port` is 0, reuse the port from the member's previous start if it is free.

    Members that were all offline at once know only each other's old addresses. If each restarted on a new port,
    they would never find each other.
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
    """Open the socket, retrying briefly while the port is in use.

    A member shares its socket with a helper process, the watchdog. After a crash or an `exec`, the old watchdog
    keeps the port open for a moment.
    """
    for _ in range(PORT_RETRIES):
        with suppress(PortInUse):
            return kind(bind, port)
        await trio.sleep(PORT_RETRY_INTERVAL_S)
    return kind(bind, port)


async def read_ticket(
    text: str | None,
    storage: Storage,
    bind: str,
    relay: RelayOptions,
    transport: Transport,
    surroundings: Surroundings,
) -> Ticket | None:
    """Parse `text` as a ticket. If it is a short code, exchange it for a ticket first.

    Returns None for a short code if the storage already belongs to a cluster.
    """
    if text is not None and short_code_text.is_code(text):
        if storage.get_note(NOTE_CLUSTER) is not None:
            return None
        bind = bind if ":" not in bind else "0.0.0.0"  # noqa: S104
        text = await redeem_code(text, bind, relay.named, transport, surroundings)
    return Ticket.parse(text) if text is not None else None


def all_addresses(given: Sequence[str], transport: Transport) -> tuple[str, ...]:
    """Return this member's addresses: the configured ones first, then those of its network interfaces."""
    return tuple(dict.fromkeys((*given, *map(str, transport.local_addresses))))[:ADDRESSES_MAX]


@immutable
class StartOptions:
    """The application's arguments that determine how a member starts."""

    _: KW_ONLY
    ticket: Ticket | None
    create: bool
    name: str
    addresses: tuple[str, ...]
    """The addresses that the application configured, already validated by `argument_checks.check`."""
    versions: Versions
    promise_ceiling_s: float
    """The initial upper limit, in seconds, on how long this member promises not to vote for a new host.

    This value applies only to empty storage. Existing storage keeps the limit that it has recorded.
    """
    is_witness: bool
    application: Application
    machine: object = None
    """The state machine, which decides which commands count as moves."""
    relay: RelayOptions
    is_group: bool = False


async def bootstrap_group(
    channel: BootstrapChannel, storage: Storage, transport: OpenedTransport, start: StartOptions
) -> StartOptions:
    """Create a cluster with the other computers of a `Group`, or get a ticket to their existing cluster.

    Returns the start options, updated with the ticket if one was received. Does nothing if the storage already
    belongs to a cluster.
    """
    from failover.node.bootstrap.group_contact import GroupBootstrap  # noqa: PLC0415

    if known_cluster(storage) is not None:
        return start
    addresses = all_addresses(start.addresses, transport.real)
    contact = GroupBootstrap(channel, storage, start.name, addresses, as_founder(start.versions))
    ticket = await contact.run(start.promise_ceiling_s)
    return replace(start, ticket=Ticket.parse(ticket) if ticket is not None else None)


async def open_identity(
    storage: Storage, transport: OpenedTransport, surroundings: Surroundings, start: StartOptions
) -> StartupState:
    """Resume the stored member, join a cluster, or create a cluster.

    If the storage already holds a member, that member resumes. Otherwise a new member joins with the ticket, or
    creates a cluster if there is no ticket.
    """
    _check_start(storage, start)
    _check_kind(storage, is_witness=start.is_witness)
    identity = storage.identity() or _generate_identity(storage, start, surroundings.entropy)
    info = MemberInfo(
        identity.member, start.name, all_addresses(start.addresses, transport.real), start.versions
    ).sanitized()
    if start.ticket is None and storage.get_note(NOTE_CLUSTER) is None:
        founder = replace(info, versions=as_founder(info.versions))
        _create_cluster(storage, identity, founder, start.promise_ceiling_s, surroundings.entropy)
    fall_back_if_asked(storage, surroundings.entropy)
    known = known_cluster(storage)
    outcome = None
    has_joined = known is None
    is_ticket_a_hint = not has_joined and not searches_for_game(start.machine)
    relay, is_relay_kept = await choose_relay(
        start.relay, start.ticket, storage, transport.transport, surroundings
    )
    peers, incarnation = _open_peers(storage, identity, info, start.ticket, relay, transport, surroundings)
    request = (
        JoinAsWitness(NO_INVITE, info.name, info.addresses, start.versions)
        if start.is_witness
        else JoinRequest(NO_INVITE, info.name, start.application.appended_to(info.addresses), start.versions)
    )
    join_client = JoinClient(peers, transport, request, surroundings.clock)
    with _mark_if_copied(storage, peers):
        async with _resolving_relay(peers, surroundings):
            if known is not None:
                known, outcome = await _resume(join_client, start, storage, known, surroundings)
            else:
                assert start.ticket is not None, "without a ticket, a cluster was created above"
                known = await _join(join_client, start.ticket, storage, None, surroundings)
    if relay is not None and is_relay_kept:
        store_relay(storage, relay)
    peers.set_generation(known.generation)
    peers.set_members({other.member: other.parsed_addresses() for other in known.members})
    rejoined = outcome if isinstance(outcome, Rejoined) else None
    has_joined |= rejoined is not None
    if rejoined is None or not rejoined.kept_in:
        rejoined = stored_report(storage) or rejoined
    return StartupState(
        identity,
        known,
        peers,
        info,
        incarnation,
        has_joined,
        start.addresses,
        rejoined,
        start.relay.named,
        start.is_group,
        outcome if isinstance(outcome, Stayed) else None,
        start.ticket.contacts if start.ticket and is_ticket_a_hint else (),
    )


@asynccontextmanager
async def _resolving_relay(peers: Peers, surroundings: Surroundings) -> AsyncIterator[None]:
    """Resolve the relay's name in the background, so that a slow DNS server does not delay a join on the LAN."""
    client = peers.relay_server
    if client is None:
        yield
        return
    async with open_unwrapping_nursery() as nursery:
        nursery.start_soon(
            keep_resolved, client, surroundings, lambda found: client.set_addresses(found, surroundings.clock())
        )
        yield
        nursery.cancel_scope.cancel()


def _generate_identity(storage: Storage, start: StartOptions, entropy: Entropy) -> Identity:
    """Generate and store a new member identity, for the ticket's cluster or else for a new cluster."""
    private_key = entropy(32)
    cluster = start.ticket.cluster if start.ticket else ClusterId(entropy(16))
    identity = Identity(MemberId(public_key(private_key)), private_key, cluster)
    storage.found(identity, HardState(Term(0), None, start.promise_ceiling_s))
    return identity


async def _resume(
    join_client: JoinClient,
    start: StartOptions,
    storage: Storage,
    known: JoinAccepted,
    surroundings: Surroundings,
) -> tuple[JoinAccepted, Rejoined | Stayed | None]:
    """Resume an existing member.

    If the storage holds a plan to move to another branch of the cluster's history, this function attempts the
    move. If no move takes place and the ticket is new, the function uses it to fetch the cluster's current
    secrets.

    Returns a pair. The first item holds the cluster's secrets and members. The second item is the `Rejoined` event
    to emit, `Stayed` if the move failed, or None if there was no plan.
    """
    join_client.peers.set_generation(known.generation)
    stayed = None
    if (plan := stored_rejoin(storage)) is not None:
        outcome = await rejoin(
            join_client,
            plan,
            storage,
            known,
            machine=start.machine,
            entropy=surroundings.entropy,
            is_group=start.is_group,
        )
        if not isinstance(outcome, Stayed):
            return outcome
        stayed = outcome
    if start.ticket is None or searches_for_game(start.machine):
        return known, stayed
    if (ticket := ticket_for_refresh(start.ticket, known, storage)) is not None:
        known = await _join(join_client, ticket, storage, known, surroundings)
    return known, stayed


async def _join(
    join_client: JoinClient,
    ticket: Ticket,
    storage: Storage,
    known: JoinAccepted | None,
    surroundings: Surroundings,
) -> JoinAccepted:
    """Join with the ticket, and store the secrets and members from the response."""
    names = DnsCache(surroundings.resolve, surroundings.clock, allow_loopback=join_client.transport.is_on_loopback)
    ticket = await names.with_addresses(ticket)
    accepted = await join_client.join(ticket, known)
    if accepted is known:  # no contact has responded, so the next start must try again
        return accepted
    check_versions(join_client.request.versions, accepted.version, accepted.level)
    if known is not None and accepted.generation != known.generation:
        # The ticket is from another generation, with which this member's log may conflict. Take only what is
        # needed to meet its members. The usual rule then decides which side gives up its game.
        addresses = {info.member: info for info in accepted.members}
        members = tuple(addresses.get(info.member, info) for info in known.members)
        accepted = replace(known, secrets=accepted.secrets, members=members)
    storage.set_note(NOTE_CLUSTER, WIRE.encode(accepted))
    storage.set_note(NOTE_TICKET, ticket_note(ticket))
    return accepted


def _check_start(storage: Storage, start: StartOptions) -> None:
    """Raise an error if the member cannot start with this storage and these options.

    Raises:
        StorageMissing: the storage belongs to no cluster, and neither a ticket nor `create` was given.
        BadTicket: the ticket and the storage belong to different clusters.
    """
    identity = storage.identity()
    if storage.get_note(NOTE_CLUSTER) is None and start.ticket is None and not start.create:
        interrupted = "an earlier attempt to create or join a cluster with this storage was interrupted; "
        remedy = (
            "the ticket of the cluster to witness"
            if start.is_witness
            else "a ticket to join a cluster, or create=True to create one"
        )
        raise StorageMissing(
            f"{'this storage is empty; ' if identity is None else interrupted}check that you opened the "
            f"right storage, or pass {remedy}"
        )
    if start.ticket is not None and identity is not None and identity.cluster != start.ticket.cluster:
        raise BadTicket(
            "the ticket and this storage belong to different clusters; to join with this ticket, use a new "
            "storage file"
        )


@contextmanager
def _mark_if_copied(storage: Storage, peers: Peers) -> Iterator[None]:
    """Mark the storage as a copy if the `with` block raises StorageCopied, so that later starts fail too."""
    try:
        yield
    except StorageCopied:
        assert peers.copy_detector.later is not None
        mark_copy(storage.set_note, peers.copy_detector.later)
        raise


def _check_kind(storage: Storage, *, is_witness: bool) -> None:
    """Record whether new storage belongs to a witness (a tie-breaking voter) or to an ordinary member.

    Raises UsageError if existing storage is opened as the other kind.
    """
    kind = WITNESS if is_witness else MEMBER
    if (storage.get_note(NOTE_KIND) or MEMBER) == kind:
        return
    if storage.identity() is not None:
        raise UsageError(
            "this storage belongs to an ordinary member; a witness needs its own storage"
            if is_witness
            else "this storage belongs to a witness; an ordinary member needs its own storage"
        )
    storage.set_note(NOTE_KIND, kind)


def _create_cluster(
    storage: Storage, identity: Identity, info: MemberInfo, promise_ceiling_s: float, entropy: Entropy
) -> None:
    """Create the cluster by writing its first log entry, or reuse the entry from an interrupted attempt."""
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
    relay: RelayName | None,
    transport: OpenedTransport,
    surroundings: Surroundings,
) -> tuple[Peers, int]:
    """Record in the storage that this member has started, and create the member's network layer.

    Returns the network layer and the incarnation number, a counter that increases every time the member starts.
    """
    known = known_cluster(storage)
    if known is not None:
        secrets = known.secrets
    else:
        assert ticket is not None, "without a ticket, the storage must have a cluster"
        secrets = (joiner_secrets(ticket),)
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
        join_kinds=JOINER_KINDS,
        open_sink=_no_snapshots_yet,
        log_key=transport.log_key,
        met=read_incarnations(storage.get_note(NOTE_INCARNATIONS)),
        history=extend_history(storage, previous, incarnation),
        relay=relay,
    )
    return peers, incarnation


def _no_snapshots_yet(member: MemberId, header: object, size: int) -> None:
    """Reject an incoming snapshot. This callback is used only until the member has finished starting."""
