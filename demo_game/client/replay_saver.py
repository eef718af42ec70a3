"""Saves the recorded game in a background thread, so that a slow disk stalls neither the host nor the window."""

import logging
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from demo_game.client.error_text import one_line
from demo_game.play.recorder import GameRecorder
from demo_game.replay.replay import Replay
from demo_game.table.machine import Applied, Observer
from demo_game.table.table import Phase

log = logging.getLogger("demo_game")


class ReplaySaver(Observer):
    """Saves replays one at a time. The state machine must call this observer after `recorder`.

    Args:
        path: The file from `--save-replay`, which is written after each game and on closing, or None.
        notify: Called with a message for the player if saving fails.
    """

    def __init__(self, path: Path | None, notify: Callable[[str], None]) -> None:
        self.recorder = GameRecorder()
        self._path, self._notify = path, notify
        self._worker = ThreadPoolExecutor(1, "hexhold replays")

    def store(self, store: Callable[[Replay], None]) -> None:
        """Call `store` with the current game's replay, if there is one, in the background."""
        self._worker.submit(self._store, store, self.recorder.replay())

    def applied(self, entry: Applied) -> None:
        """Save a game as it ends. A moment later, automatic players may have started the next recording."""
        if self._path is not None and entry.after.phase is Phase.OVER and entry.before.phase is not Phase.OVER:
            self.store(self._save)

    def close(self) -> None:
        """Wait for the pending saves, and save once more."""
        self._worker.shutdown()
        self._store(self._save, self.recorder.replay())

    def _store(self, store: Callable[[Replay], None], replay: Replay | None) -> None:
        try:
            if replay is not None:
                store(replay)
        except OSError as error:
            self._notify(f"Could not save the replay: {one_line(error)}")

    def _save(self, replay: Replay) -> None:
        if self._path is not None:
            replay.save(self._path)
            cut = " (truncated at the recording limit)" if replay.is_cut else ""
            log.info("saved replay to %s%s", self._path, cut)
