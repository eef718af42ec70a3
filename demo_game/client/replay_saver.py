"""Saves the recorded game in a background thread, so that a slow disk stalls neither the host nor the window."""

from __future__ import annotations

import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from demo_game.client.error_text import one_line
from demo_game.play.recorder import GameRecorder
from demo_game.replay.replay import Replay
from demo_game.table.table import Phase, Table

log = logging.getLogger("demo_game")


class ReplaySaver:
    """Saves replays one at a time.

    Args:
        path: The file from `--save-replay`, which is written after each game and on closing, or None.
        notify: Called with a message for the player if saving fails.
    """

    def __init__(self, path: Path | None, notify: Callable[[str], None]) -> None:
        self.recorder = GameRecorder()
        self._path, self._notify = path, notify
        self._saved_game = 0
        self._worker = ThreadPoolExecutor(1, "hexhold replays")

    def store(self, store: Callable[[Replay], None]) -> None:
        """Call `store` with the current game's replay, if there is one, in the background."""
        self._worker.submit(self._store, store)

    def on_table(self, table: Table) -> None:
        """Save a game that has ended. Automatic players may already be back in the lobby."""
        if table.phase in (Phase.OVER, Phase.LOBBY) and table.game != self._saved_game:
            self._saved_game = table.game
            self.store(self._save)

    def close(self) -> None:
        """Wait for the pending saves, and save once more."""
        self._worker.shutdown()
        self._store(self._save)

    def _store(self, store: Callable[[Replay], None]) -> None:
        try:
            if (replay := self.recorder.replay()) is not None:
                store(replay)
        except OSError as error:
            self._notify(f"Could not save the replay: {one_line(error)}")

    def _save(self, replay: Replay) -> None:
        if self._path is not None:
            replay.save(self._path)
            cut = " (truncated at the recording limit)" if replay.is_cut else ""
            log.info("saved replay to %s%s", self._path, cut)
