"""International text input with real key events: dead keys, the compose key and multi-character sequences."""

import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.ui.support.screen import HEIGHT, WIDTH, Screen, Window

pytestmark = pytest.mark.usefixtures("blank_windows")

WORD = "王小明"


@pytest.fixture
def keyboard(screen: Screen) -> Iterator[Callable[[], str]]:
    """Yield a function that selects a layout with dead keys and a compose key. Restore the US layout afterward."""
    yield lambda: screen.display.run("setxkbmap", "us", "-variant", "intl", "-option", "compose:menu")
    screen.display.run("setxkbmap", "us", "-variant", "", "-option", "")


@pytest.fixture
def window(screen: Screen, keyboard: Callable[[], str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Window:
    """Return a menu window that uses the international layout, with a compose rule that produces `WORD`."""
    rules = tmp_path / "compose"
    rules.write_text(f'include "%L"\n<Multi_key> <w> <x> : "{WORD}"\n', encoding="utf-8")
    monkeypatch.setenv("XCOMPOSEFILE", str(rules))
    opened = screen.open("Ada", "menu")
    opened.sees_scene("menu")
    keyboard()
    return opened


def typed(window: Window, *keys: str) -> None:
    """Clear the name field and press `keys` in it."""
    window.click("name")
    window.see(lambda f: f["focus"] == "name", "the name field")
    window.keys("ctrl+u", *keys)


@pytest.mark.parametrize("full", [False, *long(True)], ids=["window", "full screen"])
def test_names_are_typed_with_dead_keys_and_the_compose_key(window: Window, full: bool) -> None:
    if full:
        window.keys("F11")
        window.look_for_it_again()
        window.see(lambda f: f["size"][0] > 2000 or None, "the full screen")
    for keys, name in (
        (("Z", "o", "dead_diaeresis", "e"), "Zoë"),
        (("dead_acute", "E", "v", "e"), "Éve"),
        (("Multi_key", "o", "slash", "r", "e"), "øre"),
        (("Multi_key", "w", "x"), WORD),
    ):
        typed(window, *keys)
        window.sees_words(name)
        assert name in window.words


def test_dead_keys_do_not_swallow_shortcuts_on_the_board(screen: Screen, keyboard: Callable[[], str]) -> None:
    window = screen.open("Ada", "solo", "--players", "2", "--map", "small", "--anim", "off")
    window.sees_scene("board")
    window.see(lambda f: f["table"]["seat"] == f["table"]["place"] or None, "its turn")
    keyboard()
    window.display.run("xdotool", "mousemove", str(WIDTH - 1), str(HEIGHT - 1))  # outside the window
    turn = window.table["turn"]
    # pyglet enables the input method when the window gains focus. Queue a key right behind that event.
    window.activate()
    window.display.run("xdotool", "windowminimize", window.id)
    wait_for(lambda: window.focused() != window.id, "the window to lose focus")
    window.process.send_signal(signal.SIGSTOP)
    try:
        window.keys("dead_acute")
    finally:
        window.process.send_signal(signal.SIGCONT)
    window.keys("space")
    window.see(lambda f: f["table"]["turn"] > turn or None, "the end of the turn")
    window.keys("dead_acute", "t")
    window.see(lambda f: f["focus"] == "chat", "the chat field")
    window.keys("dead_acute", "e")
    window.sees_words("é")
