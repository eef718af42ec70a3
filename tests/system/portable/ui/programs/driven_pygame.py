"""Runs a pygame program without a real keyboard or mouse: `driven_pygame.py ACTIONS SCRIPT`.

Each line that is appended to the file ACTIONS is performed after a frame:

    type TEXT, key NAME, point X Y
    click LABEL    waits until there is an enabled button with this label
    pixel X Y      prints the color at that point, and the number of colors in the window

Whenever the screens change, this prints `Shown: ` and their text.
"""

import runpy
import sys
from pathlib import Path

import pygame

from failover.ui.layout import Text
from failover.ui.screen import Screen


class Driver:
    def __init__(self, actions_path):
        self.view = None
        self._actions_path = actions_path
        self._performed_count = 0
        self._text = ""

    def on_frame(self):
        cards = self.view.cards if self.view else ()
        text = " ".join(item.text for card in cards for item in card.items if isinstance(item, Text))
        if text != self._text:
            self._text = text
            print("Shown:", ascii(text), flush=True)
        pending = self._actions_path.read_text(encoding="utf-8").split("\n")[self._performed_count : -1]
        if pending and self._perform(*pending[0].split(" ", 1), cards):
            self._performed_count += 1

    def _perform(self, action, argument, cards):
        """Return False if the action has to wait."""
        match action:
            case "type":
                post(pygame.TEXTINPUT, text=argument)
            case "key":
                for kind in (pygame.KEYDOWN, pygame.KEYUP):
                    post(kind, key=pygame.key.key_code(argument), mod=0, scancode=0, unicode="")
            case "click":
                position = find_button(argument, cards)
                if position is None:
                    return False
                click(position)
            case "point":
                click(tuple(map(int, argument.split())))
            case "pixel":
                window = pygame.display.get_surface()
                color = window.get_at(tuple(map(int, argument.split())))
                color_count = len(set(memoryview(pygame.image.tobytes(window, "RGBX")).cast("I")))
                print("Pixel:", color.r, color.g, color.b, "of", color_count, flush=True)
        return True


def post(kind, **attributes):
    pygame.event.post(pygame.event.Event(kind, attributes))


def click(position):
    for kind in (pygame.MOUSEBUTTONDOWN, pygame.MOUSEBUTTONUP):
        post(kind, pos=position, button=1)


def find_button(label, cards):
    for card in reversed(cards):
        for rect, button in card.targets:
            if button.label == label and button.is_enabled:
                return round(card.rect.x + rect.x + rect.width / 2), round(card.rect.y + rect.y + rect.height / 2)
    return None


def main():
    driver = Driver(Path(sys.argv[1]))
    initialize = Screen.__init__
    flip = pygame.display.flip

    def initialize_and_watch(view, *arguments, **options):
        initialize(view, *arguments, **options)
        driver.view = view

    def flip_and_drive():
        flip()
        driver.on_frame()

    Screen.__init__ = initialize_and_watch
    pygame.display.flip = flip_and_drive
    del sys.argv[:2]
    sys.path[0] = str(Path(sys.argv[0]).parent)
    runpy.run_path(sys.argv[0], run_name="__main__")


main()
