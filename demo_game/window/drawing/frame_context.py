"""The inputs for laying out a frame: its size, text measurement, the time, and hover and focus state."""

from collections.abc import Callable
from dataclasses import dataclass

Measure = Callable[[str, float, bool], float]
"""A function that takes (text, font size, bold) and returns the width of the text.

The font size and the width are in layout units, which scale with the window. In a 1280x720 window, one unit is one
pixel.
"""

WIDTH_MIN, HEIGHT_MIN = 1280.0, 720.0


@dataclass(frozen=True, slots=True)
class FrameContext:
    """The inputs that a screen needs to lay out one frame."""

    width: float
    """Width of the layout area, in layout units. The value is at least 1280.

    If the window is wider than 16:9, this value grows, and the text keeps its size.
    """
    height: float
    """Height of the layout area in layout units, at least 720."""
    measure: Measure
    now: float = 0.0
    """The current time in seconds on a monotonic clock, for animations."""
    focus: str = ""
    """Name of the button, field or other clickable area that has keyboard focus."""
    hover: str = ""
    """Name of the button, field or other clickable area under the mouse pointer."""
    shows_focus: bool = False
    """True if the focused element is outlined, which is the case when the last input was a key press."""


def page_size(width: int, height: int) -> tuple[float, float, float]:
    """Return the (width, height, scale) of the layout area for a window of the given size in pixels.

    The scale is the number of window pixels per unit of the layout. All 16:9 windows get a 1280x720 layout, scaled
    to fit.
    """
    scale = max(0.0001, min(width / WIDTH_MIN, height / HEIGHT_MIN))
    return width / scale, height / scale, scale
