"""The commands that change a room, and their encoding. No other module reads or writes that encoding.

A command is a CBOR array that starts with its name. Members of different releases exchange these arrays, and saved
rooms contain them, so an existing encoding must never change. A host rejects a command that it does not know.

The sender is not part of a command. The cluster authenticates it, and `Referee` decides what it may do.
"""

from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple, assert_never

from failover import MalformedBytes
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode

BATCH_MAX = 64
"""How many moves of a `Batch` the host runs at most."""
TICK_S = 1.0
"""While a timer is running or a tick reads `ctx.time`, the host logs the time at least this often.

A new host resumes the clock from the last log entry, so a host migration extends a timer by at most this much.
"""
KEY_SIZE = 32
MALFORMED = "The command is malformed."


# --- from any player ---


@dataclass(frozen=True)
class Move:
    """Calls one of the game's moves. The answer's value is its return value."""

    match: int
    """The match for which the player chose the move. It is rejected in any other one."""
    name: str
    arguments: bytes
    """The result of `Method.encode_arguments`."""


@dataclass(frozen=True)
class Batch:
    """Several moves of one player, in order.

    The answer's value has an `Outcome` for each move that was run. These can be fewer than were sent, and the
    player then sends the rest again.
    """

    moves: tuple[Move | Malformed, ...]


@dataclass(frozen=True)
class Ready:
    """Declares or withdraws readiness. The answer to a declaration is the number of the match that it is for."""

    is_ready: bool


@dataclass(frozen=True)
class PlayAgain:
    """With a server script, makes the sender wait for a match. It has no effect on any other match."""

    match: int


@dataclass(frozen=True)
class Watch:
    """Gives up the sender's seat, or asks for one."""

    is_watching: bool


@dataclass(frozen=True)
class Tick:
    """Does nothing itself, but like every command, it first fires the timers that are due.

    It is also a member's first request, which the host turns into `Enter`.
    """


@dataclass(frozen=True)
class WatcherTick:
    """The first request of a member whose player wants no seat."""


@dataclass(frozen=True)
class Reclaim:
    """Precedes the first request of a member that replaces a damaged one, and gives it that member's place."""

    private_key: bytes = field(repr=False)
    """The key of the damaged member. Its id is the public key, so no other person can send this."""


# --- from an owner ---


@dataclass(frozen=True)
class Start:
    """Starts the next match. The answer's value is its number."""


@dataclass(frozen=True)
class StartServer:
    """With a server script, starts a match. It has no effect on any other match."""

    match: int


@dataclass(frozen=True)
class ListRoom:
    """Records that the room is listed on the LAN, so that later hosts list it too."""


@dataclass(frozen=True)
class AddBot:
    """Gives a free seat to a bot."""

    name: str


@dataclass(frozen=True)
class RemoveBot:
    """Frees a bot's seat."""

    bot_id: bytes


@dataclass(frozen=True)
class Ban:
    """Removes a guest, or prepares the removal of a member from the cluster. It also revokes the guest code."""

    player_id: bytes


@dataclass(frozen=True)
class AnswerClaim:
    """Gives a guest's seat to the phone that has claimed it, or declines to. A guest cannot send this."""

    token_hash: bytes
    """The phone's token hash, or else the id of a screen that is asking to become an owner."""
    is_approved: bool


# --- from the host itself ---


class Presence(NamedTuple):
    """A member or a guest, as the host sees them."""

    id: bytes
    name: str
    is_connected: bool


@dataclass(frozen=True)
class Members:
    """Lists everyone in the room. A person who is missing from the list has left for good."""

    people: tuple[Presence, ...]


@dataclass(frozen=True)
class Enter:
    """Adds a member of the cluster to the room."""

    member_id: bytes
    name: str
    plays: bool


@dataclass(frozen=True)
class Absent:
    """Sets `RoomState.absent_members`."""

    count: int


@dataclass(frozen=True)
class Expire:
    """Ends the wait for a guest who is away, or for the answer to a claim."""

    key: bytes
    """The guest's id, or the claim's token hash."""


@dataclass(frozen=True)
class BotMove:
    """A move that `Game.run_on_host` makes for a seat."""

    seat: int
    move: Move


# --- from a gateway ---


@dataclass(frozen=True)
class AnnounceGateway:
    """Publishes the addresses at which the sender serves guests. The other values apply if the room has none."""

    addresses: tuple[str, ...]
    public_id: str
    guest_code: str


class Caller(NamedTuple):
    """The browser from which a gateway has received a request."""

    token_hash: bytes
    address: str
    unix_time: float


@dataclass(frozen=True)
class GuestJoin:
    """Adds a guest. With the name of an existing guest, it claims that seat or takes it back."""

    caller: Caller
    guest_code: str
    name: str


@dataclass(frozen=True)
class GuestCall:
    """Runs a command for a guest, unless the guest has already used this number or a higher one.

    The answer's value is the guest's `LastCall` afterwards, or None if the token is unknown.
    """

    caller: Caller
    number: int
    call_id: str
    command: Command


@dataclass(frozen=True)
class Leave:
    """Removes the guest who sends it. A member leaves the cluster instead."""


@dataclass(frozen=True)
class Outdated:
    """Replaces a guest's call that was chosen in another copy of the game. It is always rejected."""


@dataclass(frozen=True)
class Malformed:
    """Stands for data that is not a command. It is always rejected, but its sender still needs an answer."""

    reason: str = MALFORMED


OwnerCommand = Start | StartServer | ListRoom | AddBot | RemoveBot | Ban | AnswerClaim
PlayerCommand = Move | Ready | PlayAgain | Watch | WatcherTick | AnnounceGateway | Leave | Outdated | OwnerCommand
"""The commands whose sender must be in the room."""
HostCommand = Members | Enter | Absent | Expire | BotMove
Command = PlayerCommand | HostCommand | Batch | Tick | Reclaim | GuestJoin | GuestCall | Malformed

_PEOPLE = Converter(tuple[Presence, ...], "members")


def encode_command(command: Command) -> bytes:
    return encode(_to_plain(command))


def parse_command_untrusted(data: bytes) -> Command:
    """Return the command that `data` encodes, or else `Malformed`."""
    try:
        return _from_plain(decode_untrusted(data))
    except MalformedBytes as error:
        return Malformed(str(error))


def is_guest_move(command: Command) -> bool:
    return isinstance(command, GuestCall) and isinstance(command.command, Move)


def plain_moves(batch: Batch) -> list[object]:
    """Return the moves of a batch as they are encoded."""
    return [_move_fields(each) if isinstance(each, Move) else None for each in batch.moves]


def _move_fields(move: Move) -> list[object]:
    return [move.match, move.name, move.arguments]


def _to_plain(command: Command) -> list[object]:  # noqa: PLR0912  # one branch for each command
    match command:
        case Move():
            return ["move", *_move_fields(command)]
        case Batch():
            return ["batch", plain_moves(command)]
        case Ready():
            return ["ready", command.is_ready]
        case PlayAgain():
            return ["again", command.match]
        case Watch():
            return ["watch", command.is_watching]
        case Tick():
            return ["tick"]
        case WatcherTick():
            return ["tick", "watch"]
        case Reclaim():
            return ["reclaim", command.private_key]
        case Start():
            return ["start"]
        case StartServer():
            return ["start server", command.match]
        case ListRoom():
            return ["list"]
        case AddBot():
            return ["add bot", command.name]
        case RemoveBot():
            return ["remove bot", command.bot_id]
        case Ban():
            return ["ban", command.player_id]
        case AnswerClaim():
            return ["answer claim", command.token_hash, command.is_approved]
        case Members():
            return ["members", [list(each) for each in command.people]]
        case Enter():
            return ["enter", command.member_id, command.name, command.plays]
        case Absent():
            return ["absent", command.count]
        case Expire():
            return ["expire", command.key]
        case BotMove():
            return ["bot", command.seat, *_move_fields(command.move)]
        case AnnounceGateway():
            return ["gateway", command.addresses, command.public_id, command.guest_code]
        case GuestJoin():
            return ["join", *command.caller, command.guest_code, command.name]
        case GuestCall():
            return ["guest", *command.caller, command.number, command.call_id, _to_plain(command.command)]
        case Leave():
            return ["leave"]
        case Outdated():
            return ["outdated"]
        case Malformed():
            return []
        case _:
            assert_never(command)


def _from_plain(plain: object, *, is_nested: bool = False) -> Command:  # noqa: PLR0912  # as above
    match plain:
        case ["move", *fields]:
            return _move_from(fields)
        case ["batch", list(moves)] if moves:
            return Batch(tuple(map(_move_from, moves[:BATCH_MAX])))
        case ["ready", bool(is_ready)]:
            return Ready(is_ready)
        case ["again", int(match)]:
            return PlayAgain(match)
        case ["watch", bool(is_watching)]:
            return Watch(is_watching)
        case ["tick"]:
            return Tick()
        case ["tick", "watch"]:
            return WatcherTick()
        case ["reclaim", bytes(private_key)] if len(private_key) == KEY_SIZE:
            return Reclaim(private_key)
        case ["start"]:
            return Start()
        case ["start server", int(match)]:
            return StartServer(match)
        case ["list"]:
            return ListRoom()
        case ["add bot", str(name)]:
            return AddBot(name)
        case ["remove bot", bytes(bot_id)]:
            return RemoveBot(bot_id)
        case ["ban", bytes(player_id)]:
            return Ban(player_id)
        case ["answer claim", bytes(token_hash), bool(is_approved)]:
            return AnswerClaim(token_hash, is_approved)
        case ["members", people]:
            with suppress(Mismatch):
                return Members(_PEOPLE.load(people))
        case ["enter", bytes(member_id), str(name), bool(plays)]:
            return Enter(member_id, name, plays)
        case ["absent", int(count)]:
            return Absent(count)
        case ["expire", bytes(key)]:
            return Expire(key)
        case ["bot", int(seat), int(match), str(name), bytes(arguments)]:
            return BotMove(seat, Move(match, name, arguments))
        case ["gateway", list(addresses), str(public_id), str(guest_code)]:
            if all(isinstance(each, str) for each in addresses):
                return AnnounceGateway(tuple(addresses), public_id, guest_code)
        case ["join", bytes(token_hash), str(address), float(time), str(guest_code), str(name)]:
            return GuestJoin(Caller(token_hash, address, time), guest_code, name)
        case ["guest", bytes(token_hash), str(address), float(time), int(number), str(call_id), list(call)]:
            if not is_nested:  # this bounds the recursion
                caller = Caller(token_hash, address, time)
                return GuestCall(caller, number, call_id, _from_plain(call, is_nested=True))
        case ["leave"]:
            return Leave()
        case ["outdated"]:
            return Outdated()
    return Malformed()


def _move_from(fields: object) -> Move | Malformed:
    match fields:
        case [int(match), str(name), bytes(arguments)]:
            return Move(match, name, arguments)
    return Malformed()
