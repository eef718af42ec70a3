"""Formats a replay as a transcript of attacks, turns, host migrations and chat messages. Does no I/O."""

from collections.abc import Iterator

from demo_game.replay.replay import Entry, Replay, tables
from demo_game.rules import rules
from demo_game.rules.coding import Malformed
from demo_game.rules.rules import Battle
from demo_game.table.commands import (
    Accepted,
    Away,
    Back,
    Command,
    EndTurn,
    Reply,
    Start,
    Timeout,
    decode_order_untrusted,
)
from demo_game.table.table import Line, LineKind, Phase, Table


def transcript(replay: Replay) -> Iterator[str]:
    """Yield the lines of a replay's transcript, each prefixed with the seconds since the first entry.

    Raises:
        BadReplay: If an entry cannot be applied.
    """
    before, began_ms = replay.start, replay.entries[0].time_ms
    if before.phase is not Phase.LOBBY:
        yield f"   0.0 s  The recording starts during {_where(before)}."
    for entry, after, reply in tables(replay):
        for line in lines_of(before, entry, after, reply):
            yield f"{(entry.time_ms - began_ms) / 1_000:6.1f} s  {line}"
        before = after
    if replay.is_cut:
        yield "          The recording ends here, but the game continued."


def lines_of(before: Table, entry: Entry, after: Table, reply: Reply) -> list[str]:
    """Return the transcript lines for one log entry, in chronological order. A refused command has none."""
    if not isinstance(reply, Accepted):
        return []
    try:
        command = decode_order_untrusted(entry.order).command
    except Malformed:
        return []  # unreachable, because a command that cannot be decoded is never accepted
    lines = (
        [_describe_battle(before, reply.battle)]
        if reply.battle is not None
        else _describe_command(before, command, after)
    )
    lines += [_describe_line(after, line) for line in new_lines(before, after)]
    if before.phase is Phase.REVEAL and after.phase is Phase.PLAY:
        order = ", ".join(seat.name for seat in after.seats)
        lines.append(f"The map is dealt (dice seal {after.seal.hex()}). Turn order: {order}.")
    if after.phase is Phase.PLAY and _round(after) > _round(before):
        lines.append(_where(after).capitalize() + ".")
    return lines


def _describe_battle(before: Table, battle: Battle) -> str:
    """Describe an attack and both sides' rolls. `before` is the game state before the attack."""
    attacker, defender = before.seats[battle.seat].name, before.seats[battle.foe].name
    move = rules.move_text(rules.Attack(battle.source, battle.target))
    how = "beats" if battle.captured else "loses to"
    return f"{attacker} {move}: {_dice(battle.attack)} {how} {defender}'s {_dice(battle.defence)}"


def _dice(dice: bytes) -> str:
    return f"{' '.join(map(str, dice))} = {sum(dice)}"


def _describe_command(before: Table, command: Command, after: Table) -> list[str]:
    """Return the transcript lines for a command other than an attack.

    Most commands need none, because they add an announcement to the chat, which the transcript includes anyway.
    """
    match command:
        case Start():
            return ["The game is starting."]
        case EndTurn() | Timeout() if before.position is not None and after.position is not None:
            seat, how = (
                before.position.seat,
                "ends the turn" if isinstance(command, EndTurn) else "runs out of time",
            )
            dice = sum(after.position.dice) - sum(before.position.dice)
            return [f"{before.seats[seat].name} {how} and gets {dice} {'die' if dice == 1 else 'dice'}."]
        case Away(member):
            return [f"{before.name_of(member)} disconnected."]
        case Back(member) if member:
            return [f"{before.name_of(member)} reconnected."]
    return []


def new_lines(before: Table, after: Table) -> tuple[Line, ...]:
    """Return the chat lines that one log entry added.

    The chat has a maximum length, so the same entry may also have removed the oldest lines.
    """
    if before.lines == after.lines:
        return ()
    for count in range(1, len(after.lines)):
        old = after.lines[:-count]
        if old == before.lines[-len(old) :]:
            return after.lines[-count:]
    return after.lines


def _describe_line(table: Table, line: Line) -> str:
    if line.kind is not LineKind.CHAT:
        return line.shown
    place = table.seat_of_colour(line.colour)
    return f"{table.seats[place].name if place >= 0 else 'Former player'}: “{line.text}”"


def _round(table: Table) -> int:
    return table.position.round if table.position is not None else 0


def _where(table: Table) -> str:
    position = table.position
    return "game setup" if position is None else f"round {position.round} of {position.rounds}"


def has_visible_change(before: Table, after: Table) -> bool:
    """Return True if two game states differ in a way that players can see. The turn timer is ignored."""
    return _visible_state(before) != _visible_state(after)


def _visible_state(table: Table) -> object:
    return table.phase, table.turn, table.step, table.seats, table.host, table.lines
