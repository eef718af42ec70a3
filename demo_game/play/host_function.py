"""The host's duties: running the turn timer, moving the bots and detecting disconnected players.

Pure functions decide which command to propose and when. Their inputs are the replicated game state (the `Table`)
and the current time. Simple loops call these functions and propose the commands. Because the state is replicated,
a new host continues where the old host stopped.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import NoReturn

import trio

import failover
from demo_game.rules import bots, rules
from demo_game.table.commands import (
    Attack,
    Away,
    Back,
    Command,
    EndTurn,
    GiveUp,
    HostChanged,
    Order,
    Refused,
    Tick,
    Timeout,
    decode_reply_untrusted,
    encode_order,
    min_version,
)
from demo_game.table.table import Phase, Standing, Table, bots_give_up, playing, substitute_bot

SLEEP_GAP_MS = 2_000
"""If this many milliseconds pass between two polls of the game state, the host rewinds the turn timer.

The host normally polls every 50 ms. A gap this long means that the computer was asleep or that commits stalled.
The timer is reset to the value that it had before the gap.
"""

IsPaused = Callable[[], bool]
"""A callback that returns True while the local player has paused the bots."""


@dataclass(frozen=True, slots=True)
class Pace:
    """Delays and polling intervals for the host's automatic actions."""

    bot_delay_ms: int = 700
    """Delay between bot moves, long enough for players to see the dice."""
    unwatched_delay_ms: int = 20
    """Delay between bot moves once only bots are left. The delay is short, so that the game ends quickly."""
    tick_ms: int = 5_000
    """Interval at which the host commits the elapsed turn time to the replicated state.

    A new host resumes the timer from the last committed value. A host migration can therefore make a turn longer
    by up to one interval.
    """
    poll_ms: int = 50
    """Interval at which the host polls the table for changes."""
    watch_ms: int = 250
    """Interval between checks for disconnected players."""


@dataclass(frozen=True, slots=True)
class Plan:
    """The host's next action: either propose `command` now, or wait until `due_ms`."""

    command: Command | None
    due_ms: int | None
    """Time at which the next command is due, or None if no command is scheduled.

    The time is on the clock that all members share. Any change to the game state can make this value obsolete.
    """


def plan(table: Table, now_ms: int, pace: Pace, *, gives_up: bool = True) -> Plan:
    """Decide which command the host proposes next, and when.

    The command can end a turn that has timed out, save the turn's elapsed time, or make a bot's move. If several
    commands are scheduled, the earliest is chosen.

    Args:
        table: The current game state.
        now_ms: The current time in milliseconds, on the clock that all members share.
        pace: The delay between bot moves, and the interval at which the elapsed time is saved.
        gives_up: Whether the bots concede when one player is certain to win.
    """
    dues: list[tuple[int, Callable[[], Command]]] = []
    limit_ms, clock = table.enforced_limit_ms, table.clock
    bot = None if _is_waited_for(table) else substitute_bot(table)
    if bot is not None:
        skill, from_ms = bot
        delay_ms = pace.bot_delay_ms if playing(table) else min(pace.bot_delay_ms, pace.unwatched_delay_ms)
        dues.append((max(clock.moved_ms + delay_ms, from_ms), lambda: _substitute_move(table, skill, gives_up)))
    if limit_ms is not None:
        out_ms = clock.mark_ms + limit_ms - clock.used_ms
        dues.append((out_ms, lambda: Timeout(table.turn, clock.epoch)))
        if table.phase is Phase.PLAY:
            tick = Tick(table.turn, clock.epoch, min(limit_ms, table.used_ms(now_ms)))
            dues.append((clock.mark_ms + pace.tick_ms, lambda: tick))
    if not dues:
        return Plan(None, None)
    due_ms, command = min(dues, key=lambda due: due[0])
    return Plan(command() if due_ms <= now_ms else None, due_ms)


def _is_waited_for(table: Table) -> bool:
    """Return True if it is the turn of a connected human player in a solo game.

    No bot takes over such a turn, however long the player takes.
    """
    seat = table.on_turn
    is_there = seat is not None and seat.is_person and seat.standing is Standing.PLAYING and not seat.away_ms
    return is_there and table.is_alone


def after_sleep(table: Table, polled_ms: int, now_ms: int) -> Plan | None:
    """Return a plan to rewind the turn timer if the host has not polled the game state for a long time.

    `polled_ms` is the time of the previous poll. Returns None if that poll was less than `SLEEP_GAP_MS` ago, or if
    no time limit is enforced.

    A long gap occurs when the computer sleeps during a solo game. The computer is still the host when it wakes up,
    and the turn timer has counted the time asleep. The player could not move during that time, so the timer is
    reset to the value that it had at `polled_ms`.
    """
    if now_ms - polled_ms < SLEEP_GAP_MS or table.enforced_limit_ms is None:
        return None
    return Plan(Tick(table.turn, table.clock.epoch, min(table.enforced_limit_ms, table.used_ms(polled_ms))), None)


def _substitute_move(table: Table, skill: bots.Skill, gives_up: bool) -> Command:
    is_over = gives_up and bots_give_up(table)
    return GiveUp(table.turn, table.step) if is_over else bot_move(table, skill)


def bot_move(table: Table, skill: bots.Skill) -> Command:
    """Return a bot's move for the seat whose turn it is.

    The move carries the current turn and step numbers, so that the state machine refuses it if the game has moved
    on.
    """
    assert table.position is not None
    move = bots.decide(table.position, skill)
    if isinstance(move, rules.Attack):
        return Attack(table.turn, table.step, move.source, move.target)
    return EndTurn(table.turn, table.step)


def watch(table: Table, present: frozenset[bytes]) -> Command | None:
    """Find a seat whose connection status is out of date, and return the command that corrects the status.

    `present` holds the IDs of the connected members. The command is `Away` if the seat's player has disconnected,
    and `Back` if the player has reconnected. Returns None if all seats are up to date.
    """
    for seat in table.seats:
        if seat.is_person and seat.member not in present and not seat.away_ms:
            return Away(seat.member)
        if seat.is_person and seat.member in present and seat.away_ms:
            return Back(seat.member)
    return None


def server(pace: Pace, is_paused: IsPaused = lambda: False) -> Callable[[failover.Host], Awaitable[None]]:
    """Return the function that performs the host's duties. Pass it to `open_member` as `serve`.

    Args:
        pace: The delays for the host's automatic actions.
        is_paused: A callback that returns True while the local player has paused the game. Pausing works only in a
            solo game, so that one player cannot keep other players waiting.
    """

    async def serve(host: failover.Host) -> None:
        host.propose(encode_order(Order(HostChanged(host.id))))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_run_timer_and_bots, host, pace, is_paused)
            nursery.start_soon(_monitor_connections, host, pace)
            async for request in host.requests():
                await _propose_request(request)

    return serve


async def _propose_request(request: failover.Request) -> None:
    """Submit a player's request to the replicated log without validating it.

    The state machine validates the command later, when it applies the log entry.
    """
    try:
        await request.propose()
    except failover.NotHost:
        # `propose` raises NotHost in two cases. If too many proposals are still uncommitted, the host is busy and
        # refuses the request. If this member is no longer the host, `refuse` also raises NotHost. That error is
        # safe to ignore, because the sender retries the request with the next host.
        with suppress(failover.NotHost):
            request.refuse("the host is busy; try again in a moment")


async def _run_timer_and_bots(host: failover.Host, pace: Pace, is_paused: IsPaused) -> NoReturn:
    """Run the turn timer and move the bots, by proposing each command when it is due.

    This task is canceled when this member stops being the host.
    """
    polled_ms = int(host.time * 1_000)
    while True:
        table, now_ms = _table(host), int(host.time * 1_000)
        # An old save keeps its version of the rules for as long as one of its members is absent.
        gives_up = host.version >= min_version(GiveUp(table.turn, table.step))
        todo = after_sleep(table, polled_ms, now_ms) or plan(table, now_ms, pace, gives_up=gives_up)
        polled_ms = now_ms
        if table.phase is Phase.PLAY and table.is_alone and is_paused():
            await trio.sleep(pace.poll_ms / 1_000)
        elif todo.command is None:
            wait_ms = pace.poll_ms if todo.due_ms is None else min(pace.poll_ms, todo.due_ms - now_ms)
            await trio.sleep(max(1, wait_ms) / 1_000)
        elif not await _try_commit(host, todo.command):
            # The command was not accepted. Usually a player's move changed the game state first, and the next
            # iteration plans again from the new state.
            await trio.sleep(pace.poll_ms / 1_000)


async def _monitor_connections(host: failover.Host, pace: Pace) -> NoReturn:
    """Keep the seats' connection status up to date. Canceled when this member stops hosting."""
    while True:
        command = watch(_table(host), frozenset(each.id for each in host.members if each.is_connected))
        if command is None or not await _try_commit(host, command):
            await trio.sleep(pace.watch_ms / 1_000)


async def _try_commit(host: failover.Host, command: Command) -> bool:
    """Commit one of the host's own commands, and return True if the state machine accepted the command."""
    try:
        reply = await host.commit(encode_order(Order(command)))
    except failover.NotHost, failover.OutcomeUnknown:
        # There is no need to retry here. If this member is no longer the host, this task is about to be canceled.
        # The next host will propose the command again if the game state still calls for it.
        return False
    return not isinstance(decode_reply_untrusted(reply), Refused)


def _table(host: failover.Host) -> Table:
    table = host.state
    assert isinstance(table, Table)
    return table
