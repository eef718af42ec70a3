import sys
from types import SimpleNamespace

import pytest

from demo_game.window.drawing.window_scale import fitting


@pytest.mark.parametrize(
    ("platform", "scale", "size"),
    [("win32", 1.0, (1280, 720)), ("win32", 1.5, (1088, 612)), ("darwin", 2.0, (1280, 720))],
)
def test_a_new_window_fits_the_screen_of_a_laptop(
    platform: str, scale: float, size: tuple[int, int], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(sys, "platform", platform)
    laptop = SimpleNamespace(width=1920, height=1080, get_scale=lambda: scale)
    assert fitting((1280, 720), laptop) == size
