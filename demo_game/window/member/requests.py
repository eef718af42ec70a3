"""Sends commands to the host and tracks them until their replies arrive.

This module also formats error messages, and decides which commands the window sends automatically, such as the
request for a seat.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

import failover
from demo_game.play.journal import Journal
from demo_game.play.player import Player
from demo_game.table.commands import (
    Command,
    Join,
    Order,
    Refused,
    Reply,
    Reveal,
    Start,
    decode_reply_untrusted,
    encode_order,
)
from demo_game.table.table import Phase, Standing, Table

Then = Callable[[Reply], None]


@dataclass(slots=True)
class Pending:
    """A request that is awaiting its reply. If the host fails, the reply comes from the next host."""

    future: Future[bytes]
    asked_at: float
    order: Order
    body: bytes
    then: Then | None
    quiet: bool


class Requests:
    """Sends commands to the host, and tracks each command until its reply arrives."""

    def __init__(self, journal: Journal, wake: Callable[[], None]) -> None:
        self._journal, self._wake = journal, wake
        self._pending: list[Pending] = []

    @property
    def pending(self) -> Command | None:
        """The oldest command that the player sent and that is still awaiting a reply, or None."""
        return next((p.order.command for p in self._pending if not p.quiet), None)

    @property
    def pending_s(self) -> float:
        """Seconds that the `pending` command has been waiting, or 0 if there is none."""
        return next((time.monotonic() - p.asked_at for p in self._pending if not p.quiet), 0.0)

    def ask(self, member: failover.MemberThread, command: Command, then: Then | None, *, quiet: bool) -> None:
        """Send a command to the host.

        If `then` is not None, it is called with the reply. If the command fails or is refused, the player is shown
        the reason, unless `quiet` is True.
        """
        order = Order(command, 0, secrets.randbits(48))
        body = encode_order(order)
        future = member.request(body)
        self._pending.append(Pending(future, time.monotonic(), order, body, then, quiet))
        future.add_done_callback(lambda _: self._wake())

    def collect_replies(self) -> list[str] | None:
        """Handle the requests that have finished, and return any messages to show to the player.

        The result is None if no request has finished, and an empty list if there is nothing to show.
        """
        done = [pending for pending in self._pending if pending.future.done()]
        if not done:
            return None
        messages = []
        for pending in done:
            self._pending.remove(pending)
            messages += self._on_reply(pending)
        return messages

    def _on_reply(self, pending: Pending) -> list[str]:
        journal_fields = {"serial": pending.order.serial, "order": pending.body.hex()}
        try:
            body = pending.future.result()
            reply = decode_reply_untrusted(body)
        except (failover.FailoverError, ValueError) as error:
            self._journal.write("unanswered", **journal_fields, error=str(error))
            return [] if pending.quiet else [one_line(error)]
        self._journal.write("answer", **journal_fields, reply=body.hex())
        if pending.then is not None:
            pending.then(reply)
        return [sentence(reply.reason)] if isinstance(reply, Refused) and not pending.quiet else []


def automatic_command(player: Player, table: Table, *, wants_seat: bool, solo: bool) -> Command | None:
    """Return the next command that the window should send without player input, or None if none is due.

    Such a command does one of the following:

    - It takes a free seat, or reclaims the player's seat.
    - It reveals the player's secret contribution to the game's random seed.
    - In a solo game, it marks the player as ready or starts the game.
    """
    place = table.seat_of(player.member, player.number)
    if place < 0:
        return Join(player.name) if table.phase is Phase.LOBBY and wants_seat else None
    seat = table.seats[place]
    if seat.away_ms or seat.standing is Standing.LEFT:
        return Join(player.name)
    if solo and table.phase is Phase.LOBBY and len(table.seats) >= table.options.players:
        return Start() if seat.nonce_hash else player.ready(table)
    nonce = player.nonce(table) if table.phase is Phase.REVEAL and not seat.nonce else None
    return Reveal(nonce) if nonce is not None else None


def one_line(error: BaseException) -> str:
    """Format an error as a one-line sentence."""
    return sentence(" ".join(str(error).split()) or type(error).__name__)


def sentence(text: str) -> str:
    """Capitalize the text, and add a period if it has no final punctuation."""
    return text[:1].upper() + text[1:] + ("" if text.endswith((".", "!", "?")) else ".")
