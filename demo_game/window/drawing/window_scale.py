"""Window sizing on high-DPI displays.

With `dpi_scaling="real"`, pyglet treats sizes as physical pixels, so a window is half as wide and tall on a Retina
display. With "scaled", it matches the windows of other applications. X11 has no common scaling convention.
"""

from __future__ import annotations

import sys
from typing import Any, Literal

SCREEN_FRACTION_MAX = 0.85
"""Largest fraction of the screen's width and height that a new window may take. The rest is for taskbars."""


def dpi_scaling(*, in_pixels: bool = False) -> Literal["real", "scaled"]:
    """Return the value for pyglet's `dpi_scaling` option.

    Args:
        in_pixels: True if the window's position and size are derived from pyglet's screen geometry, such as
            `screen.width`. On macOS that geometry is in points rather than pixels.
    """
    return "scaled" if sys.platform == "darwin" or (sys.platform == "win32" and not in_pixels) else "real"


def fitting(size: tuple[int, int], screen: Any) -> tuple[int, int]:
    """Return the window size to request so that the window fits on the screen.

    This is `size`, shrunk proportionally if display scaling on Windows would make the window too large.
    """
    scale = float(screen.get_scale()) if sys.platform == "win32" else 1.0
    if scale <= 1.0:
        return size
    part = min(
        1.0,
        SCREEN_FRACTION_MAX * screen.width / (scale * size[0]),
        SCREEN_FRACTION_MAX * screen.height / (scale * size[1]),
    )
    return round(size[0] * part), round(size[1] * part)
