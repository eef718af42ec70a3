"""The colors and fonts of the screens."""

from __future__ import annotations

from dataclasses import dataclass

Color = tuple[int, int, int]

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
    "Hiragino Sans",
    "Apple SD Gothic Neo",
    "Arial Unicode MS",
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
    """The appearance of the screens in a window. Each color is a tuple of red, green and blue, from 0 to 255."""

    background: Color = (14, 16, 22)
    """Fills the window behind the start screen, and the text fields."""
    panel: Color = (26, 29, 41)
    """The background of dialogs and notices."""
    control: Color = (44, 49, 68)
    """The color of ordinary buttons and of borders."""
    accent: Color = (0, 133, 97)
    """The color of the main button."""
    text: Color = (234, 237, 245)
    """The color of most text, including that on buttons."""
    hint: Color = (154, 162, 184)
    """The color of captions and other secondary text."""
    good: Color = (88, 214, 141)
    """Marks connected and ready players."""
    warning: Color = (242, 193, 78)
    """Marks pauses, and what a choice loses."""
    error: Color = (255, 128, 118)
    """Marks mistakes."""
    font: str = ""
    """The name of an installed font, or the path of a .ttf or .otf file. Other fonts supply missing characters."""
    scale: float = 1.0
    """Enlarges or shrinks everything. The screens also grow with the window, and shrink to fit into it."""

    @property
    def has_font_file(self) -> bool:
        """Whether `font` is a path."""
        return self.font.lower().endswith((".ttf", ".otf", ".ttc"))
