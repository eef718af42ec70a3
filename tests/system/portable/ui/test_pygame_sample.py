"""The pygame sample of docs/screens.md on any system, with that system's fonts and SDL's dummy video driver."""

import os
import re
import sys
from pathlib import Path

from tests.support.readme import blocks
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program

DRIVEN_PYGAME = Path(__file__).parent / "programs" / "driven_pygame.py"
RULES, SAMPLE, *_ = blocks("docs/screens.md")
WHITE = 255, 255, 255
NAVY = 0, 0, 128


class Player(Program):
    """The sample's process, which has its own saved games."""

    def __init__(self, folder, name):
        self._actions_path = folder / f"{name}.actions"
        self._actions_path.touch()
        drivers = {"SDL_VIDEODRIVER": "dummy", "SDL_AUDIODRIVER": "dummy"}
        environment = os.environ | drivers | {"FAILOVER_ROOMS": str(folder / name)}
        super().__init__(sys.executable, DRIVEN_PYGAME, self._actions_path, folder / "game.py", env=environment)

    def act(self, *actions):
        with self._actions_path.open("a", encoding="utf-8") as file:
            print(*actions, sep="\n", file=file)

    def shows(self, pattern):
        """Wait until the latest frame's text matches."""

        def search():
            frames = [line for line in self.lines if line.startswith("Shown: ")]
            return frames and re.search(pattern, frames[-1])

        return wait_for(search, lambda: self._describe(pattern))

    def color_at(self, x, y):
        self.act(f"pixel {x} {y}")
        return tuple(map(int, self.next_line(r"Pixel: (\d+) (\d+) (\d+)").groups()))

    def has_drawn_text(self):
        """Antialiased glyphs have many more colors than boxes with rounded corners."""
        self.act("pixel 0 0")
        return int(self.next_line(r"Pixel: .* of (\d+)")[1]) > 150


def test_two_players_use_the_start_screen_the_overlay_and_a_dialog(tmp_path, relaxed_timing):
    (tmp_path / "rules.py").write_text(RULES, encoding="utf-8")
    (tmp_path / "game.py").write_text(SAMPLE, encoding="utf-8")
    with Player(tmp_path, "Ada") as ada, Player(tmp_path, "Ben") as ben:
        for player, name in ((ada, "Ada"), (ben, "Ben")):
            player.shows("Your name")
            player.act(f"type {name}")
            player.shows(name)
        assert ada.has_drawn_text()
        ada.act("click Host a game")
        code = ada.shows(r"([0-9A-Z]{4}(?:-[0-9A-Z]{4})+) .*Host: ")[1]
        ben.act("key return", f"type {code}", "key return")

        for player in (ada, ben):
            player.shows("Lobby.*Ben")
        for player in (ada, ben):
            player.act("click Ready")
        for player in (ada, ben):
            player.shows("^(?!.*Lobby)")
        assert ada.color_at(20, 500) == WHITE
        ben.act("point 20 500")
        wait_for(lambda: ada.color_at(20, 500) == NAVY, "Ben's dot in Ada's window")

        ada.act("key f2", "click Kick")
        ada.shows("Kick this player")
        ada.act("click Kick")
        ben.shows("removed.*Quit")
        assert ben.has_drawn_text()
        ben.act("click Quit")
        assert ben.wait(DEADLINE_S) == 0
        assert "Traceback" not in ada.output + ben.output
