"""Plays the mine with `launch`, whose window is replaced by the player's records."""

import itertools
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from failover.ui import Launcher, OverlayModel, StartModel, launch
from failover.ui.launch_window import WindowScreens
from tests.system.torture.programs.script_game import GAME_ID, OPTIONS
from tests.system.torture.support.records import newest_note

CLIENT = Path(__file__).with_name("mine_client.py")


class LaunchedGame:
    """Stands for the client's process, which makes its own moves."""

    can_move = False

    def __init__(self, hosting, record, records):
        self._records = records

        def record_events(events):
            for event in events:
                record(type(event).__name__, text=str(event))

        hosting.add_listener(record_events)

    def step(self):
        """`launch` polls."""

    def dump(self):
        self.request("dump")

    def screen(self):
        return newest_note(self._records.with_suffix(".window")) or {"view": None, "pending": None}

    def request(self, word):
        draft = self._records.with_suffix(".draft")
        draft.write_text(word)
        draft.rename(draft.with_suffix(".request"))


class RecordedWindow:
    """See `failover.ui.launch_window.Window`."""

    def __init__(self, player, records):
        self._player = player
        self._records = records
        self._frames = itertools.count()
        self._parts = ()

    def start_screen(self, game, **options):
        hosting = self._player.run_start_screen(StartModel(Launcher(game, **options)))
        if hosting is None:
            raise SystemExit
        return hosting

    def add_overlay(self, hosting, caption):
        game = LaunchedGame(hosting, self._player.record, self._records)
        self._parts = hosting, game, OverlayModel(hosting)
        return SimpleNamespace()

    def show_frame(self):
        return self._player.run_frame(*self._parts, next(self._frames))

    def raise_to_front(self):
        pass

    def close(self):
        pass


def play_launched(player, records):
    """Return when the launcher quits."""
    screens = WindowScreens(RecordedWindow(player, records), "Mine")
    with patch("failover.ui.launching.open_window", return_value=screens):
        launch(GAME_ID, client=[CLIENT, "{host}", "{port}", records], **OPTIONS)
