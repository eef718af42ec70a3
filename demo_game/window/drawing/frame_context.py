"""The inputs for laying out a frame: page size, text measurement, time, hover and focus."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

Measure = Callable[[str, float, bool], float]
"""A function of (text, font size, bold) that returns the text's width. Size and width are in page units."""

WIDTH_MIN, HEIGHT_MIN = 1280.0, 720.0


@dataclass(frozen=True, slots=True)
class FrameContext:
    """The inputs that a screen needs to lay out one frame."""

    width: float
    """Page width, at least 1280. A wider window gets more space rather than larger text."""
    height: float
    """Page height, at least 720."""
    measure: Measure
    now: float = 0.0
    """The current time in seconds on a monotonic clock, for animations."""
    focus: str = ""
    """Name of the target that has keyboard focus."""
    hover: str = ""
    """Name of the target under the mouse pointer."""
    shows_focus: bool = False
    """True if the focus ring is visible, because the last input came from the keyboard."""


def page_size(width: int, height: int) -> tuple[float, float, float]:
    """Return the page width, page height and pixels per page unit for a window size.

    All 16:9 windows show the same 1280x720 page, scaled to fit.
    """
    scale = max(0.0001, min(width / WIDTH_MIN, height / HEIGHT_MIN))
    return width / scale, height / scale, scale
