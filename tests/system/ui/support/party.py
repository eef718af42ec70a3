"""Opens the party game's shared screen on a virtual X display, and plays as a phone without a browser."""

import http.client
import json
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from urllib.parse import urlsplit

from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.ui.support.screen import Screen, Window

PROGRAM = Path(__file__).parents[1] / "programs" / "party_screen.py"


def open_party(screen: Screen, name: str, port: int, *arguments: str) -> Window:
    """Run `demo-game party` with `arguments`. `name` identifies the window in the test."""
    folder = screen.folder / name
    folder.mkdir()
    title = f"Hexhold · {name}"  # as `Window.id` expects
    with (folder / "errors").open("wb") as errors:
        process = subprocess.Popen(
            [sys.executable, PROGRAM, folder / "probe", title, str(port), *arguments],
            env=screen.display.environment() | {"DBUS_SESSION_BUS_ADDRESS": "unix:path=/nonexistent"},
            stdin=subprocess.DEVNULL,
            stdout=errors,
            stderr=errors,
        )
    screen.windows.append(Window(screen.display, process, folder, name))
    return screen.windows[-1]


def address(window: Window) -> str:
    """Wait for the address that the window shows to phones, and return it as a URL."""
    pattern = re.compile(r"\S+:\d+/\w+")
    return "http://" + window.see(lambda _: next(filter(pattern.fullmatch, window.words), None), "an address")


class ScriptedPhone:
    """Makes the calls of the game's page. Its token depends only on its name, so it can return to a saved game."""

    def __init__(self, url, name):
        self.url = url
        self._token = name.ljust(32, "-")
        self._post("join", name=name, code=url.rpartition("/")[2])
        self._number = self.state()["number"]

    def _post(self, path, **body):
        def attempt():
            with closing(http.client.HTTPConnection(urlsplit(self.url).netloc, timeout=DEADLINE_S)) as client:
                client.request("POST", f"/api/{path}", json.dumps({"token": self._token} | body))
                response = client.getresponse()
                return response.status not in (429, 503) and json.load(response)

        return wait_for(attempt, f"a response to {path}")

    def state(self):
        return self._post("poll", wait=False)["state"]

    def call(self, kind, **fields):
        self._number += 1
        response = self._post("call", type=kind, number=self._number, **fields)
        assert response.get("rejected", response) is None

    def move(self, name, **arguments):
        self.call("move", move=name, match=1, arguments=arguments)
