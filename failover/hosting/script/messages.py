"""The messages between a player's process and its child. Both run the same library, and trust each other.

They travel over a loopback TCP connection, which leaves the standard streams to the script. The child first sends
the secret from `VARIABLE`. Each message is then a length and a CBOR array. The child answers each of the player's
messages but `Saved` with `Done`, in order. The world in a `Save` is sealed.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple, get_args

import cbor2

from failover.hosting.save_queue import Save

VARIABLE = "FAILOVER_SERVER"
"""Holds the port, the secret in hexadecimal and the game's version, separated by spaces."""
SECRET_SIZE = 16
RECEIVE_SIZE = 65_536


class Check(NamedTuple):
    """Asks whether a sealed world can be loaded. If not, `Misfit` precedes `Done`."""

    world: bytes
    is_from_peer: bool


class Start(NamedTuple):
    """Makes `attach` return."""

    world: bytes
    is_from_peer: bool


class Clock(NamedTuple):
    """The time for `room_clock`. It is sent regularly, so its answer also shows that the child is alive."""

    time: float
    is_running: bool


class Players(NamedTuple):
    """The names of the connected players, by `player_id`."""

    names: dict[str, str]


class Introduce(NamedTuple):
    """Names the player who will connect from a port."""

    port: int
    player_id: str
    name: str


class Forget(NamedTuple):
    """Withdraws an `Introduce`."""

    port: int


class Saved(NamedTuple):
    """Confirms the saves up to a number."""

    number: int


class Flush(NamedTuple):
    """Asks for any waiting save, which then precedes `Done`."""


class Attached(NamedTuple):
    """The script has called `attach`."""

    constants_digest: str
    is_clocked: bool


class Listening(NamedTuple):
    """The script has bound its address."""

    port: int


class Misfit(NamedTuple):
    """See `Check`."""

    reason: str


class Failed(NamedTuple):
    """The server cannot continue. `problem` completes a sentence that starts with the script's name."""

    problem: str


class Done(NamedTuple):
    """The child has handled one more message."""


ToChild = Check | Start | Clock | Players | Introduce | Forget | Saved | Flush
FromChild = Attached | Listening | Save | Misfit | Failed | Done
Message = ToChild | FromChild

_TYPES = {each.__name__: each for each in get_args(Message)}


def is_answered(message: Message) -> bool:
    """Return whether the child answers a message. Nothing waits for `Saved`, which follows every save."""
    return not isinstance(message, Saved)


def encode(message: Message) -> bytes:
    """Return a message with its length."""
    body = cbor2.dumps([type(message).__name__, *message])
    return len(body).to_bytes(4) + body


def take_messages(buffer: bytearray) -> Iterator[Message]:
    """Remove and yield the complete messages at the start of a buffer."""
    while len(buffer) >= (end := 4 + int.from_bytes(buffer[:4])):
        name, *fields = cbor2.loads(buffer[4:end])
        del buffer[:end]
        yield _TYPES[name](*fields)
