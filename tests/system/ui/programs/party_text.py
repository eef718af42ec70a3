"""Draws each line in black, and prints its width, its number of colored pixels and a digest of all pixels.

python party_text.py [--no-harfbuzz] LINES...
"""

import json
import sys
import zlib

import pyglet

lines = sys.argv[1:]
if lines[0] == "--no-harfbuzz":
    del lines[0]
    load_library = pyglet.lib.load_library
    pyglet.lib.load_library = lambda name, *names, **options: load_library(
        name.replace("harfbuzz", "missing"), *names, **options
    )

from demo_game.window.drawing.frame_context import FrameContext  # noqa: E402 - this loads HarfBuzz
from demo_game.window.drawing.page import Page  # noqa: E402
from demo_game.window.drawing.painter import Painter  # noqa: E402

window = pyglet.window.Window(200, 100)
pyglet.gl.glClearColor(1, 1, 1, 1)
painter = Painter()
painter.resize(200, 100, 1)
results = []
for line in lines:
    page = Page(FrameContext(200, 100, painter.measure))
    width = page.write(line, 10, 50, 30, (0, 0, 0), room=500)
    window.clear()
    painter.show(page)
    pixels = pyglet.image.get_buffer_manager().get_color_buffer().get_image_data().get_bytes("RGBA", 800)
    colored = sum(abs(red - blue) > 40 for red, blue in zip(pixels[::4], pixels[2::4], strict=True))
    results.append({"width": width, "colored": colored, "digest": zlib.crc32(pixels)})
print(json.dumps(results))
