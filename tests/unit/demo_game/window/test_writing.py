"""Long text is cut only between the signs that a reader sees."""

import pytest

from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page


@pytest.mark.parametrize("sign", ["🇩🇪", "👩🏽\u200d🚀", "क्षि", "கொ", "e\u0301"])
def test_a_sign_is_neither_wrapped_nor_truncated_in_its_middle(sign):
    page = Page(FrameContext(1280, 720, lambda text, size, bold: len(text)))
    room = 2 * len(sign)
    assert page.wrapped(sign * 3, 10, room + 1) == [sign * 2, sign]
    assert page.truncated(sign * 3, 10, room) == f"{sign}…"
