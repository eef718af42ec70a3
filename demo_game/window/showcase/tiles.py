"""Arranges the showcase's windows: in a grid on a large screen, and as one board beside a column on a laptop.

The functions are pure, and all lengths are in pixels.
"""

import math
from itertools import combinations

from demo_game.showcase.players import Area

SIZE_MIN = 960, 540
COLUMN_WIDTH_MIN = 310
"""The width of the overview as a column. With a board of the minimum size, that fits a screen of 1280x720."""
GAP = 4
"""Room for the borders of two neighboring windows."""

# pyglet does not report the desktop's work area, so these allow for the default bars of Windows, macOS and GNOME.
TITLE_BAR_HEIGHT = 30
MENU_BAR_HEIGHT = 38
"""Height of the macOS menu bar on a display with a notch, where it is tallest. GNOME's top bar is lower."""
TASKBAR_HEIGHT = 72
"""Height of the macOS Dock, and of the Windows taskbar at a scale of 150%."""
SIDE_DOCK_WIDTH = 72
"""Width of Ubuntu's dock, at the left edge."""


def usable_area(screen: Area) -> Area:
    """Return the part of a screen that the desktop's bars leave free.

    It includes the place of a side dock if a board and a column would not fit otherwise.
    """
    spare_width = screen.width - (SIZE_MIN[0] + COLUMN_WIDTH_MIN + 2 * GAP)
    left = max(0, min(SIDE_DOCK_WIDTH, spare_width))
    height = screen.height - MENU_BAR_HEIGHT - TASKBAR_HEIGHT
    return Area(screen.x + left, screen.y + MENU_BAR_HEIGHT, screen.width - left, height)


def arrange(screen: Area, boards: int, *, may_omit_boards: bool, width_max: int = 10_000) -> list[Area]:
    """Return an area for each player's window, and last one for the overview.

    Args:
        screen: The usable part of the desktop.
        boards: The number of players that should get a window.
        may_omit_boards: Whether to return fewer areas instead of overlapping ones.
        width_max: The maximum window width.
    """
    counts = range(boards, 1, -1) if may_omit_boards else [boards]
    for count in counts:
        grid = tiles(screen, count + 1, width_max=width_max)
        if not overlap(grid) or (count > 1 and not may_omit_boards):
            return grid
    return _board_and_column(screen, width_max)


def _board_and_column(screen: Area, width_max: int) -> list[Area]:
    """Return two areas of equal height in the middle of the screen. They overlap only if it is too narrow."""
    room = screen.width - 2 * GAP
    free_height = screen.height - TITLE_BAR_HEIGHT
    width = max(SIZE_MIN[0], min(width_max, room * 3 // 4, free_height * 16 // 9))
    height = width * 9 // 16
    column_width = max(COLUMN_WIDTH_MIN, min(width // 3, room - width))
    x = screen.x + max(0, screen.width - width - GAP - column_width) // 2
    y = screen.y + TITLE_BAR_HEIGHT + max(0, free_height - height) // 2
    column_x = min(x + width + GAP, screen.x + screen.width - column_width)
    return [Area(x, y, width, height), Area(column_x, y, column_width, height)]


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


def overlap(areas: list[Area]) -> bool:
    """Return True if any two windows overlap, including their title bars."""
    return any(
        one.x < other.x + other.width
        and other.x < one.x + one.width
        and one.y - TITLE_BAR_HEIGHT < other.y + other.height
        and other.y - TITLE_BAR_HEIGHT < one.y + one.height
        for one, other in combinations(areas, 2)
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
