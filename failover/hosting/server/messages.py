"""The messages between a player's process and its child. Both run the same library, and trust each other.

They travel over a loopback TCP connection, which leaves the standard streams to the script. The child first sends
`Setting.secret`. Each message is then a length and a CBOR array. The child answers each of the player's messages
but `Saved` with `Done`, in order. The world in a `Save` is sealed.

The first connection to send `Attached` is the server's. Any other, as from a descendant, can only send `Failed`.
"""

import zlib
from collections.abc import Iterator
from typing import Literal, NamedTuple, Self, get_args

import cbor2

from failover.hosting.save_queue import Save
from failover.worlds import Loss

VARIABLE = "FAILOVER_SERVER"
"""Holds the `Setting` until the script calls `attach`."""
DESCENDANT_VARIABLE = "FAILOVER_SERVER_PARENT"
"""Holds it afterward, for the processes that the script starts."""
SECRET_SIZE = 16
RECEIVE_SIZE = 65_536


class Setting(NamedTuple):
    """What a script's process learns from its environment."""

    port: int
    """The port on which the player's process listens."""
    secret: bytes
    version: int
    printed_failure: int
    """The `Failed.digest` of the previous run, whose error is not printed again."""
    server_port: int = 0
    """The port of `ServerHost.address`, once there is one."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Reverse `str`."""
        return cls(*cbor2.loads(bytes.fromhex(text)))

    def __str__(self) -> str:
        return cbor2.dumps(list(self)).hex()


class Check(NamedTuple):
    """Asks whether a sealed world can be loaded. `Loss` or `Misfit` precedes `Done`."""

    world: bytes
    is_from_peer: bool
    is_droppable: bool


class Start(NamedTuple):
    """Makes `attach` return."""

    world: bytes
    is_from_peer: bool
    is_droppable: bool
    options: bytes
    """The encoded `server_options`."""


class Clock(NamedTuple):
    """The time for `room_clock`. It is sent regularly, so its answer also shows that the child is alive."""

    time: float
    is_running: bool


class Players(NamedTuple):
    """Each player's `player_id`, name and seat, in the order of the seats."""

    seats: list[tuple[str, str, int]]
    connected: list[str]
    """The `player_id` of each one who is connected."""
    owner: str


class Introduce(NamedTuple):
    """Names the player who will connect from a port."""

    port: int
    player_id: str
    name: str
    seat: int


class Forget(NamedTuple):
    """Withdraws an `Introduce`."""

    port: int


class Saved(NamedTuple):
    """Confirms the saves up to a number."""

    number: int


class Ended(NamedTuple):
    """Confirms `End`."""


class Flush(NamedTuple):
    """Asks for any waiting save, which then precedes `Done`."""


class Attached(NamedTuple):
    """The script has called `attach`."""

    shape: str
    constants_digest: str
    types_digest: str
    is_clocked: bool


class Listening(NamedTuple):
    """The script has bound its address."""

    port: int


class End(NamedTuple):
    """Ends the game or only the match, after the saves so far."""

    text: str
    is_rematch: bool


class Mistake(NamedTuple):
    """A warning for the author. `text` completes a sentence that starts with the script's name."""

    kind: Literal["interface", "port", "child", "main"]
    text: str


class Misfit(NamedTuple):
    reason: str


class Failed(NamedTuple):
    """The server cannot continue. `problem` completes a sentence that starts with the script's name."""

    problem: str
    is_printed: bool = False
    """Whether the script's own output has the problem, with the author's line."""

    @classmethod
    def printed(cls, problem: str) -> Self:
        """Replace the characters that CBOR cannot encode, as in a file name that is not UTF-8."""
        return cls(problem.encode(errors="replace").decode(), is_printed=True)

    @property
    def digest(self) -> int:
        """Identifies the problem."""
        return zlib.crc32(self.problem.encode())


class ThreadCrashed(NamedTuple):
    """A thread or an asyncio task has crashed. It may have been a game loop, or a handler."""

    problem: str
    """See `Failed`."""
    save_ages_s: list[float]
    """How long ago it made its latest saves, oldest first."""
    has_player: bool
    """Whether it has called `player_at`."""


class Done(NamedTuple):
    """The child has handled one more message."""

    awaits_save: bool
    """The script's `SaveQueue.is_awaited`."""


ToChild = Check | Start | Clock | Players | Introduce | Forget | Saved | Ended | Flush
FromChild = Attached | Listening | Save | End | Mistake | Loss | Misfit | Failed | ThreadCrashed | Done
Message = ToChild | FromChild

_TYPES = {each.__name__: each for each in get_args(Message)}


def is_answered(message: Message) -> bool:
    """Return whether the child answers a message. Nothing waits for `Saved`, which follows every save."""
    return not isinstance(message, Saved)


def encode(message: Message) -> bytes:
    body = cbor2.dumps([type(message).__name__, *message])
    return len(body).to_bytes(4) + body


def take_messages(buffer: bytearray) -> Iterator[Message]:
    """Remove and yield the complete messages at the start of a buffer."""
    while len(buffer) >= (end := 4 + int.from_bytes(buffer[:4])):
        name, *fields = cbor2.loads(buffer[4:end])
        del buffer[:end]
        yield _TYPES[name](*fields)
