"""Runs a witness: a member that votes in host elections but does not play.

With a witness as the third voter, a two-player game still has a majority after one player crashes. The witness
does not run the game's state machine.

This module runs a witness for a single game session. For a long-running service that supports many games, use the
`failover witness` command.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import NoReturn

import trio

import failover
from demo_game.play.session import run_until_signal

STORAGE = "witness.db"
POLL_INTERVAL_S = 0.1

Printer = Callable[[str], None]


@dataclass(frozen=True, slots=True)
class WitnessConfig:
    """The settings for running a witness."""

    data: Path
    name: str = "witness"
    ticket: str | None = None
    """The ticket or short code to join with, or None to resume from an existing storage file."""
    port: int = 0
    bind: str = "::"
    addresses: tuple[str, ...] = ()
    """Public addresses at which players can reach the witness; passed to `failover.open_witness`."""
    relay: str | None = field(default=None, repr=False)
    """The relay on which to look up an internet code, possibly with an access key. None reads FAILOVER_RELAY."""
    map_port: bool = False
    """Whether to ask the router to forward the witness's port."""

    @property
    def storage(self) -> Path:
        """The path of the witness's storage file."""
        return self.data / STORAGE


async def witness(config: WitnessConfig, output: Printer) -> None:
    """Run a witness until the process gets a shutdown signal or the players remove the witness.

    Raises:
        FailoverError: If the witness cannot be opened, or stops because of an error.
    """

    async def work() -> None:
        config.data.mkdir(parents=True, exist_ok=True)
        while await _run_once(config, output):
            output("The players continued the game without this witness. Rejoining the game.")

    await run_until_signal(work)


async def _run_once(config: WitnessConfig, output: Printer) -> bool:
    """Run the witness until it stops, and return True if it must be reopened.

    If too many members are unreachable, the remaining players can force the game to continue without them. A
    witness that was excluded in this way stops with `Superseded`. It must then be reopened to rejoin the game.
    """
    async with (
        failover.open_witness(
            storage=config.storage,
            ticket=config.ticket,
            name=config.name,
            port=config.port,
            bind=config.bind,
            addresses=config.addresses,
            relay=config.relay,
            settings=failover.Settings(port_mapping=config.map_port),
        ) as opened,
        trio.open_nursery() as nursery,
    ):
        nursery.start_soon(_report_voting, opened, output)
        error = await _until_stopped(opened, output)
        nursery.cancel_scope.cancel()
    if error is not None and not isinstance(error, failover.Superseded):
        raise error
    return error is not None


async def _until_stopped(opened: failover.Witness, output: Printer) -> BaseException | None:
    """Wait for the witness to stop, and return the error that caused the stop.

    Returns None if there was no error, for example because the players removed the witness from the cluster.
    """
    async for event in opened.events():
        if isinstance(event, failover.MemberLeft) and event.member == opened.id:
            output("The players removed this witness from the game. Exiting.")
            return None
        if isinstance(event, failover.Stopped):
            return event.error
    return None


async def _report_voting(opened: failover.Witness, output: Printer) -> NoReturn:
    """Print a message whenever the witness gains or loses its vote in host elections.

    The cluster gives the witness a vote only while an extra vote is needed. Whether one is needed depends on the
    number of voting players.
    """
    voted = False
    while True:
        members = opened.status().members
        players = sorted(info.name for info in members if info.kind == "voter")
        votes = any(info.votes for info in members if info.member == opened.id)
        if votes and not voted:
            output(f"Voting as a witness for {_listed(players)}. If one of them crashes, the game continues.")
        elif voted and not votes:
            output(f"Standing by: {_listed(players)} do not need this witness's vote right now.")
        voted = votes
        await trio.sleep(POLL_INTERVAL_S)


def _listed(names: list[str]) -> str:
    return " and ".join((", ".join(names[:-1]), names[-1])) if len(names) > 1 else "".join(names)
