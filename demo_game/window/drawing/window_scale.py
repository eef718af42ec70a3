"""Chooses the size of windows on high-DPI displays.

pyglet's `dpi_scaling` option determines how a window's size is interpreted:

- "real" treats the size as physical pixels. On a Retina display, the window then appears at half its intended
  width and height.
- "scaled" applies the system's display scaling, as other applications do.

On X11, the game uses "real", because X11 desktops have no common convention for display scaling.
"""

import sys
from typing import Any, Literal

SCREEN_FRACTION_MAX = 0.85
"""Largest fraction of the screen's width and height that a new window may take. The rest is for taskbars."""


def dpi_scaling(*, in_pixels: bool = False) -> Literal["real", "scaled"]:
    """Return the value for pyglet's `dpi_scaling` option.

    Args:
        in_pixels: True if the caller computes the window's position and size from pyglet's screen measurements,
            such as `screen.width`. Those measurements are in pixels, except on macOS, where they are in points.
    """
    return "scaled" if sys.platform == "darwin" or (sys.platform == "win32" and not in_pixels) else "real"


def fitting(size: tuple[int, int], screen: Any) -> tuple[int, int]:
    """Return the size to request for a new window, so that it fits on the screen.

    The result is normally `size`. On Windows, display scaling can make a window of that size too large for the
    screen. In that case, the width and the height are reduced by the same factor.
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
