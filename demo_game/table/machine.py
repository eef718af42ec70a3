"""The game's replicated state machine, which applies encoded commands to an immutable `Table`.

The state machine can handle arbitrary input. A malformed or illegal command is refused and changes nothing.
"""

import hashlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, assert_never

from demo_game.rules.coding import Malformed, decode_untrusted, encode
from demo_game.table import lobby_commands, turn_commands
from demo_game.table.commands import (
    VERSION,
    Accepted,
    AddBot,
    Attack,
    Away,
    Back,
    Chat,
    EndTurn,
    GiveUp,
    HostChanged,
    Join,
    Kick,
    Leave,
    Order,
    Ready,
    Refused,
    Rematch,
    RemoveBot,
    Reply,
    Reveal,
    SetOption,
    Start,
    Surrender,
    Tick,
    Timeout,
    decode_order_untrusted,
    encode_reply,
    is_move_order,
    min_version,
)
from demo_game.table.plausibility import validation_error
from demo_game.table.table import Phase, Refusal, Table, with_input

if TYPE_CHECKING:
    import failover

HostCommand = HostChanged | Timeout | Tick | Away | GiveUp
"""Commands that only the host may send.

The host also sends some commands that players can send too. It sends the bots' moves, and it sends `Back` when a
member reconnects.
"""

_CHUNK_SIZE = 4_096


DIGEST_EVERY = 8
"""The game state is hashed once per this many log entries.

Hashing after every entry would be too slow, because each hash requires encoding the whole state. The log index
determines which entries are hashed, so all members hash the same states.
"""


@dataclass(frozen=True, slots=True)
class Applied:
    """A log entry that was just applied, together with its reply and the old and new game states."""

    command: bytes
    context: failover.Context
    reply: bytes
    before: Table
    after: Table


class Observer:
    """Base class for objects that are notified whenever the game state changes.

    The state machine calls these methods on the thread that applies log entries. A command's reply is sent only
    after the methods have returned.
    """

    def applied(self, entry: Applied) -> None:
        """Handle a log entry that was just applied."""

    def restored(self, table: Table) -> None:
        """Handle the replacement of the game state by a snapshot. `table` is the new state."""


class Hexhold:
    """The game's `failover.StateMachine`, whose state is a `Table`.

    In version 2 of the rules and later, `apply` has one extra step: it records the first host as the table's
    creator. A replay skips this step, because it calls `apply_order_untrusted` directly. Skipping it is harmless,
    because the replay's initial state already includes the creator.

    There is no `max_members`: a member that finds every seat taken stays as a spectator.
    """

    application_id = "org.failover.hexhold"
    version = VERSION
    oldest_version = 1

    def __init__(self, *observers: Observer) -> None:
        self._table = Table()
        self._observers = observers
        self._was_move = False

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        """Apply one encoded `Order` and return the encoded reply, which is `Accepted` or `Refused`."""
        before = self._table
        now_ms = whole_ms(context.time)
        self._table, reply = apply_order_untrusted(before, command, context.sender, now_ms, context.version)
        if context.version >= 2 and not before.host and self._table.host:
            self._table = replace(self._table, opened_by=self._table.host)
        has_ended = before.phase is Phase.PLAY and self._table.phase is not Phase.PLAY
        self._was_move = has_ended or (isinstance(reply, Accepted) and self.is_move(command, context.sender))
        entry = Applied(command, context, encode_reply(reply), before, self._table)
        for observer in self._observers:
            observer.applied(entry)
        return entry.reply

    def is_move(self, command: bytes, sender: bytes | None) -> bool:
        """Return whether a command is a player's move, or a decision about the table.

        The host's commands, including the bots' moves, do not count. Neither do chat and automatic commands.
        """
        return sender is not None and is_move_order(command)

    def was_move(self) -> bool:
        """Return whether the last command was an accepted move, or ended the match.

        When two copies of the game meet, a player must agree before such a command is discarded.
        """
        return self._was_move

    def scratch_copy(self) -> Hexhold:
        """Return a state machine with the same table and no observers."""
        scratch = Hexhold()
        scratch._table = self._table
        return scratch

    def migrate(self, version: int) -> None:
        """Do nothing: newer versions of the rules only add commands, so the state needs no migration."""

    def view(self) -> Table:
        """Return the current game state. It is immutable, so no copy is needed."""
        return self._table

    def snapshot(self) -> Iterator[bytes]:
        """Return a snapshot of the game state, about 5 KB in total, as a sequence of chunks."""
        table = self._table
        return _chunks(table)

    def restore(self, chunks: Iterable[bytes]) -> None:
        """Replace the state with a snapshot. Raises Malformed if the snapshot is not a valid game state.

        The snapshot may come from an untrusted host and could contain, for example, a name with terminal escape
        codes.
        """
        table = decode_untrusted(Table, b"".join(chunks))
        if reason := validation_error(table):
            raise Malformed(f"invalid game state in snapshot: {reason}")
        self._table = table
        for observer in self._observers:
            observer.restored(self._table)

    def digest(self) -> bytes:
        """Return a 16-byte hash of the game state. Players see the first four bytes of the hash on screen."""
        return digest_of(self._table)


def _chunks(table: Table) -> Iterator[bytes]:
    coded = encode(table)
    for start in range(0, len(coded), _CHUNK_SIZE):
        yield coded[start : start + _CHUNK_SIZE]


def digest_of(table: Table) -> bytes:
    """Return a 16-byte hash of a game state. Equal states have equal hashes."""
    return hashlib.sha256(encode(table)).digest()[:16]


def whole_ms(time: float) -> int:
    """Convert a timestamp from seconds to whole milliseconds, because the game state stores no floats."""
    return int(time * 1_000)


def apply_order_untrusted(
    table: Table, body: bytes, sender: bytes | None, now_ms: int, version: int = VERSION
) -> tuple[Table, Reply]:
    """Decode and apply an `Order`, and return the new game state and the reply.

    Malformed bytes are refused.

    `version` is the version of the rules that the cluster currently uses. A command that requires a newer version
    is refused, even if this member supports it. Otherwise this member's state would diverge from that of members
    that run an older version.
    """
    try:
        order = decode_order_untrusted(body)
    except Malformed as error:
        return table, Refused(f"invalid Hexhold command: {error}")
    if min_version(order.command) > version:
        return table, Refused("another player has an older version of Hexhold that does not support this")
    return apply_order(table, order, sender, now_ms)


def apply_order(table: Table, order: Order, sender: bytes | None, now_ms: int) -> tuple[Table, Reply]:
    """Apply an `Order`, and return the new game state and the reply.

    Args:
        table: The state before the order.
        order: The order, which is untrusted input.
        sender: The authenticated member that sent the order, or None if the host issued it.
        now_ms: Cluster time in milliseconds.
    """
    try:
        if isinstance(order.command, Attack | EndTurn):
            place = None if sender is None else lobby_commands.require_seat(table, sender, order.number)
            table, battle = turn_commands.move(table, order.command, place, now_ms)
            return table, Accepted(battle)
        if isinstance(order.command, HostCommand) or (isinstance(order.command, Back) and sender is None):
            if sender is not None:
                raise Refusal("only the host may send that command")
            return _apply_host_command(table, order.command, now_ms), Accepted()
        if sender is None:
            raise Refusal("only a player may do that")
        return _apply_player_command(table, order, sender, now_ms), Accepted()
    except Refusal as refusal:
        return table, Refused(str(refusal))


def _apply_host_command(table: Table, command: HostCommand | Back, now_ms: int) -> Table:
    match command:
        case HostChanged():
            return turn_commands.host_changed(table, command, now_ms)
        case Timeout():
            turn_commands.check_time_out(table, command, now_ms)
            return (
                lobby_commands.deal(table, now_ms)
                if table.phase is Phase.REVEAL
                else turn_commands.time_out(table, now_ms)
            )
        case Tick():
            return turn_commands.tick(table, command, now_ms)
        case GiveUp():
            return turn_commands.give_up(table, command, now_ms)
        case Away():
            return turn_commands.away(table, command, now_ms)
        case Back():
            return turn_commands.back(table, command, None)
        case _:
            assert_never(command)


def _apply_player_command(table: Table, order: Order, sender: bytes, now_ms: int) -> Table:
    """Apply a player's command, and mark the player as connected and active.

    The player must already have a seat, unless the command is `Join`.
    """
    command = order.command
    if isinstance(command, Join):
        return lobby_commands.join(table, command, sender, order.number, now_ms)
    place = lobby_commands.require_seat(table, sender, order.number)
    if isinstance(command, Kick) and sender != table.moderator:
        raise Refusal(f"only {table.name_of(table.moderator)} may do that")
    table = with_input(table, place)
    match command:
        case Leave():
            return lobby_commands.leave(table, place, now_ms)
        case Surrender():
            return lobby_commands.surrender(table, place, now_ms)
        case Ready():
            return lobby_commands.ready(table, command, place)
        case Reveal():
            return lobby_commands.reveal(table, command, place, now_ms)
        case Chat():
            return lobby_commands.chat(table, command, place, now_ms)
        case Back():
            return turn_commands.back(table, command, sender)
        case _:
            return _apply_table_command(table, command, now_ms)


def _apply_table_command(table: Table, command: object, now_ms: int) -> Table:
    """Apply a command with which a player manages the table, such as `SetOption`, `Kick` or `Start`."""
    match command:
        case SetOption():
            return lobby_commands.set_option(table, command)
        case AddBot():
            return lobby_commands.add_bot(table, command)
        case RemoveBot():
            return lobby_commands.remove_bot(table, command)
        case Kick():
            return lobby_commands.kick(table, command, now_ms)
        case Start():
            return lobby_commands.start(table, now_ms)
        case Rematch():
            return lobby_commands.rematch(table, now_ms)
    raise Refusal("only the host may send that command")
