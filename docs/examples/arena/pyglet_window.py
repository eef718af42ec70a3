"""Renders the arena with pyglet.

python pyglet_window.py ada               creates the game and shows a short code
python pyglet_window.py ben K7QF-3MDA     joins the game with that code
"""

import sys

import pyglet
from arena import GHOST, HEIGHT, WIDTH, Game
from pyglet.window import key

BACKGROUND = (16 / 255, 20 / 255, 30 / 255, 1)
GOLD = (240, 190, 60, 255)
WHITE = (235, 238, 245, 255)
GRAY = (150, 160, 180, 255)
OWN = (90, 200, 250, 255)
OTHERS = (250, 130, 110, 255)


class Renderer:
    """Reuses circles and labels between frames, because creating them is slow in pyglet."""

    def __init__(self):
        self.batch = pyglet.graphics.Batch()
        self.circles = []
        self.texts = []

    def draw(self, circles, texts):
        for number, (x, y, radius, color) in enumerate(circles):
            if number == len(self.circles):
                self.circles.append(pyglet.shapes.Circle(0, 0, 1, batch=self.batch))
            circle = self.circles[number]
            circle.position = (x, HEIGHT - y)  # the y axis points up
            circle.radius = radius
            circle.color = color
        for number, (x, y, text, color) in enumerate(texts):
            if number == len(self.texts):
                self.texts.append(pyglet.text.Label(anchor_x="center", anchor_y="center", batch=self.batch))
            label = self.texts[number]
            label.position = (x, HEIGHT - y, 0)
            label.color = color
            if label.text != text:
                label.text = text
        # Move the unused circles and labels off the screen.
        for circle in self.circles[len(circles) :]:
            circle.position = (-100, -100)
        for label in self.texts[len(texts) :]:
            label.position = (-100, -100, 0)
        self.batch.draw()


def show(renderer, game):
    circles = [(x, y, 8, GOLD) for x, y in game.member.state["coins"]]
    texts = [(WIDTH / 2, 24, game.title(), GRAY)]
    for name, coins, (x, y), is_own in game.players():
        circles.append((x, y, 14, OWN if is_own else OTHERS))
        texts.append((x, y - 28, f"{name} {coins}", WHITE))
    if GHOST in game.shown:
        circles.append((*game.shown[GHOST], 18, WHITE))
    renderer.draw(circles, texts)


def main(name, ticket=None):
    game = Game(name, ticket)
    renderer = Renderer()
    window = pyglet.window.Window(WIDTH, HEIGHT, f"Arena: {name}")
    keys = key.KeyStateHandler()
    window.push_handlers(keys)
    pyglet.gl.glClearColor(*BACKGROUND)

    @window.event
    def on_draw():
        window.clear()
        show(renderer, game)

    def frame(_):
        right = keys[key.RIGHT] - keys[key.LEFT]
        down = keys[key.DOWN] - keys[key.UP]
        game.frame(right, down)

    pyglet.clock.schedule_interval(frame, 1 / 60)
    with game.member:  # if this member is the host, leaving the block hands over the role
        pyglet.app.run(1 / 60)


if __name__ == "__main__":
    main(*sys.argv[1:3])
