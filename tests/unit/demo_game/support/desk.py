"""Drives the window's `Game` without a display."""

from pathlib import Path
from typing import Any

from demo_game.client.config import SessionConfig
from demo_game.window.data.saved import Saved
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.game import Game, Services
from demo_game.window.screens.menu import Menu


class Desk:
    """Drives a `Game` with a fake clock, and records its sounds, clipboard and exit request."""

    def __init__(self, folder: Path) -> None:
        self.now, self.sounds, self.clipboard, self.ended = 100.0, [], "", False
        services = Services(
            wake=lambda: None,
            sound=self.sounds.append,
            copy=lambda text: setattr(self, "clipboard", text),
            paste=lambda: self.clipboard,
            end=lambda: setattr(self, "ended", True),
            clock=lambda: self.now,
        )
        self.game = Game(Saved(folder), lambda *_: SessionConfig("Ada", folder), services)
        self.game.browser.start = lambda: None  # type: ignore[method-assign]

    def page(self) -> Any:
        return self.game.page(FrameContext(1280.0, 720.0, lambda text, size, bold: len(text) * size * 0.56))

    def keys(self, *names: str) -> None:
        for name in names:
            self.game.key(name)
            self.page()

    def press(self, name: str) -> None:
        box = self.page().box_of(name)
        assert box is not None, f"there is no {name}"
        self.game.press(*box.middle)
        self.page()


def shown(desk):
    return " ".join(getattr(item, "text", "") for item in desk.page().items)


def in_settings(folder, **typed):
    desk = Desk(folder)
    desk.game.show(Menu(desk.game))
    desk.press("settings")
    for name, text in typed.items():
        desk.press(name)
        desk.game.type(text)
    return desk
