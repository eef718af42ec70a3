"""Puts real pyglet objects in a state in several ways, and prints what a test reports for each, as JSON."""

import json
import re
import warnings
from types import SimpleNamespace

import pyglet

from failover import UsageError
from failover.rooms import Game, LocalRoom, adapter, transient
from tests.support.paths import ROOT

window = pyglet.window.Window(32, 32)
texture = pyglet.image.SolidColorImagePattern((255, 0, 0, 255)).create_image(8, 8).get_texture()


class Rock(pyglet.sprite.Sprite):
    def __init__(self, x=0):
        super().__init__(texture, x=x)


class Holder:
    def __init__(self, held):
        self.held = held


def report(value, *entries):
    class Rules(Game[list]):
        id = "org.example.rocks"
        state_types = entries

        def setup(self, ctx):
            return [value]

    lines = []
    warnings.showwarning = lambda message, *_: lines.append(f"warning: {message}")
    warnings.simplefilter("always", UserWarning)
    try:
        LocalRoom(Rules, ["Ada", "Ben"])
    except UsageError as error:
        lines.append(f"error: {error}")
    return "\n".join(lines)


def red_pixels(scene, rocks):
    window.clear()
    scene.draw(rocks)
    pixels = pyglet.image.get_buffer_manager().get_color_buffer().get_image_data().get_bytes("RGBA", 128)
    return bytes(pixels)[::4].count(255)


recipe = {}
page = (ROOT / "docs/rooms/libraries.md").read_text(encoding="utf-8")
exec(re.search(r"```python\n(.*?)```", page, re.DOTALL)[1], recipe)
scene = recipe["Scene"]({"rock": texture})
frames = [{7: SimpleNamespace(image_name="rock", x=x, y=0)} for x in (0, 16)]
results = {
    "error": [
        report(Rock(), Rock),
        report([pyglet.shapes.Circle(0, 0, 1), pyglet.text.Label("a"), pyglet.graphics.Batch(), texture]),
        report(Rock(), adapter(Rock, dump=lambda rock: rock.x, load=Rock)),
    ],
    "warning": [
        report(Holder([Rock()]), adapter(Holder, dump=lambda _: 0, load=lambda _: Holder([Rock()]))),
        report(Holder(Rock()), Holder, transient(Holder, "held")),
        report(Holder(None), Holder, transient(Holder, "held", rebuild=lambda _: Rock())),
    ],
    "accepted": [
        report(texture, adapter(type(texture), dump=lambda _: 0, load=lambda _: texture)),
        report(Holder(None), Holder, transient(Holder, "held", rebuild=lambda _: texture)),
    ],
    "pixels": [red_pixels(scene, rocks) for rocks in (*frames, {})],
}
print(json.dumps(results))
