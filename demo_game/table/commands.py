"""The commands and replies of the game's state machine, as frozen dataclasses serialized by `coding`.

Every command is sent inside an `Order`, which adds the sender's seat and a serial number. The state machine
ignores the serial number. The number makes each order unique, so that tests can count how often an order took
effect.

Every move states the point in the game at which it applies. `turn` identifies the turn, and `step` is the number
of attacks already made in that turn. If a move arrives late or twice, these numbers no longer match the game
state, and the move is refused.
"""

from dataclasses import dataclass
from enum import IntEnum
from typing import Final

from demo_game.rules.bots import Skill
from demo_game.rules.coding import U8, U16, U32, U64, Malformed, decode_untrusted, encode
from demo_game.rules.rules import Battle


class Option(IntEnum):
    """A game setting that players can change in the lobby."""

    PLAYERS = 1
    """Number of seats at the table, from 2 to 8."""
    MAP = 2
    """The map type, as an index into `land.SIZES`."""
    TURN = 3
    """Turn time limit in seconds, from 10 to 600, or 0 for no limit."""
    ROUNDS = 4
    """The round limit, from 1 to 99."""


@dataclass(frozen=True, slots=True)
class Join:
    """Command to take a free seat, or to return to the sender's existing seat."""

    name: str


@dataclass(frozen=True, slots=True)
class Leave:
    """Command to give up the sender's seat. The seat is freed in the lobby and passes to a bot during a game."""


@dataclass(frozen=True, slots=True)
class Ready:
    """Command to mark the sender as ready, or as not ready if `nonce_hash` is empty.

    Each player contributes a secret value, the nonce, to the game's random seed. This command carries only the
    hash of the nonce. The player reveals the nonce itself when the game starts.
    """

    nonce_hash: bytes


@dataclass(frozen=True, slots=True)
class Reveal:
    """Command to reveal the sender's nonce, which is their secret contribution to the game's random seed.

    The nonce must match the hash that the sender sent earlier in `Ready`.
    """

    nonce: bytes


@dataclass(frozen=True, slots=True)
class Kick:
    """Command to remove a player, who is identified by the color of their seat.

    Only the moderator may send this command; see `Table.moderator`.
    """

    colour: U8


@dataclass(frozen=True, slots=True)
class SetOption:
    """Command to change a game setting in the lobby."""

    option: Option
    value: U16


@dataclass(frozen=True, slots=True)
class AddBot:
    """Command to put a bot in an open seat."""

    skill: Skill


@dataclass(frozen=True, slots=True)
class RemoveBot:
    """Command to remove a bot, which is identified by the color of its seat."""

    colour: U8


@dataclass(frozen=True, slots=True)
class Start:
    """Command to start the game.

    Each player then reveals a secret random value, called a nonce. The nonces are combined into the seed from
    which the map and the dice rolls are generated.
    """


@dataclass(frozen=True, slots=True)
class Attack:
    """Command to attack the territory `target` from the territory `source`."""

    turn: U32
    step: U16
    source: U8
    target: U8


@dataclass(frozen=True, slots=True)
class EndTurn:
    """Command to end the current turn."""

    turn: U32
    step: U16


@dataclass(frozen=True, slots=True)
class Timeout:
    """Command with which the host reports that the turn timer has expired.

    `epoch` identifies the host that sent the command. It must equal `Clock.epoch`, which increases with every new
    host. A late command from a former host is therefore refused.
    """

    turn: U32
    epoch: U32


@dataclass(frozen=True, slots=True)
class Tick:
    """Command to record how much time the current turn has taken so far. The host sends it periodically."""

    turn: U32
    epoch: U32
    used_ms: U32


@dataclass(frozen=True, slots=True)
class Away:
    """Command with which the host marks a member as disconnected."""

    member: bytes


@dataclass(frozen=True, slots=True)
class Back:
    """Command to mark a member as reconnected.

    When the host sends this command, `member` is the ID of the reconnected member. A player can also send the
    command to announce their own return. In that case, `member` is empty.
    """

    member: bytes


@dataclass(frozen=True, slots=True)
class Chat:
    """Command to post a chat message."""

    text: str


@dataclass(frozen=True, slots=True)
class Surrender:
    """Command to let a bot play the sender's seat for the rest of the game."""


@dataclass(frozen=True, slots=True)
class Rematch:
    """Command to return to the lobby after a game."""


@dataclass(frozen=True, slots=True)
class HostChanged:
    """Command that records which member is the host. It is the first command that every new host sends."""

    member: bytes


@dataclass(frozen=True, slots=True)
class GiveUp:
    """Command with which the host makes the bots concede, because one player is certain to win.

    The host sends it in place of a bot's move.
    """

    turn: U32
    step: U16


Command = (
    Join
    | Leave
    | Ready
    | Reveal
    | Kick
    | SetOption
    | AddBot
    | RemoveBot
    | Start
    | Attack
    | EndTurn
    | Timeout
    | Tick
    | Away
    | Back
    | Chat
    | Surrender
    | Rematch
    | HostChanged
    | GiveUp
)

VERSION: Final = 2
"""Version of the game rules, which the library reads from the state machine's `version` attribute.

Version 1 had only two map types. Version 2 added the remaining map types, the `GiveUp` command and the
`Table.opened_by` field.
"""


def min_version(command: Command) -> int:
    """Return the oldest version of the game rules that supports this command."""
    is_new_map = isinstance(command, SetOption) and command.option is Option.MAP and command.value > 1
    return 2 if is_new_map or isinstance(command, GiveUp) else 1


_KINDS: tuple[type[Command], ...] = Command.__args__
"""All command types. A command is encoded by its index here, so only ever append new types."""


@dataclass(frozen=True, slots=True)
class Order:
    """The envelope in which a command is sent to the host. It adds a seat number and a serial number.

    One member can play several seats, so `number` identifies the seat that sends the command. `serial`
    distinguishes orders that would otherwise be identical, and has no effect on the game.
    """

    command: Command
    number: int = 0
    serial: int = 0


@dataclass(frozen=True, slots=True)
class _Head:
    kind: U8
    number: U8
    serial: U64


_HEAD_SIZE = 10


def encode_order(order: Order) -> bytes:
    """Encode an order as its command type, seat number and serial number, followed by the command's fields."""
    head = _Head(_KINDS.index(type(order.command)), order.number, order.serial)
    return encode(head) + encode(order.command)


_MOVES = (Attack, EndTurn, Surrender, Start, Rematch, Kick, AddBot, RemoveBot, SetOption)
_MOVE_TAGS = frozenset(bytes([_KINDS.index(kind)]) for kind in _MOVES)


def is_move_order(data: bytes) -> bool:
    """Return whether the bytes start like a move or a decision about the table. The rest is not decoded."""
    return data[:1] in _MOVE_TAGS


def decode_order_untrusted(data: bytes) -> Order:
    """Decode an order. Raises Malformed if the bytes are not a valid order."""
    head = decode_untrusted(_Head, data[:_HEAD_SIZE])
    if head.kind >= len(_KINDS):
        raise Malformed("unknown command type")
    return Order(decode_untrusted(_KINDS[head.kind], data[_HEAD_SIZE:]), head.number, head.serial)


# --- replies ------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Accepted:
    """Reply to a command that took effect."""

    battle: Battle | None = None
    """The rolls and result if the command was an attack, otherwise None."""


@dataclass(frozen=True, slots=True)
class Refused:
    """Reply to a command that was rejected and changed nothing. `reason` is shown to the player.

    Never change the wording of a reason. The library stores replies in its replicated state, so that it can answer
    a retried request. If two versions of the game worded a reason differently, their replicas would diverge.
    """

    reason: str


Reply = Accepted | Refused


def encode_reply(reply: Reply) -> bytes:
    """Encode a reply as one byte (1 for accepted, 0 for refused), followed by its fields."""
    return bytes([isinstance(reply, Accepted)]) + encode(reply)


def decode_reply_untrusted(data: bytes) -> Reply:
    """Decode a reply. Raises Malformed if the bytes are not a valid reply."""
    if data[:1] == b"\x01":
        return decode_untrusted(Accepted, data[1:])
    if data[:1] == b"\x00":
        return decode_untrusted(Refused, data[1:])
    raise Malformed("the first byte of a reply must be 1 (accepted) or 0 (refused)")
