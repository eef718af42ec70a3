"""The messages with which the machines of a service inform each other about their commands.

They travel as unreliable messages and are repeated, so they need no room in the Raft log. Members of earlier
releases send no reports, and ignore the ones that they receive.
"""

from dataclasses import asdict, dataclass
from typing import get_type_hints

import cbor2

TEXT_SIZE_MAX = 220
"""The limit on each text in a report, in bytes of UTF-8. A report must fit in one unreliable message."""

NO_COMMAND = "no command"
STANDBY = "standby"
STARTING = "starting"
RUNNING = "running"
UNHEALTHY = "unhealthy"
STOPPING = "stopping"
RESTARTING = "restarting"
FAILED = "failed"
STOPPED = "stopped"
STATES = (NO_COMMAND, STANDBY, STARTING, RUNNING, UNHEALTHY, STOPPING, RESTARTING, FAILED, STOPPED)
"""The states of a machine's command. They are described in docs/services/setup.md."""


@dataclass(frozen=True, slots=True)
class Report:
    """The state of the command on one machine."""

    state: str = NO_COMMAND
    command: str = ""
    state_s: float = 0.0
    """How long the command has been in this state."""
    restarts: int = 0
    """How often the command has exited without being asked to, or failed its checks, since `failover` started."""
    last_error: str = ""
    check_ago_s: float | None = None
    """The age of the current run's latest health check, or None if there has been none."""
    check_error: str = ""
    protection: str = ""

    @property
    def can_run(self) -> bool:
        """Whether the machine has a command that has not failed there recently."""
        return self.state not in (NO_COMMAND, FAILED)


@dataclass(frozen=True, slots=True)
class Order:
    """Asks the host to stop its command gracefully, and then to restart it, hand over or await its removal."""

    id: bytes
    is_hand_over: bool
    to: bytes | None = None
    """The member ID of the new host, or None to let the host choose."""
    is_removal: bool = False
    """Whether the host is about to be removed."""


@dataclass(frozen=True, slots=True)
class OrderAnswer:
    """The host's answer to an `Order`. An empty `refusal` means that the host is executing it."""

    id: bytes
    refusal: str = ""


Message = Report | Order | OrderAnswer
_KINDS: dict[str, type[Message]] = {"Report": Report, "Order": Order, "OrderAnswer": OrderAnswer}
_FIELD_TYPES = {name: get_type_hints(kind) for name, kind in _KINDS.items()}


def encode(message: Message) -> bytes:
    """Encode a message as its kind and a map of its fields, so that a later release can add to both."""
    return cbor2.dumps([type(message).__name__, asdict(message)])


def decode(data: bytes) -> Message | None:
    """Return the message in `data` without any unknown fields, or None if it is not a known, valid message."""
    try:
        kind, fields = cbor2.loads(data)
        types = _FIELD_TYPES[kind]
        known = {name: fields[name] for name in types if name in fields}
        return _KINDS[kind](**known) if all(isinstance(known[name], types[name]) for name in known) else None
    except cbor2.CBORError, LookupError, TypeError, ValueError:
        return None


def shorten(text: str) -> str:
    """Make a string fit into a report and safe to print: limit its size, and replace control characters."""
    printable = "".join(each if each.isprintable() else " " for each in text[:TEXT_SIZE_MAX])
    return printable.encode()[:TEXT_SIZE_MAX].decode(errors="ignore")
