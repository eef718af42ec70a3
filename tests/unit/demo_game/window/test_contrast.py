"""All text on every screen has the contrast ratio of at least 4.5:1 that WCAG requires."""

from collections.abc import Callable
from pathlib import Path

import pytest

from demo_game.client.config import SessionConfig
from demo_game.window.data.saved import Saved, Settings
from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.game import OVERLAY_LAYERS, Game, Services
from tests.unit.demo_game.support.contrast import contrast, contrasts
from tests.unit.demo_game.support.scenes import shots

LEAST = 4.5


def test_contrast_ratio_matches_wcag_reference_values() -> None:
    assert contrast((255, 255, 255), (0, 0, 0)) == pytest.approx(21.0)
    assert contrast((118, 118, 118), (255, 255, 255)) == pytest.approx(4.54, abs=0.01)


@pytest.mark.slow
@pytest.mark.parametrize("show", [pytest.param(show, id=name) for name, show in shots()])
def test_all_text_has_enough_contrast(show: Callable[[Game], None], tmp_path: Path) -> None:
    services = Services(
        wake=lambda: None,
        sound=lambda name: None,
        copy=lambda text: None,
        paste=lambda: "",
        end=lambda: None,
        clock=lambda: 100.0,
    )
    game = Game(Saved(tmp_path), lambda *_: SessionConfig("Ada", tmp_path), services)
    game.browser.start = lambda: None  # type: ignore[method-assign]
    game.saved.settings = Settings(name="Ada", learned=2)
    show(game)
    page = game.page(FrameContext(1280.0, 720.0, lambda text, size, bold: len(text) * size * 0.56))
    # Content under an overlay is dimmed and not meant to be read.
    weak = [
        (text.text, ratio) for text, ratio in contrasts(page, OVERLAY_LAYERS * len(game.overlays)) if ratio < LEAST
    ]
    assert not weak
