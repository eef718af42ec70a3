"""The colors and fonts of the screens."""

import math
import sys
from contextlib import suppress
from dataclasses import dataclass
from numbers import Real
from pathlib import Path
from typing import Any

from failover import UsageError

Color = tuple[int, int, int]
ColorLike = Any
"""A color in any toolkit's form. A `Theme` converts it to a `Color`."""

FONT_FAMILIES = (
    "Segoe UI",
    "Helvetica Neue",
    "DejaVu Sans",
    "Noto Sans",
    "Liberation Sans",
    "Arial",
    "Tahoma",
    # The fonts below cover the scripts that those above lack, on Windows, macOS and Linux.
    "Microsoft YaHei",
    "Yu Gothic",
    "Malgun Gothic",
    "Nirmala UI",
    "Leelawadee UI",
    "Segoe UI Emoji",
    "PingFang SC",
    "Hiragino Sans GB",
    "Apple SD Gothic Neo",
    "Arial Unicode MS",
    "Arial Unicode",  # on macOS, pygame knows a font by its file's name
    "Noto Sans CJK SC",
    "Noto Sans CJK JP",
    "WenQuanYi Zen Hei",
    "Droid Sans Fallback",
    "Noto Sans Arabic",
    "Noto Sans Hebrew",
    "Noto Sans Devanagari",
    "Noto Sans Thai",
    "FreeSans",
    "Unifont",
)
"""Each character is drawn in the first of these fonts that is installed and has it."""


@dataclass(frozen=True)
class Theme:
    """The appearance of the screens in a window. A value that cannot work raises `UsageError`.

    A color is red, green and blue from 0 to 255, as in a tuple, a `pygame.Color` or `arcade.color.RED`. A fourth
    number is ignored. Once pygame is imported, its strings work too, such as "red" and "#ff8800".
    """

    background: ColorLike = (14, 16, 22)
    """Fills the window behind the start screen, and the text fields."""
    panel: ColorLike = (26, 29, 41)
    """The background of dialogs and notices."""
    control: ColorLike = (44, 49, 68)
    """The color of ordinary buttons and of borders."""
    accent: ColorLike = (0, 133, 97)
    """The color of the main button."""
    text: ColorLike = (234, 237, 245)
    """The color of most text, including that on buttons."""
    hint: ColorLike = (154, 162, 184)
    """The color of captions and other secondary text."""
    good: ColorLike = (88, 214, 141)
    """Marks connected and ready players."""
    warning: ColorLike = (242, 193, 78)
    """Marks pauses, and what a choice loses."""
    error: ColorLike = (255, 128, 118)
    """Marks mistakes."""
    font: str | Path = ""
    """The name of an installed font, or the path of a .ttf or .otf file. Other fonts supply missing characters."""
    scale: float = 1.0
    """Enlarges or shrinks everything. The screens also grow with the window, and shrink to fit into it."""

    def __post_init__(self) -> None:
        for name in ("background", "panel", "control", "accent", "text", "hint", "good", "warning", "error"):
            object.__setattr__(self, name, _to_color(name, getattr(self, name)))
        if not isinstance(self.scale, Real) or not 0 < self.scale < math.inf:
            raise UsageError(f"scale must be a positive number, such as 1.5, got {self.scale!r:.80}")
        if self.has_font_file:
            object.__setattr__(self, "font", _find_font(str(self.font)))
        elif not isinstance(self.font, str):
            raise UsageError(f"font must be a font's name, or a .ttf or .otf file, got {self.font!r:.80}")

    @property
    def has_font_file(self) -> bool:
        """Whether `font` is a path."""
        return str(self.font).lower().endswith((".ttf", ".otf", ".ttc"))


def _to_color(name: str, value: ColorLike) -> Color:
    pygame = sys.modules.get("pygame")
    with suppress(TypeError, ValueError):
        numbers = tuple(pygame.Color(value) if pygame and isinstance(value, str) else value)
        if len(numbers) in (3, 4) and all(0 <= each <= 255 for each in numbers):
            return int(numbers[0]), int(numbers[1]), int(numbers[2])
    raise UsageError(f"{name} must be three or four numbers from 0 to 255, as in (200, 60, 90), got {value!r:.80}")


def _find_font(path: str) -> str:
    """Look in the working directory, and then beside the main script."""
    main_script = getattr(sys.modules.get("__main__"), "__file__", None)
    folders = [Path(main_script).resolve().parent] if main_script else []
    candidates = dict.fromkeys(folder / path for folder in (Path.cwd(), *folders))
    for candidate in filter(Path.is_file, candidates):
        return str(candidate)
    if path == "freesansbold.ttf":  # pygame comes with this one
        return path
    raise UsageError(f"cannot find the font: there is no {' or '.join(map(str, candidates))}; fix the path")
