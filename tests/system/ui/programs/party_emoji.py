"""Draws an emoji in black text, and prints its width and how many of the pixels have a color."""

import pyglet

from demo_game.window.drawing.frame_context import FrameContext
from demo_game.window.drawing.page import Page
from demo_game.window.drawing.painter import Painter

window = pyglet.window.Window(100, 100)
painter = Painter()
painter.resize(100, 100, 1)
page = Page(FrameContext(100, 100, painter.measure))
width = page.write("\N{SLICE OF PIZZA}\N{VARIATION SELECTOR-16}", 10, 50, 30, (0, 0, 0), room=500)
window.clear()
painter.show(page)
pixels = pyglet.image.get_buffer_manager().get_color_buffer().get_image_data().get_bytes("RGBA", 400)
print(round(width), sum(red > blue + 100 for red, blue in zip(pixels[::4], pixels[2::4], strict=True)))
