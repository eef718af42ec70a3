"""Finds and uses the windows of the tkinter client in `programs/launched`."""

import re
from typing import NamedTuple

from tests.support.waiting import wait_for
from tests.system.ui.support.screen import Window


class Board(NamedTuple):
    window: Window
    clicks: int
    pid: int

    def close(self):
        self.window.display.run("wmctrl", "-i", "-c", self.window.id)


def boards_of(display, name):
    found = re.findall(rf"(?m)^(\w+) .*Board of {name}: (\d+) clicks \((\d+)\)", display.run("wmctrl", "-l"))
    return [
        Board(Window(display, None, None, name, str(int(window, 16))), int(clicks), int(pid))
        for window, clicks, pid in found
    ]


def wait_for_board(display, name, clicks, replacing=None):
    """Wait until a player has exactly one board, which shows this count and is not `replacing`."""

    def find():
        boards = boards_of(display, name)
        is_new = replacing is None or replacing.pid not in [each.pid for each in boards]
        return is_new and [each.clicks for each in boards] == [clicks] and boards[0]

    return wait_for(find, lambda: f"{name}'s board with {clicks} clicks among:\n{display.run('wmctrl', '-l')}")


def wait_until_without_board(display, name):
    wait_for(lambda: not boards_of(display, name), f"the end of {name}'s board")


def wait_until_on_top(window, above):
    def is_on_top():
        stacking = window.display.run("xprop", "-root", "_NET_CLIENT_LIST_STACKING")
        order = [str(int(each, 16)) for each in re.findall(r"0x\w+", stacking)]
        is_hidden = "HIDDEN" in window.display.run("xprop", "-id", window.id, "_NET_WM_STATE")
        return order.index(window.id) > order.index(above.id) and not is_hidden

    wait_for(is_on_top, f"{window.name}'s window to come to the front")
