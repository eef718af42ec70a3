"""The pygame front end with SDL's dummy driver, and without an open game."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pygame
import pygame.sysfont
import pytest
from pygame.event import Event

from failover.rooms import tryout_folder
from failover.ui import OverlayState, StartModel, Theme
from failover.ui.pygame import KEPT_PER_TYPE_MAX, Overlay, _font_path, start_screen
from failover.ui.start_view import StartView
from failover.ui.theme import FONT_FAMILIES
from tests.unit.ui.support.windows import text_of

pytestmark = pytest.mark.slow

MUSIC_ENDED = pygame.USEREVENT
TIMER = pygame.USEREVENT + 1


@pytest.fixture(autouse=True)
def window(monkeypatch, tmp_path):
    monkeypatch.setenv("SDL_VIDEODRIVER", "dummy")
    monkeypatch.setenv("FAILOVER_ROOMS", str(tmp_path))
    pygame.display.init()
    pygame.display.set_mode((640, 480))
    pygame.event.clear()
    yield
    pygame.quit()


@pytest.fixture
def model(monkeypatch):
    """Replace the model of every overlay."""
    model = Mock(take_notices=list)
    model.state.return_value = OverlayState("K7QF-3MDA", "", "Ada", None, (), True, "", (), False, False)
    monkeypatch.setattr("failover.ui.pygame.OverlayModel", Mock(return_value=model))
    return model


@pytest.fixture
def after_start_screen(monkeypatch):
    """Return a function that posts one list of events in each frame, and returns what the game gets afterward."""

    def run(frames):
        frames = iter(frames)

        def poll(_):
            events = next(frames, None)
            for event in events or ():
                pygame.event.post(event)
            return "the open game" if events is None else None

        monkeypatch.setattr(StartModel, "poll", poll)
        start_screen("org.example.events")
        return pygame.event.get()

    return run


def test_the_start_screen_gets_the_input_that_the_game_blocks(after_start_screen, monkeypatch):
    typed = []
    monkeypatch.setattr(StartView, "on_text", lambda _, text: typed.append(text))
    pygame.event.set_blocked(None)
    after_start_screen([[Event(pygame.TEXTINPUT, text="a")], []])
    assert typed == ["a"]
    assert pygame.event.get_blocked(pygame.MOUSEBUTTONUP)
    pygame.event.set_allowed(None)


def test_the_game_gets_the_events_that_report_a_state_but_no_input(after_start_screen):
    states = [Event(pygame.WINDOWFOCUSLOST), Event(MUSIC_ENDED), Event(pygame.WINDOWFOCUSGAINED)]
    inputs = [
        Event(pygame.KEYDOWN, key=pygame.K_a, mod=0),
        Event(pygame.TEXTINPUT, text="a"),
        Event(pygame.KEYUP, key=pygame.K_a, mod=0),
        Event(pygame.MOUSEBUTTONDOWN, pos=(1, 1), button=1),
        Event(pygame.MOUSEWHEEL, y=1),
        Event(pygame.JOYBUTTONDOWN, button=0),
        Event(pygame.FINGERDOWN),
    ]
    assert after_start_screen([states[::-1], inputs, states]) == states


def test_a_flood_of_events_is_bounded_and_displaces_no_others(after_start_screen):
    sizes = [Event(pygame.VIDEORESIZE, size=(width, 480)) for width in range(640, 940)]
    numbered = [Event(pygame.USEREVENT + 2, number=number) for number in range(300)]
    events = after_start_screen([[Event(MUSIC_ENDED)], [Event(TIMER)] * 300, sizes, numbered])
    assert events == [Event(MUSIC_ENDED), Event(TIMER), sizes[-1], *numbered[:KEPT_PER_TYPE_MAX]]


def test_the_game_can_open_every_controller_that_is_announced(after_start_screen, monkeypatch):
    plugged_in = [7, 8, 9]  # the game has already opened the first
    joystick = SimpleNamespace(
        get_init=lambda: True,
        get_count=lambda: len(plugged_in),
        Joystick=lambda index: SimpleNamespace(get_instance_id=lambda: plugged_in[index]),
    )
    monkeypatch.setattr(pygame, "joystick", joystick)

    def frames():
        yield [Event(pygame.JOYDEVICEADDED, device_index=index) for index in (1, 2)]
        del plugged_in[:2]
        yield [Event(pygame.JOYDEVICEREMOVED, instance_id=each) for each in (7, 8)]

    assert after_start_screen(frames()) == [
        Event(pygame.JOYDEVICEADDED, device_index=0),
        Event(pygame.JOYDEVICEREMOVED, instance_id=7),
    ]


def test_filter_reads_the_events_without_holding_the_gil_in_a_pump(model, monkeypatch):
    get = Mock(wraps=pygame.event.get)
    monkeypatch.setattr(pygame.event, "get", get)
    overlay = Overlay(Mock())
    assert overlay.filter() == []
    get.assert_called_once_with(pump=False)

    space = Event(pygame.KEYDOWN, key=pygame.K_SPACE)
    for event in (Event(TIMER), Event(pygame.KEYDOWN, key=pygame.K_F2), space):
        pygame.event.post(event)
    assert overlay.filter([]) == []
    assert overlay.filter() == [Event(TIMER), space]


def test_an_overlay_survives_a_restart_of_pygame(model):
    overlay = Overlay(Mock())
    for width in (640, 641, 800):  # the second size needs the same fonts as the first
        pygame.quit()
        pygame.display.init()
        window = pygame.display.set_mode((width, 480))
        overlay._toolkit.measure.cache_clear()  # as if the text were new
        overlay.filter()
        overlay.draw()
        assert window.get_at((width - 20, 10))[:3] == Theme().panel  # the badge


def test_a_dialog_shows_the_pointer_even_if_the_game_hides_it_meanwhile(model):
    overlay = Overlay(Mock())
    toggle = [Event(pygame.KEYDOWN, key=pygame.K_F2), Event(pygame.KEYUP, key=pygame.K_F2)]
    overlay.filter(toggle)
    overlay.draw()
    pygame.mouse.set_visible(False)
    overlay.draw()
    assert pygame.mouse.get_visible()
    overlay.filter(toggle)
    overlay.draw()
    assert not pygame.mouse.get_visible()


@pytest.mark.parametrize(
    ("system", "installed", "used"),
    [
        (
            "win",
            {"Segoe UI (TrueType)": "segoeui.ttf", "Segoe UI Light (TrueType)": "segoeuil.ttf"},
            ["segoeui.ttf"],
        ),
        (
            "darwin",
            {"Hiragino Sans GB": "Hiragino Sans GB.ttc", "Arial Unicode": "Arial Unicode.ttf"},
            ["Hiragino Sans GB.ttc", "Arial Unicode.ttf"],
        ),
    ],
)
def test_the_fonts_of_windows_and_macos_are_found_under_pygames_names(monkeypatch, system, installed, used):
    fonts = {}
    for name, path in installed.items():
        getattr(pygame.sysfont, f"_parse_font_entry_{system}")(name, path, fonts)
    monkeypatch.setattr(pygame.sysfont, "Sysfonts", fonts)
    monkeypatch.setattr(pygame.sysfont, "is_init", True)
    monkeypatch.setattr("failover.ui.pygame._installed", fonts.keys)
    paths = [_font_path.__wrapped__(family, False) for family in FONT_FAMILIES]
    assert [Path(path).name for path in paths if path] == used


@pytest.mark.parametrize(
    ("variable", "caption", "badge", "title"),
    [
        ("", "pygame window", "K7QF-3MDA Host: Ada F2", "pygame window"),
        ("set", "pygame window", "You: Ben   K7QF-3MDA Host: Ada F2", "Ben"),
        ("set", "Dots", "You: Ben   K7QF-3MDA Host: Ada F2", "Dots"),
    ],
)
def test_only_a_tryout_shows_whose_window_it_is(model, monkeypatch, variable, caption, badge, title):
    monkeypatch.setenv(tryout_folder.VARIABLE, variable)
    pygame.display.set_caption(caption)
    overlay = Overlay(SimpleNamespace(name="Ben"))
    overlay.draw()
    assert text_of(overlay._view) == badge
    assert pygame.display.get_caption()[0] == title
