"""Draws every screen and saves the measured bounds of its text and click targets as JSON.

Run `python -m tests.system.ui.programs.measure_layout FILE SIZE...`.
"""

import json
import sys
from pathlib import Path
from typing import Any

from demo_game.window.drawing.page import Text
from demo_game.window.screens.host_banner import LAYER as BANNER_LAYER
from tests.tools.gallery import drawn

CAP, DESCENT = 0.42, 0.42
"""How far glyphs extend above and below the middle of a line, as fractions of the font size."""


def text_facts(text: Text, width: float) -> dict[str, Any]:
    """Return a text item's content, bounding box and layer."""
    left = {"left": text.x, "center": text.x - width / 2, "right": text.x - width}[text.anchor]
    return {
        "words": text.text,
        "room": text.room,
        "width": width,
        "left": left,
        "right": left + width,
        "top": text.y - CAP * text.size,
        "bottom": text.y + DESCENT * text.size,
        "layer": text.layer,
        "banner": BANNER_LAYER + 2 <= text.layer < 20,
    }


def main(out: Path, sizes: list[str]) -> None:
    """Draw every screen at each size, and write the measurements to `out`."""
    found: dict[str, list[dict[str, Any]]] = {}
    for size in sizes:
        width, height = map(int, size.split("x"))
        for name, window in drawn((width, height)):
            page = window.game._page
            assert page is not None
            screen = {
                "name": name,
                "page": (page.frame_context.width, page.frame_context.height),
                "texts": [text_facts(*shown) for shown in window.painter.widths()],
                "page_order": [item.text for item in dict.fromkeys(page.items) if isinstance(item, Text)],
                "targets": {
                    target.name: (target.box.x, target.box.y, target.box.width, target.box.height)
                    for target in page.targets
                },
            }
            found.setdefault(size, []).append(screen)
    out.write_text(json.dumps(found), encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
