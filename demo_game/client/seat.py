"""Sends the commands that need no decision from the player, and all commands of an automatic player.

This runs in the member's thread, so that a slow front end delays neither the start of a game nor the requests by
which the showcase measures a host migration.
"""

import math
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import NoReturn

import trio

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player, next_request, seat_request
from demo_game.table.commands import (
    Accepted,
    Back,
    Command,
    Join,
    Order,
    Reply,
    Start,
    decode_reply_untrusted,
    encode_order,
)
from demo_game.table.table import Phase, Table

POLL_S = 0.05
RETRY_S = 0.3
"""The longest wait for an accepted command to show in the state, and a human's delay after a refused one."""
KICKED = "You were removed from your seat and are now spectating."
TABLE_FULL = "You are spectating until a seat is free."


@dataclass
class SeatKeeper:
    """Takes a seat whenever one is free, sets up a new lobby, and reveals the player's share of the seed."""

    player: Player
    journal: Journal
    is_automatic: bool = True
    """Whether the keeper also gets ready, starts games, makes the moves and requests rematches."""
    solo: bool = False
    """Whether this is a game against bots, which starts without waiting for the player."""
    setup_commands: tuple[Command, ...] = ()
    """The commands that have yet to set up the lobby of a new game."""
    notify: Callable[[str], None] = lambda notice: None
    wants_seat: bool = True
    """False after the player was kicked, until they ask for a seat again, and while they leave."""

    def next_command(self, table: Table) -> Command | None:
        """Return the command that is due, if any."""
        player = self.player
        place = table.seat_of(player.member, player.number)
        # `table.hosts` increases whenever a member becomes the host, so a resumed game keeps its options.
        if self.setup_commands and place >= 0 and table.hosts == 1:
            return self.setup_commands[0]
        command = next_request(table, player) if self.is_automatic else seat_request(table, player)
        if isinstance(command, Join) and not self.wants_seat:
            return None
        is_full = table.phase is Phase.LOBBY and len(table.seats) >= table.options.players
        if command is None and self.solo and is_full and place >= 0:
            return Start() if player.nonce(table) else player.ready(table)
        return command

    async def run(self, member: failover.Member) -> NoReturn:
        """Send commands until canceled. The member must have caught up with the host."""
        player, status = self.player, ""
        replied_at = trio.current_time()
        while True:
            table = table_of(member)
            status = self._watch_seat(table, status)
            command = self.next_command(table)
            is_setup = command is not None and command in self.setup_commands[:1]
            if command is None:
                is_idle = player.heartbeat_s and trio.current_time() - replied_at >= player.heartbeat_s
                if not (is_idle and status == "seated"):
                    await trio.sleep(min(POLL_S, player.heartbeat_s or POLL_S, player.pace_s or POLL_S))
                    continue
                command = Back(b"")
            elif self.is_automatic and not is_setup:
                await trio.sleep(player.pause_s(command))
                if self.next_command(table_of(member)) != command:
                    continue  # the game state changed during the delay, so choose the command again
            reply = None
            with suppress(failover.OutcomeUnknown, failover.Refused, failover.NotHost, ValueError):
                reply = await send(member, command, self.journal, player.number)
            replied_at = trio.current_time()
            if is_setup:
                self.setup_commands = self.setup_commands[1:]
            retry_s = player.pace_s if self.is_automatic else RETRY_S
            if isinstance(reply, Accepted):
                await _until_changed(member, table, retry_s)
            else:
                await trio.sleep(retry_s)

    def _watch_seat(self, table: Table, before: str) -> str:
        """Return "seated", "spectating", or "" if neither is settled yet, and tell the player about a change."""
        if table.seat_of(self.player.member, self.player.number) >= 0:
            return "seated"
        if before == "seated" and self.wants_seat:
            self.wants_seat = False
            self.notify(KICKED)
        elif not before:
            if table.phase is not Phase.LOBBY or len(table.seats) < table.options.players:
                return ""
            self.notify(TABLE_FULL)
        return "spectating"


async def send(member: failover.Member, command: Command, journal: Journal, number: int = 0) -> Reply:
    """Send a command for this member's seat `number`, and write the reply to the journal before returning it.

    If the host fails while the request is in flight, the next host replies instead. The caller may safely resend a
    move whose outcome is unknown. Each move states the point in the game at which it applies, so the state machine
    refuses a duplicate.
    """
    return await send_order(member, new_order(command, number), journal)


def new_order(command: Command, number: int = 0) -> Order:
    """Return an order with a serial number, which identifies it in journals."""
    return Order(command, number, secrets.randbits(48))


async def send_order(member: failover.Member, order: Order, journal: Journal, key: bytes | None = None) -> Reply:
    """See `send`. With an idempotency key, the order waits out any pause, and can be sent again after a rejoin."""
    body = encode_order(order)
    try:
        reply = await member.request(body, None if key is None else math.inf, key=key)
    except failover.FailoverError as error:
        journal.write("unanswered", serial=order.serial, order=body.hex(), error=str(error))
        raise
    journal.write("answer", serial=order.serial, order=body.hex(), reply=reply.hex())
    return decode_reply_untrusted(reply)


async def _until_changed(member: failover.Member, table: Table, at_most_s: float) -> None:
    """Wait up to `at_most_s` seconds for this member's game state to differ from `table`.

    Call this after a request was accepted. The host's reply can arrive before this member has applied the request,
    so the local state might still be out of date.
    """
    with trio.move_on_after(at_most_s):
        while member.state is table:  # noqa: ASYNC110 - no event signals a new view
            await trio.sleep(0.002)


def table_of(member: failover.Member) -> Table:
    """Return this member's latest view of the table."""
    table = member.state
    assert isinstance(table, Table)
    return table
