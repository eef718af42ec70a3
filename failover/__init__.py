"""Host migration for multiplayer games: the game continues when the player who hosts it leaves or crashes.

Every player runs a member that keeps a copy of the game state. The members replicate commands with Raft over
encrypted UDP and elect one of them as host. A game starts with one of two packages:

    failover.rooms     Write the rules, or move your game loop into a room, and get a lobby, seats, timers and
                       saved games. See `help(failover.rooms)` and docs/rooms/tutorial.md.
    failover.hosting   Keep your own server and protocol, and let another player's computer take over.
                       See `help(failover.hosting)` and docs/hosting/server-script.md.

`python -m failover --help` lists the command-line tools.

The other names here are the low-level API, for your own state machine. Use `open_member` if your game uses trio,
or `start_member` if it has any other main loop. The source is organized as follows:

    member.py          Member and open_member: the main API
    member_thread.py   MemberThread and start_member: the same API, running in a background thread
    witness.py         a member that votes but does not run the game
    settings.py, events.py, errors.py, ids.py    settings, events, exceptions and id types
    messages.py        the messages that members exchange

    util/              helpers for trio, threads and operating systems
    encoding/          serialization of typed values
    raft/              the consensus algorithm, without I/O
    storage/           durable storage of the log, votes and snapshots
    net/               encrypted datagrams between members
    state/             the replicated state: membership, versions, deduplication, the game's state machine
    node/              the runtime of one member, built around the Raft core
    doctor/            checks of this computer's network

    machines/          built-in state machines: a dictionary and a message queue
    http/              an HTTP server, and a member's HTTP API and status page
    rooms/             games with a lobby, seats, timers and saved matches
    hosting/           host migration for a game that keeps its own server
    packaged.py        freeze_support, for packaged games
    testing/           a simulator and checkers for testing your game
    service/           runs a command on one of several computers
    sidecar/           a member in a separate process, for games in other languages
    cli/               the command line

The packages form layers: each one imports only the packages listed above it. The modules settings.py and
messages.py form a layer between state/ and node/. tests/unit/repository/test_packages.py enforces these rules.

To follow a request through the layers, read docs/internals/architecture.md.
"""

from failover.util.lazy_imports import defer_imports as _defer_imports

if not _defer_imports(globals()):
    from failover.errors import (
        ApplyFailed,
        BadAddress,
        BadSettings,
        BadTicket,
        Closed,
        FailoverError,
        FoundedElsewhere,
        LossNotAccepted,
        MachineFailed,
        MalformedBytes,
        NotAdmitted,
        NotHost,
        OutcomeUnknown,
        Overloaded,
        PortInUse,
        Refused,
        StorageCopied,
        StorageCorrupt,
        StorageFailed,
        StorageInUse,
        StorageMissing,
        Superseded,
        Unreachable,
        UsageError,
        WrongVersion,
    )
    from failover.events import (
        BecomeHost,
        Event,
        EventsDropped,
        GenerationBegan,
        GenerationMet,
        HostChanged,
        JoinRequested,
        MemberConnected,
        MemberDisconnected,
        MemberJoined,
        MemberLeft,
        QuorumLost,
        QuorumRegained,
        Rejoined,
        StateDiverged,
        StopHost,
        Stopped,
        VersionRaised,
    )
    from failover.ids import ClusterId, Epoch, Generation, LogEnd, LogIndex, MemberId, Term, fingerprint
    from failover.member import Member, open_member
    from failover.member_thread import MemberThread, start_member
    from failover.net.addresses import Address
    from failover.net.lan.short_code_list import ListedGame
    from failover.net.named_transport import NamedTransport
    from failover.net.peer.link_status import LinkStatus
    from failover.net.relay.names import check_relay
    from failover.net.settings import Faults, FaultSettings, NetSettings
    from failover.net.sockets import Transport, UdpTransport
    from failover.node.bootstrap.group import Group
    from failover.node.discovery.relay_link import RelayStatus
    from failover.node.discovery.shared_codes import Invitation
    from failover.node.discovery.short_codes import listed_games, ticket_by_code
    from failover.node.hosting.host import Host
    from failover.node.hosting.server_runner import ServeHung, ServeReturned
    from failover.node.membership.presence import MemberPresence
    from failover.node.recovery.backups import restore_backup
    from failover.node.recovery.forks.generations import Loss
    from failover.node.recovery.forks.reopening import run_member
    from failover.node.recovery.interruption import Interruption, Outage
    from failover.node.recovery.pauses.outage_watch import OutageWatch
    from failover.node.recovery.prompt import Choice, Prompt
    from failover.node.requests.host_session import Request
    from failover.node.requests.unreliable import Unreliable
    from failover.node.runtime.surroundings import Surroundings
    from failover.node.status import MemberStatus, Status
    from failover.packaged import freeze_support
    from failover.raft.timing import Timing
    from failover.settings import Settings
    from failover.state.chance import DeterministicRandom
    from failover.state.cluster_info import Invite
    from failover.state.state_machine import Context, StateMachine
    from failover.storage.contract import Storage
    from failover.storage.memory import MemoryStorage
    from failover.storage.sqlite import SqliteStorage
    from failover.witness import Witness, open_witness

    # isort: split
    # These two are not in `__all__`, because `from failover import *` would overwrite a program's own `rooms`.
    from failover import hosting as hosting
    from failover import rooms as rooms

__version__ = "0.7.0"

__all__ = [
    "Address",
    "ApplyFailed",
    "BadAddress",
    "BadSettings",
    "BadTicket",
    "BecomeHost",
    "Choice",
    "Closed",
    "ClusterId",
    "Context",
    "DeterministicRandom",
    "Epoch",
    "Event",
    "EventsDropped",
    "FailoverError",
    "FaultSettings",
    "Faults",
    "FoundedElsewhere",
    "Generation",
    "GenerationBegan",
    "GenerationMet",
    "Group",
    "Host",
    "HostChanged",
    "Interruption",
    "Invitation",
    "Invite",
    "JoinRequested",
    "LinkStatus",
    "ListedGame",
    "LogEnd",
    "LogIndex",
    "Loss",
    "LossNotAccepted",
    "MachineFailed",
    "MalformedBytes",
    "Member",
    "MemberConnected",
    "MemberDisconnected",
    "MemberId",
    "MemberJoined",
    "MemberLeft",
    "MemberPresence",
    "MemberStatus",
    "MemberThread",
    "MemoryStorage",
    "NamedTransport",
    "NetSettings",
    "NotAdmitted",
    "NotHost",
    "Outage",
    "OutageWatch",
    "OutcomeUnknown",
    "Overloaded",
    "PortInUse",
    "Prompt",
    "QuorumLost",
    "QuorumRegained",
    "Refused",
    "Rejoined",
    "RelayStatus",
    "Request",
    "ServeHung",
    "ServeReturned",
    "Settings",
    "SqliteStorage",
    "StateDiverged",
    "StateMachine",
    "Status",
    "StopHost",
    "Stopped",
    "Storage",
    "StorageCopied",
    "StorageCorrupt",
    "StorageFailed",
    "StorageInUse",
    "StorageMissing",
    "Superseded",
    "Surroundings",
    "Term",
    "Timing",
    "Transport",
    "UdpTransport",
    "Unreachable",
    "Unreliable",
    "UsageError",
    "VersionRaised",
    "Witness",
    "WrongVersion",
    "check_relay",
    "fingerprint",
    "freeze_support",
    "listed_games",
    "open_member",
    "open_witness",
    "restore_backup",
    "run_member",
    "start_member",
    "ticket_by_code",
]
