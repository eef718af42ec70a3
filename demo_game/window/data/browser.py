"""Discovers open games on the local network in a background thread while the menu is visible."""

import threading
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import failover

SEARCH_S = 1.0
PAUSE_S = 1.0


class Browser:
    """Maintains the list of open games on the local network.

    Args:
        wake: Called from the discovery thread when the list changes.
    """

    def __init__(self, wake: Callable[[], None]) -> None:
        self.games: tuple[failover.ListedGame, ...] = ()
        self.error = ""
        """The error message if the latest search for games failed, or "" if the search succeeded.

        A search fails if the computer has no network connection, for example.
        """
        self._wake = wake
        self._ended = threading.Event()
        self._thread: threading.Thread | None = None

    def start(self) -> None:
        """Start the discovery thread if it is not running."""
        if self._thread is None:
            # Create a new stop event instead of clearing the old one. The previous thread may still be running,
            # and it exits only if the old event stays set.
            self._ended = threading.Event()
            self._thread = threading.Thread(target=self._search, name="hexhold browser", daemon=True)
            self._thread.start()

    def stop(self) -> None:
        """Stop discovery without waiting for the thread to exit."""
        self._ended.set()
        self._thread = None

    def _search(self) -> None:
        import trio  # noqa: PLC0415 - takes 0.5 s; must not delay the first frame

        import failover  # noqa: PLC0415
        from demo_game.table.machine import Hexhold  # noqa: PLC0415

        search = partial(failover.listed_games, within_s=SEARCH_S, application_id=Hexhold.application_id)
        ended = self._ended
        while not ended.is_set():
            try:
                found = trio.run(search)
                search_error = ""
            except (failover.FailoverError, OSError) as error:
                found, search_error = (), str(error)
            if (found, search_error) != (self.games, self.error):
                self.games, self.error = found, search_error
                self._wake()
            ended.wait(PAUSE_S)
