"""Details of the pyglet front end. Each test runs a program, which imitates what pyglet does on other systems."""

import sys
import textwrap

import pytest

from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("blank_windows")

PREAMBLE = """
import pyglet
from pyglet.window import key
from failover.rooms import create_room
from failover.ui.pyglet import Overlay, start_screen
from failover.ui.start_view import StartView
from tests.system.ui.programs.screens_game import CountTogether

def run_start_screen(first_frame, window=None):
    '''Call `first_frame` with the screen's window, and then host a game.'''
    update = StartView.update

    def update_once(view, *arguments):
        StartView.update = update
        first_frame(view._toolkit._window)
        view.on_text("!")
        view._model.host()

    StartView.update = update_once
    return start_screen(CountTogether, window=window, bind="127.0.0.1")
"""


@pytest.fixture
def run(display, tmp_path):
    def run(source):
        environment = display.environment() | {"FAILOVER_ROOMS": str(tmp_path)}
        with Program(sys.executable, "-c", PREAMBLE + textwrap.dedent(source), env=environment) as program:
            assert program.finish() == 0, program.output

    return run


def test_both_screens_handle_the_keys_of_other_systems(run):
    run("""
        def type_name(window):
            window.dispatch_event("on_key_press", None, 0)  # macOS
            for half in (chr(0xD842), chr(0xDFB7)):  # Windows
                window.dispatch_event("on_text", half)

        window = pyglet.window.Window()
        with run_start_screen(type_name, window) as room:
            assert room.player.name == chr(0x20BB7) + "!"
            assert "_event_text_symbol" not in vars(window)
            pressed = []
            window.push_handlers(on_key_press=lambda symbol, _: pressed.append(symbol))
            Overlay(room, window)
            window.dispatch_event("on_key_press", None, 0)
            window.dispatch_event("on_key_release", None, 0)
            window.dispatch_events()
            assert pressed == [None]

            window.pressed_keys.add(key.user_key(23))  # Shift+Tab, after which Shift goes up first
            window.dispatch_event("on_key_release", key.TAB, 0)
            assert not window.pressed_keys
    """)


def test_a_dialog_frees_the_pointer_on_windows_even_if_the_game_captures_it_again(run):
    run("""
        class Win32Window(pyglet.window.Window):
            def set_exclusive_mouse(self, exclusive=True):
                self._exclusive_mouse = exclusive

        window = Win32Window()
        with create_room(CountTogether, name="Ada", bind="127.0.0.1") as room:
            overlay = Overlay(room, window)
            for _ in range(2):
                window.set_exclusive_mouse(True)
                window.flip()  # draws the lobby
                assert not window._exclusive_mouse
            overlay.remove()
            assert window._exclusive_mouse
    """)
