"""Saves a screenshot of every screen at 1280x720 and 960x540, for visual review.

Run `python -m tests.tools.gallery DIR`. If `DISPLAY` is not set, the script starts its own X server.
"""

import os
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from demo_game.window.main import GameWindow

SIZES = ((1280, 720), (960, 540))


def drawn(size: tuple[int, int], only: str = "") -> Iterator[tuple[str, GameWindow]]:
    """Yield the name of each screen whose name contains `only`, and a window that shows that screen."""
    from demo_game.client.config import SessionConfig
    from demo_game.window.data.saved import Saved
    from demo_game.window.main import GameWindow, WindowOptions
    from tests.unit.demo_game.support.scenes import shots

    with tempfile.TemporaryDirectory() as home:
        saved = Saved(Path(home))
        knows = type(saved.settings)(name="Ada", learned=2)

        def opener(*_: Any) -> tuple[SessionConfig, tuple[()]]:
            return SessionConfig("Ada", Path(home)), ()

        window = GameWindow(WindowOptions(opener, saved, lambda game: None, size=size, sound=False))
        window.dispatch_events()
        window.game.browser.stop()
        for name, show in shots():
            if only and only not in name:
                continue
            game = window.game
            game.dev, game.shows_focus, game._toasts, game.typed = False, False, [], ""
            saved.settings = knows
            show(game)
            game.browser.stop()
            for _ in range(2):
                window._dirty = True
                window.draw(0.0)
            yield name, window
        window.game.client = None
        window.close()


def main(folder: Path, only: str = "") -> int:
    """Save the screenshots to `folder`, and return the exit status."""
    from tests.system.ui.support.screen import Display

    display = None
    if not os.environ.get("DISPLAY"):
        display = Display()
        os.environ["DISPLAY"] = display.name
    os.environ.setdefault("LP_NUM_THREADS", "1")
    import pyglet

    try:
        folder.mkdir(parents=True, exist_ok=True)
        for size in SIZES:
            for name, window in drawn(size, only):
                window.switch_to()
                window.painter._batch.draw()
                path = folder / f"{name}-{size[0]}x{size[1]}.png"
                buffer = pyglet.image.get_buffer_manager().get_color_buffer()
                buffer.save(str(path))
                print(path)
    finally:
        if display is not None:
            display.close()
    return 0


if __name__ == "__main__":
    if len(sys.argv) not in (2, 3):
        sys.exit("expected a folder for the screenshots: python -m tests.tools.gallery DIR")
    sys.exit(main(Path(sys.argv[1]), *sys.argv[2:]))
