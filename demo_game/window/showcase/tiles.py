"""Arranges windows on a screen: side by side if they fit, or else overlapping but each partly visible.

The functions are pure, and all lengths are in pixels.
"""

from __future__ import annotations

import math

from demo_game.showcase.players import Area

SIZE_MIN = 960, 540
TITLE_BAR_HEIGHT = 30
"""Approximate height of a window's title bar, in pixels."""
MENU_BAR_HEIGHT = 38
"""Height of the macOS menu bar on a display with a notch, where it is tallest."""


def usable_area(screen: Area, platform: str) -> Area:
    """Return the part of a screen that windows can occupy. `platform` is a value of `sys.platform`."""
    top = MENU_BAR_HEIGHT if platform == "darwin" else 0
    return Area(screen.x, screen.y + top, screen.width, screen.height - top)


def tiles(screen: Area, windows: int, *, width_max: int = 10_000) -> list[Area]:
    """Return a screen area for each window's content, row by row, with room for a title bar above it.

    Each area has a 16:9 aspect ratio, is as large as possible, and measures at least 960x540.

    Args:
        screen: The usable part of the desktop.
        windows: The number of windows, at least 1.
        width_max: The maximum window width.
    """
    columns = max(range(1, windows + 1), key=lambda columns: _width(screen, windows, columns))
    width = min(width_max, _width(screen, windows, columns))
    if width < SIZE_MIN[0]:
        columns, width = math.ceil(math.sqrt(windows)), SIZE_MIN[0]
    height = width * 9 // 16
    rows = math.ceil(windows / columns)
    xs = _spread(screen.x, screen.width - width, columns)
    ys = _spread(screen.y, screen.height - height - TITLE_BAR_HEIGHT, rows)
    return [Area(xs[k % columns], ys[k // columns] + TITLE_BAR_HEIGHT, width, height) for k in range(windows)]


def fitting_tiles(screen: Area, windows_max: int, *, width_max: int = 10_000) -> list[Area]:
    """Return the areas for as many windows as fit, but at least two, which may overlap."""
    columns = screen.width // SIZE_MIN[0]
    rows = screen.height // SIZE_MIN[1]  # this ignores title bars, so that 1920x1080 still gets four windows
    if columns * rows < 2:
        corners = tiles(screen, 4)
        return [corners[0], corners[-1]]  # opposite corners overlap least
    return tiles(screen, min(windows_max, columns * rows), width_max=width_max)


def overlap(areas: list[Area]) -> bool:
    """Return True if any two areas overlap, ignoring title bars."""
    return any(
        abs(one.x - other.x) < one.width and abs(one.y - other.y) < one.height
        for number, one in enumerate(areas)
        for other in areas[:number]
    )


def _width(screen: Area, windows: int, columns: int) -> int:
    """Return the largest window width that fits the screen with this many columns."""
    rows = math.ceil(windows / columns)
    high = max(0, screen.height // rows - TITLE_BAR_HEIGHT)
    return min(screen.width // columns, high * 16 // 9)


def _spread(first: int, room: int, count: int) -> list[int]:
    """Return `count` evenly spaced coordinates from `first` to `first + room`."""
    room = max(0, room)
    return [first + (room * k // (count - 1) if count > 1 else 0) for k in range(count)]
