"""Details of the pyglet front end. Each test runs a program, which imitates what pyglet does on other systems."""

import sys
import textwrap

import pytest

from tests.system.support.program import Program

pytestmark = pytest.mark.usefixtures("blank_windows")

PREAMBLE = """
import os
import pyglet
from pyglet.window import key
from failover.rooms import create_room, tryout_folder
from failover.ui.pyglet import Overlay, start_screen
from failover.ui.start_view import StartView
from tests.system.ui.programs.screens_game import CountTogether
from tests.unit.ui.support.windows import text_of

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


def test_the_game_gets_the_latest_of_each_state_after_the_start_screen(run):
    run("""
        def disturb(window):
            events.clear()
            window.dispatch_event("on_mouse_scroll", 1, 1, 0, 1)
            for dpi in (120, 192):
                window.dispatch_event("on_file_drop", 1, 1, [f"{dpi}.map"])
                window.dispatch_event("on_scale", dpi / 96, dpi)
            assert events == []

        events = []
        window = pyglet.window.Window()
        for name in ("on_mouse_scroll", "on_file_drop", "on_scale"):
            window.set_handler(name, lambda *arguments: events.append(arguments))
        with run_start_screen(disturb, window):
            window.dispatch_events()
            assert events == [(1, 1, ["192.map"]), (2.0, 192)]
    """)


def test_the_games_first_frame_does_not_include_the_start_screen(run):
    run("""
        now = [1.0]
        frames_s = []
        pyglet.clock.get_default().time = lambda: now[0]
        pyglet.clock.tick()
        pyglet.clock.schedule(frames_s.append)
        with run_start_screen(lambda window: now.insert(0, 61.0)):
            now[0] += 0.5
            pyglet.clock.tick()
            assert frames_s == [0.5]
    """)


def test_the_overlay_keeps_the_games_shader_texture_and_blending(run):
    run("""
        from pyglet import gl

        def read_state():
            names = "CURRENT_PROGRAM TEXTURE_BINDING_2D ACTIVE_TEXTURE VERTEX_ARRAY_BINDING BLEND_DST_RGB".split()
            values = {name: gl.GLint() for name in names}
            for name, value in values.items():
                gl.glGetIntegerv(getattr(gl, f"GL_{name}"), value)
            return {name: value.value for name, value in values.items()}

        window = pyglet.window.Window()
        with create_room(CountTogether, name="Ada", bind="127.0.0.1") as room:
            Overlay(room, window)
            texture = pyglet.image.Texture.create(4, 4)
            shader = pyglet.sprite.get_default_shader()
            shader.use()
            gl.glBindTexture(texture.target, texture.id)
            gl.glBlendFunc(gl.GL_ONE, gl.GL_ONE)
            before = read_state()
            window.flip()
            assert read_state() == before
    """)


def test_the_start_screen_starts_the_platform_and_leaves_the_games_loop_alone(run):
    run("""
        def drag(window):
            assert calls == ["start"]  # which macOS needs for the focus
            pyglet.app.event_loop.enter_blocking()  # as on Windows
            pyglet.app.event_loop.exit_blocking()

        calls = []
        pyglet.app.platform_event_loop.start = lambda: calls.append("start")
        pyglet.clock.schedule(lambda dt: calls.append("update"))
        games_loop = pyglet.app.event_loop
        with run_start_screen(drag):
            assert calls == ["start"]
            assert pyglet.app.event_loop is games_loop and not games_loop.has_exit
    """)


@pytest.mark.parametrize("scaling", ["platform", "stretch"])  # the defaults of pyglet and arcade
def test_the_start_screens_own_window_follows_the_displays_scale(run, scaling):
    run(f"""
        def check_size(window):
            assert window.get_framebuffer_size() == (960, 720), window.get_framebuffer_size()

        pyglet.options.dpi_scaling = {scaling!r}
        pyglet.display.xlib.XlibScreen.get_dpi = lambda screen: 144
        run_start_screen(check_size).close()
    """)


def test_a_tryout_shows_whose_window_it_is(run):
    run("""
        with create_room(CountTogether, name="Ben", bind="127.0.0.1") as room:
            os.environ[tryout_folder.VARIABLE] = "set"
            for caption, title in [(None, "Ben"), ("Dots", "Dots")]:
                window = pyglet.window.Window(caption=caption)
                overlay = Overlay(room, window)
                window.flip()
                assert text_of(overlay._view).startswith("You: Ben ")
                assert window.caption == title
    """)


def test_an_empty_field_can_be_selected(run):
    run("""
        def select_and_draw(view, *arguments):
            StartView.update = update
            view._model.name = ""
            view.on_key("select all")
            cards = update(view, *arguments)
            view.on_text("Ada")
            view._model.host()
            return cards

        update, StartView.update = StartView.update, select_and_draw
        with start_screen(CountTogether, bind="127.0.0.1") as room:
            assert room.player.name == "Ada"
    """)
