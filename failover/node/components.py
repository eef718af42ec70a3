"""Creates the components of one running member, in the order of their dependencies."""

import logging
from dataclasses import fields, replace

import trio

from failover.encoding.bounds import INT_MAX
from failover.errors import FailoverError, MalformedBytes, StorageCorrupt
from failover.ids import Generation, LogIndex, MemberId
from failover.net.lan.mdns import ZeroconfMdns
from failover.net.peers import Peers
from failover.net.sockets import CountsLosses, UdpTransport
from failover.node.bootstrap.history_notes import stored_last_move, stored_terms
from failover.node.bootstrap.rejoin import NOTE_VOTES_FROM
from failover.node.bootstrap.startup import StartupState
from failover.node.bootstrap.storage_copies import IncarnationRecorder
from failover.node.discovery.dns_cache import DnsCache
from failover.node.discovery.invitation_keeper import InvitationKeeper
from failover.node.discovery.lan_search import LanSearch, lan_bind_address
from failover.node.discovery.relay_link import RelayLink
from failover.node.discovery.shared_codes import SharedCodes
from failover.node.hosting.host_changes import HostChanges
from failover.node.hosting.server_runner import Serve, ServerRunner
from failover.node.membership.invites import Invites
from failover.node.membership.join_approval import JoinApproval
from failover.node.membership.joiners import Joiners
from failover.node.membership.link_monitor import LinkMonitor
from failover.node.membership.own_address import OwnAddress
from failover.node.membership.peer_directory import PeerDirectory
from failover.node.membership.presence import Presence
from failover.node.recovery.divergence import DivergenceCheck
from failover.node.recovery.forks.conflicts import ConflictWatch, term_skip_for
from failover.node.recovery.forks.game_search import GameSearch
from failover.node.recovery.forks.generation_meetings import GenerationMeetings
from failover.node.recovery.forks.generations import Generations
from failover.node.recovery.forks.key_trust import KeyTrust
from failover.node.recovery.forks.standings import Standings
from failover.node.recovery.forks.typed_game import TypedGame
from failover.node.recovery.pauses.continuation import Continuation
from failover.node.recovery.pauses.outage_watch import OutageWatch
from failover.node.recovery.pauses.stall_watch import StallWatch
from failover.node.recovery.snapshots import Snapshots
from failover.node.requests.client import RequestClient
from failover.node.requests.reads import ReadBarriers
from failover.node.requests.unreliable import UnreliableMessages
from failover.node.runtime.context import Lifecycle, NodeContext
from failover.node.runtime.engine import Engine
from failover.node.runtime.event_queue import EventQueue
from failover.node.runtime.fitness import Fitness, FitnessWatch
from failover.node.runtime.main_loop import MainLoop
from failover.node.runtime.opened_transport import OpenedTransport
from failover.node.runtime.surroundings import Surroundings
from failover.raft.core import Core
from failover.raft.timing import Timing
from failover.settings import Settings
from failover.state.log_records import CloseInvite
from failover.state.replica import Replica
from failover.state.state_machine import StateMachine
from failover.storage.contract import Storage
from failover.util.trio_tools import ki_protected

log = logging.getLogger("failover")


@ki_protected
class Components:
    """Holds the components of one member.

    `Node` starts and stops the components, and `Dispatcher` delivers messages and Raft output to them.
    """

    def __init__(
        self,
        *,
        startup: StartupState,
        storage: Storage,
        transport: OpenedTransport,
        machine: StateMachine,
        settings: Settings,
        serve: Serve | None,
        fitness: Fitness | None,
        surroundings: Surroundings,
        events: EventQueue,
        nursery: trio.Nursery,
    ) -> None:
        self.startup = startup
        self.transport = transport
        self.other_cluster = ""
        """The value of `Status.other_cluster`, which `GroupAnnouncer` keeps up to date."""
        me, clock, real = startup.identity.member, surroundings.clock, transport.real
        stored = storage.load()
        self.replica = Replica(machine, surroundings.level)
        if stored.snapshot is not None:
            _restore(self.replica, stored.snapshot.last_index, storage)
            self.replica.last_move_index = stored_last_move(storage, stored.snapshot)
        core = Core(
            me,
            timing=_with_integer_counts(settings.timing),
            hard_state=stored.hard_state,
            snapshot=stored.snapshot,
            entries=stored.entries,
            rng=surroundings.rng,
            now=clock(),
            votes_from_index=int(storage.get_note(NOTE_VOTES_FROM) or 0),
            survivor_incarnation=startup.incarnation if settings.survivor_continues else 0,
            term_skip=term_skip_for(startup, machine),
        )
        if stored.snapshot is not None:
            core.restore_compacted_terms(stored_terms(storage, stored.snapshot))
        startup.peers.unreliable.limit(settings.unreliable_peer_bytes_per_s, settings.unreliable_bytes_per_s)
        self.engine = engine = Engine(core, startup.peers, transport.transport, clock)
        self.loop = loop = MainLoop(me, engine, transport.transport, clock)
        self.lifecycle = Lifecycle(events)
        self.context = context = NodeContext(
            me, loop, self.replica, storage, settings, surroundings, nursery, events, self.lifecycle
        )
        engine.writer = surroundings.open_writer(
            storage, loop.on_stored, self.fail, self.lifecycle.set_storage_error
        )

        # Components for membership and peer discovery.
        names = DnsCache(surroundings.resolve, clock, allow_loopback=transport.is_on_loopback)
        self.requests = RequestClient(context, startup.incarnation)
        self.directory = PeerDirectory(context, startup, stored.entries, names)
        self.own_address = OwnAddress(context, startup, real, self.requests)
        self.reads = ReadBarriers(context)
        self.joiners = Joiners(context, self.requests, self.reads, lambda: self.outages._is_paused)
        self.presence = Presence(context)
        self.links = LinkMonitor(context, self.presence)
        self.directory.is_present = self._is_present
        self.lan_search = self._lan_search()

        # Components that read, check and recover the replicated state.
        self.snapshots = Snapshots(context)
        self.invites = Invites(context, self.requests, self.reads, self.directory, self.own_address)
        self.short_codes = SharedCodes(
            context,
            bind=lan_bind_address(real),
            application_id=self.replica.application_id,
            ticket=self.invites.ticket,
            addresses=lambda: self.own_address.local,
            is_present=self._is_present,
        )
        self.relay = RelayLink(
            context,
            startup.peers.relay_server,
            startup.relays,
            open_invites=self.short_codes.open_invites,
            ticket=self.invites.ticket,
            dropped=self.short_codes.dropped,
        )
        self.invitations = InvitationKeeper(
            context,
            self.short_codes,
            self.relay,
            open_invite=self.invites.open,
            close_invite=lambda invite: self.requests.act(CloseInvite(invite)),
            is_host=lambda: self.server.session is not None and self.server.session.is_running(),
        )
        self.divergence = DivergenceCheck(context)
        self.generations = Generations(
            context, self.requests, self.directory, self.divergence, is_group=startup.is_group
        )
        self._guard_against_backups()
        self.stalls = StallWatch(context, lambda: self.host_changes.term)
        self.meetings = GenerationMeetings(
            context, self.directory, self.generations, TypedGame(clock, self._generation_of)
        )
        trust = KeyTrust(context)
        self.standings = Standings(context, self.directory, self.meetings, self.joiners, trust)
        self.search = GameSearch(context, startup, self.directory, self.generations, self.meetings, trust, real)
        self.continuation = Continuation(
            context, self.directory, self.generations, self.meetings, self.search.answers
        )
        self.outages = OutageWatch(
            context,
            self.presence,
            self.generations,
            self.own_address.list_networks,
            stalls=self.stalls,
            continuation=self.continuation,
            missing_voters=lambda: self.host_changes.missing_voters(self.links.reachable),
            reachable=self.links.reachable,
            name_of=lambda member: self.directory.info(member).sanitized().name,
        )

        # Components for running the server function and handling host migration.
        self.host_changes = HostChanges(context, self.directory.info, lambda: self.directory.members)
        self.unreliable = UnreliableMessages(context)
        self.approval = JoinApproval(context)
        self.server = ServerRunner(
            context, self.approval, self.presence, self.unreliable, serve, self.short_codes.has_open_code
        )
        self.fitness = FitnessWatch(
            custom=fitness,
            sample=surroundings.sample_system,
            round_trips_s=self.round_trips_s,
            set_score=lambda hint: engine.with_core(lambda core, _: core.set_fitness(hint)),
        )
        self.lifecycle.shutdown_callbacks = (
            engine.stop,
            self.server.stop,
            self.requests.close,
            self.unreliable.stop,
        )

    def _guard_against_backups(self) -> None:
        self.incarnation_recorder = IncarnationRecorder(self.context)
        self.conflicts = ConflictWatch(self.context, self.directory, self.generations)

    def _generation_of(self, member: MemberId) -> Generation | None:
        return self.meetings.generation_of(member) or self.search.answers.generation_of(member)

    def _is_present(self, member: MemberId) -> bool:
        return any(each.id == member and each.is_connected for each in self.presence.members)

    def _lan_search(self) -> LanSearch | None:
        """Create the component that finds members on the LAN with mDNS, or return None if it is not used.

        It is not used if the settings disable it, or if the transport is not UDP and no custom mDNS implementation
        is given.
        """
        context = self.context
        open_mdns = context.surroundings.open_mdns
        if open_mdns is None and isinstance(self.transport.real, UdpTransport):
            open_mdns = ZeroconfMdns
        if open_mdns is None or not context.settings.lan_discovery:
            return None
        lan_search = LanSearch(
            context,
            self.transport,
            open_mdns,
            lambda: [*self.directory.active, *self.directory.former],
            self.directory.retry,
        )
        self.directory.lan_addresses = lan_search.addresses_of
        return lan_search

    def fail(self, error: BaseException) -> None:
        """Stop the member because of a fatal error, and log the traceback if the error is unexpected."""
        if not isinstance(error, FailoverError):
            log.error(
                "member %s stopped after an unexpected error: %r", self.context.me.hex()[:8], error, exc_info=error
            )
        self.lifecycle.stop(error)

    def dropped(self) -> dict[str, int]:
        """Return the counts of dropped datagrams and messages from all components, by reason."""
        transport = self.transport.transport
        lost = dict(transport.counters) if isinstance(transport, CountsLosses) else {}
        found = dict(self.lan_search.dropped) if self.lan_search is not None else {}
        return (
            dict(self.engine.counters) | lost | dict(self.short_codes.dropped) | found | self.transport.dropped()
        )

    def round_trips_s(self) -> list[float]:
        """Return the round-trip time in seconds to each connected member for which it has been measured."""
        members = sorted(self.engine.view.members)

        def latencies(peers: Peers, now: float) -> list[float | None]:
            return [peers.latency_s(member) for member in members if peers.is_connected(member)]

        return [latency for latency in self.engine.with_peers(latencies) if latency is not None]


def _restore(replica: Replica, index: LogIndex, storage: Storage) -> None:
    try:
        replica.restore(index, storage.read_snapshot())
    except MalformedBytes as error:
        raise StorageCorrupt(
            f"cannot read the storage's snapshot ({error}); join again as a new member, with a new storage "
            "file (the current file was not modified)"
        ) from None


def _with_integer_counts(timing: Timing) -> Timing:
    """Return `timing` with its counts and sizes converted to integers.

    Users may give these settings as floats such as `8e6` or `math.inf`, but some of them are used as log indexes.
    """
    whole = [each.name for each in fields(timing) if isinstance(each.default, int)]
    return replace(timing, **{name: int(min(getattr(timing, name), INT_MAX)) for name in whole})
