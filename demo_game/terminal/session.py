"""The main loop of the front ends that have no window, and the simplest of them: the automatic player."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from queue import Empty, SimpleQueue

import failover
from demo_game.client.client import REMOVED, Client
from demo_game.client.config import SessionConfig
from demo_game.play.ending_signals import handling_shutdown_signals
from demo_game.play.network_text import IN_TERMINAL, code_reach

TICK_S = 0.1
"""The longest wait between two polls. On Windows, a signal is handled only when a wait ends."""


def run_client(config: SessionConfig, step: Callable[[Client], bool], output: Callable[[str], None]) -> None:
    """Run a client until `step` returns False, the player is removed, or the process gets a shutdown signal.

    Args:
        config: The session's settings.
        step: Called after each poll.
        output: Called with each of the client's notices.

    Raises:
        FailoverError, OSError: The member could not be opened, or it stopped because of an error.
    """
    wakeups: SimpleQueue[None] = SimpleQueue()  # unlike an `Event`, this is safe to use in a signal handler
    is_ending = False

    def end() -> None:
        nonlocal is_ending
        is_ending = True
        wakeups.put(None)

    with handling_shutdown_signals(end):
        client = Client(config, lambda: wakeups.put(None))
        try:
            while not is_ending and not client.error:
                client.poll()
                for notice in _take_notices(client):
                    output(notice)
                if not step(client):
                    break
                with suppress(Empty):
                    wakeups.get(timeout=TICK_S)
                    while True:
                        wakeups.get_nowait()
            was_open = client.is_open
        finally:
            client.close()
            client.wait_closed(None)
    for notice in _take_notices(client):
        output(notice)
    if client.was_removed:
        output(REMOVED)
    elif client.failure is not None:
        raise failover.FailoverError(f"the game has stopped: {client.failure}") if was_open else client.failure


def _take_notices(client: Client) -> Iterator[str]:
    while client.notices:
        notice = client.notices.pop(0)
        yield f"Warning: {notice}" if notice == client.crash_warning else notice


def play_headless(config: SessionConfig, output: Callable[[str], None]) -> None:
    """Let `config.plays` play without an interface. If the game splits, the player never gives up its game.

    `output` is called with notices and, if this session creates the game, with the joining instructions. Their
    first line is `Ticket: ...`.
    """
    ticket = code = ""

    def print_invitation(client: Client) -> bool:
        nonlocal ticket, code
        if not config.has_lasting_ticket:
            return True
        if client.lasting_ticket not in ("", ticket):
            ticket = client.lasting_ticket
            output(f"Ticket: {ticket}")
        if ticket and client.code not in ("", code) and client.status is not None:
            code = client.code
            output(f"Short code: {code}")
            output(code_reach(client.status, IN_TERMINAL, maps_port=config.map_port))
        return True

    run_client(config, print_invitation, output)
