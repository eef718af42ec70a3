"""`launch`: shows the screens, and runs a game's client beside them."""

import math
import os
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from typing import Any, Protocol

from failover import HostChanged, UsageError
from failover.hosting import Hosting
from failover.hosting.children.command import find_command
from failover.hosting.client.command import ClientCommand, Page, find_client, open_page
from failover.hosting.client.runner import LaunchedClient, Permission
from failover.hosting.player.child import EarlyStandby
from failover.hosting.player.handle import ScriptHosting
from failover.hosting.player.setup import Launch
from failover.rooms import is_tryout
from failover.ui.launch_terminal import TerminalScreens
from failover.ui.launch_window import open_window
from failover.ui.launcher import Launcher
from failover.ui.theme import Theme

FRAME_S = 0.04
EXIT_WAIT_S = 2.0
"""How long a client may take to exit. If it outlasts Ctrl+C by this long, it has a use of its own for that key."""
OLD_TAB_S = 1.25
"""How long a page from the player's last visit gets to reconnect. The manual's sample retries every second."""
_DEFAULT_THEME = Theme()


class Screens(Protocol):
    """A window or the terminal."""

    asks_on_interrupt: bool
    """Whether Ctrl+C is the player's only way from a running client to the choice to restart the server."""
    is_interactive: bool
    """False if the input is piped, so that the player cannot start a match."""

    def start_screen(self, game: str, **options: Any) -> Hosting:
        """Show the start screen."""

    def add_overlay(self, hosting: ScriptHosting, url: Callable[[], str] | None) -> None:
        """Show the overlay from now on. `url` is None unless the client is a page."""

    def update(self, client: LaunchedClient | None) -> bool:
        """Follow a poll, and decide whether the client may run. Return False if it is time to quit."""

    def close(self) -> None:
        """Release the window or the keyboard."""


def launch(
    game: str,
    *,
    server: str | os.PathLike[str] | Sequence[str | os.PathLike[str]],
    client: str | Sequence[str | os.PathLike[str]],
    reconnects: bool = False,
    title: str = "",
    theme: Theme = _DEFAULT_THEME,
    **options: Any,
) -> None:
    """Show the start screen and the overlay, run the game's client beside them, and return when the player quits.

    The screens use a small window if pygame or pyglet is installed, and otherwise the terminal. The players of a
    new game gather in a lobby. Closing the client quits the game, and the player can return to it later. Closing
    the start screen raises `SystemExit`.

    Args:
        game: The `game_id` for `share_hosting`, such as "org.example.checkers".
        server: The server's script, or a list with its arguments; see `share_hosting`.
        client: A script, a module or a program with its arguments, as in ["board.py", "{host}", "{port}"], or
            the URL of a page, as in "http://{host}:{port}". "{name}" stands for the player's name, and "{code}"
            for the game's code. A program is restarted for each new server, whereas a page is opened once, and
            must reconnect.
        reconnects: Pass True if the program reconnects by itself, so that it is not restarted.
        title: The heading. The default is made from `game`.
        theme: The colors and the font of the window.
        options: Further arguments for `start_screen`, such as `max_players` and `server_options`.
    """
    if not isinstance(game, str):
        raise UsageError(f'game must be an ID such as "org.example.checkers", got {game!r:.80}')
    command = find_command(server)  # a mistake must not wait until the player has filled in the start screen
    found = find_client(client)
    title = title or Launcher(game).title
    screens: Screens = open_window(title, theme) or TerminalScreens(title, has_program=not isinstance(found, Page))
    with suppress(KeyboardInterrupt), closing(screens), ExitStack() as stack:
        version = options.get("version", 1)
        standby = None
        if not is_tryout() and isinstance(version, int):  # the start screen rejects any other version
            standby = stack.enter_context(closing(EarlyStandby(command, version)))
        plan = Launch(
            has_lobby=screens.is_interactive and not is_tryout(),
            shares_terminal=not isinstance(found, Page) and not is_tryout(),
            standby=standby,
        )
        hosting = stack.enter_context(screens.start_screen(game, server=server, _launch=plan, **options))
        assert isinstance(hosting, ScriptHosting)
        if isinstance(found, Page):
            _show_page(found, hosting, screens)
        else:
            _run_program(found, hosting, screens, reconnects=reconnects)


def _show_page(page: Page, hosting: ScriptHosting, screens: Screens) -> None:
    def url() -> str:
        return page.url(hosting.address, hosting.name, hosting.code)

    screens.add_overlay(hosting, url)
    began = time.monotonic()
    called_at = -math.inf
    call_count = 0
    has_server = False
    is_opened = False
    while screens.update(None):
        has_server |= any(isinstance(each, HostChanged) for each in hosting.poll(FRAME_S))
        now = time.monotonic()
        if hosting.call_count > call_count:
            call_count = hosting.call_count
            called_at = now
        if has_server and not is_opened and now >= began + OLD_TAB_S:
            is_opened = True
            if now > called_at + 2 * OLD_TAB_S:  # two tabs would compete for the player's seat
                open_page(url())


def _run_program(command: ClientCommand, hosting: ScriptHosting, screens: Screens, *, reconnects: bool) -> None:
    screens.add_overlay(hosting, None)
    client = hosting.launch_client(command, reconnects=reconnects)
    try:
        while client.offer or not client.has_quit:
            must_ask = client.is_running and screens.asks_on_interrupt
            try:
                hosting.poll(FRAME_S)
                if hosting.intermission:
                    client.on_intermission()
                if not screens.update(client):
                    return
            except KeyboardInterrupt:  # the client has received it too; a second one ends the wait
                if _wait_for_exit(client):
                    if not must_ask or hosting.has_ended or hosting.intermission:
                        return
                    client.ask_before_quitting()
    finally:
        client.permit(Permission.NOTHING)
        _wait_for_exit(client)  # or it would report that its connection has closed


def _wait_for_exit(client: LaunchedClient) -> bool:
    deadline = time.monotonic() + EXIT_WAIT_S
    while client.is_running and time.monotonic() < deadline:
        time.sleep(FRAME_S)
    return not client.is_running
