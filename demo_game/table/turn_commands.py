"""Handlers for the commands of a running game: moves, the turn timer, disconnects and host migration.

The turn timer pauses while there is no host. Every attack saves the turn's elapsed time in the replicated state.
The host also saves the elapsed time every 5 seconds, with a `Tick` command. A new host resumes the timer from the
saved value, so a host migration can give the player up to 5 extra seconds.

If the player has less than 10 seconds left after a migration, the remaining time is raised to 10 seconds. A player
gets at most three such extensions per turn.

Each new host also increments the counter `Clock.epoch`. A timer command is valid only if it carries the counter's
current value. A late timeout from the old host is therefore refused.
"""

from dataclasses import replace

from demo_game.rules import prospects, rules
from demo_game.rules.rules import Battle, Position
from demo_game.table.commands import Attack, Away, Back, EndTurn, GiveUp, HostChanged, Tick, Timeout
from demo_game.table.table import (
    Clock,
    LineKind,
    Phase,
    Refusal,
    Standing,
    Table,
    bots_give_up,
    substitute_bot,
    with_input,
    with_line,
    with_seat,
)

REFUND_TO_MS = 10_000
REFUNDS_MAX = 3
MEMBER_SIZE_MAX = 32
_WON = {
    "conquest": "wins: nobody else is left.",
    "rounds": "wins: the last round is over.",
    "surrender": "wins: the others give up.",
}


def move(table: Table, command: Attack | EndTurn, place: int | None, now_ms: int) -> tuple[Table, Battle | None]:
    """Apply a move. Return the new game state and the battle, which is None unless the move is an attack.

    Args:
        table: The state before the move.
        command: The move. It is refused unless its `turn` and `step` match those of `table`.
        place: Index of the sender's seat, or None if the host sent the move on behalf of a bot or an absent
            player.
        now_ms: The current time in milliseconds, on the clock that all members share.
    """
    if table.phase is not Phase.PLAY or table.position is None:
        raise Refusal("no game is running")
    if place is None:
        bot = substitute_bot(table)
        if bot is None or now_ms < bot[1]:
            raise Refusal("a human player controls this seat")
    elif place != table.position.seat:
        raise Refusal("it is not your turn")
    elif table.seats[place].standing is not Standing.PLAYING:
        raise Refusal("a bot controls this seat for the rest of the game")
    if (command.turn, command.step) != (table.turn, table.step):
        raise Refusal("the move arrived too late")
    if isinstance(command, EndTurn):
        return _end_turn(table, place, now_ms), None
    after, battle = _apply_move(table, rules.Attack(command.source, command.target), now_ms)
    return after if place is None else with_input(after, place), battle


def _apply_move(table: Table, made: rules.Move, now_ms: int) -> tuple[Table, Battle | None]:
    """Apply a move according to the game rules, and update the turn timer and the dice statistics."""
    assert table.position is not None
    try:
        position, battle = rules.play(table.position, made)
    except rules.IllegalMove as error:
        raise Refusal(str(error)) from None
    clock = replace(table.clock, used_ms=_used(table, now_ms), mark_ms=now_ms, moved_ms=now_ms)
    table = replace(table, position=position, battle=battle or table.battle, clock=clock)
    if battle is None:
        return table, None
    for place, dice in ((battle.seat, battle.attack), (battle.foe, battle.defence)):
        seat = table.seats[place]
        thrown = replace(seat, dice_thrown=seat.dice_thrown + len(dice), pips=seat.pips + sum(dice))
        table = with_seat(table, place, thrown)
    if battle.captured and not position.owners.count(battle.foe):
        names = table.seats[battle.foe].name, table.seats[battle.seat].name
        table = with_line(table, now_ms, "{} is out, beaten by {}.".format(*names))
    return _finish_if_over(table, now_ms), battle


def _end_turn(table: Table, place: int | None, now_ms: int) -> Table:
    """End the current turn.

    If a human player ended the turn, `place` is the index of that player's seat. If a bot or a timeout ended the
    turn, `place` is None.
    """
    assert table.position is not None
    before = table.position
    if place is not None:
        table = with_input(table, place)
    seat = table.seats[before.seat]
    idle = seat.is_person and not seat.acted
    table = with_seat(table, before.seat, replace(seat, missed=min(9, seat.missed + idle), acted=False))
    table, _ = _apply_move(table, rules.EndTurn(), now_ms)
    after = table.position
    assert after is not None
    clock = Clock(table.clock.epoch, 0, now_ms, now_ms, now_ms)
    history = table.history + ((_holdings(after),) if after.round > before.round else ())
    return _finish_if_over(replace(table, clock=clock, history=history), now_ms)


def _holdings(position: Position) -> bytes:
    """Return how many territories each seat owns."""
    return bytes(position.owners.count(seat) for seat in range(position.players))


def _finish_if_over(table: Table, now_ms: int) -> Table:
    """If the game has been decided, switch to the game-over phase and announce the winner."""
    if table.position is None or table.position.outcome is None or table.phase is Phase.OVER:
        return table
    outcome = table.position.outcome
    won = _WON[outcome.reason]
    closed = replace(table, phase=Phase.OVER, history=(*table.history, _holdings(table.position)))
    return with_line(closed, now_ms, f"{table.seats[outcome.winner].name} {won}")


def give_up(table: Table, command: GiveUp, now_ms: int) -> Table:
    """End the game by letting the bots concede to a player who is certain to win.

    The command is refused if any other human player is still in the game.
    """
    if (command.turn, command.step) != (table.turn, table.step):
        raise Refusal("the move arrived too late")
    bot = substitute_bot(table)
    if table.position is None or bot is None or now_ms < bot[1] or not bots_give_up(table):
        raise Refusal("a human player is still in the game")
    outcome = rules.Outcome(prospects.certain_winner(table.position), "surrender")
    return _finish_if_over(replace(table, position=replace(table.position, outcome=outcome)), now_ms)


def begin(table: Table, position: Position, now_ms: int) -> Table:
    """Return a copy of the table in which a new game has started from `position`."""
    clock = Clock(table.clock.epoch, 0, now_ms, now_ms, now_ms)
    return replace(
        table,
        phase=Phase.PLAY,
        game=(table.game + 1) & 0xFFFF,
        position=position,
        battle=None,
        clock=clock,
        history=(_holdings(position),),
    )


def check_time_out(table: Table, command: Timeout, now_ms: int) -> None:
    """Raise `Refusal` if a `Timeout` command is stale or premature.

    The command is stale if the turn or the host has changed since it was sent. It is premature if the time limit
    has not passed yet.
    """
    limit_ms = table.limit_ms
    if limit_ms is None or (command.turn, command.epoch) != (table.turn, table.clock.epoch):
        raise Refusal("the timer command is stale, because the turn or the host has changed")
    if table.used_ms(now_ms) < limit_ms:
        raise Refusal("the turn timer has not expired")


def time_out(table: Table, now_ms: int) -> Table:
    """End the current turn because its time limit has expired."""
    return _end_turn(table, None, now_ms)


def tick(table: Table, command: Tick, now_ms: int) -> Table:
    """Record in the replicated state how much of the current turn's time has been used."""
    if table.phase is not Phase.PLAY or (command.turn, command.epoch) != (table.turn, table.clock.epoch):
        raise Refusal("the timer command is stale, because the turn or the host has changed")
    used_ms = max(table.clock.used_ms, min(command.used_ms, _used(table, now_ms)))
    return replace(table, clock=replace(table.clock, used_ms=used_ms, mark_ms=now_ms))


def _used(table: Table, now_ms: int) -> int:
    """Return the elapsed time of the current turn in milliseconds.

    The result is capped to fit in 32 bits, because a turn without a time limit can last indefinitely.
    """
    return min(table.used_ms(now_ms), 0xFFFF_FFFF)


def away(table: Table, command: Away, now_ms: int) -> Table:
    """Mark all seats of a member as disconnected."""
    places = [p for p, s in enumerate(table.seats) if s.is_person and s.member == command.member and not s.away_ms]
    if not places:
        raise Refusal("that member has no seat or is already disconnected")
    for place in places:
        table = with_seat(table, place, replace(table.seats[place], away_ms=max(1, now_ms)))
    return table


def back(table: Table, command: Back, sender: bytes | None) -> Table:
    """Mark a member's seats as reconnected.

    Both the host and the returning player can send this command. A command from the player also counts as player
    input, so a bot that took over after missed turns stops playing.
    """
    member = command.member if sender is None else sender
    places = [p for p, s in enumerate(table.seats) if s.is_person and s.member == member]
    if sender is None:
        places = [p for p in places if table.seats[p].away_ms]
    if not places:
        raise Refusal("that member has no seat or is already connected")
    for place in places:
        seat = replace(table.seats[place], away_ms=0)
        table = with_seat(table, place, seat) if sender is None else with_input(table, place)
    return table


def host_changed(table: Table, command: HostChanged, now_ms: int) -> Table:
    """Record a new host, and give the current player extra time if the turn timer has almost expired.

    This function also increments the counter `Clock.epoch`. Late timer commands from the previous host carry the
    counter's old value, so they are refused.
    """
    old, new = table.host, command.member
    if len(new) > MEMBER_SIZE_MAX:
        # The length limit keeps the size of the state bounded even if the host misbehaves.
        raise Refusal("the member ID is invalid")
    clock = replace(table.clock, epoch=table.clock.epoch + 1, mark_ms=now_ms, moved_ms=now_ms)
    limit_ms = table.limit_ms
    if table.phase is Phase.REVEAL:
        clock = replace(clock, used_ms=0)
    elif limit_ms is not None:
        left_ms = max(0, limit_ms - clock.used_ms)
        if left_ms < REFUND_TO_MS and clock.refunds < REFUNDS_MAX:
            left_ms = min(REFUND_TO_MS, limit_ms)
            clock = replace(clock, refunds=clock.refunds + 1)
        clock = replace(clock, used_ms=limit_ms - left_ms)
    name = table.name_of(new)
    if not old:
        text = "The table is open."
    elif old == new:
        text = f"{name} hosts again."
    else:
        same = " Same dice." if table.phase is Phase.PLAY else ""
        text = f"{table.name_of(old)} left. {name} hosts now.{same}"
    table = replace(table, clock=clock, host=new, hosts=table.hosts + 1)
    return with_line(table, now_ms, text, LineKind.HOST)
