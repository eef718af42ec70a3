"""The start screen and the overlay for pygame and pygame-ce."""

import os
import time
import warnings
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import cache, lru_cache, partial
from importlib import import_module
from itertools import groupby
from pathlib import Path
from typing import Any, overload

import pygame

from failover import UsageError
from failover.hosting import Hosting
from failover.rooms import GameTypes, Room, is_tryout
from failover.ui.launcher import OpenGame
from failover.ui.layout import Box, Card, Text
from failover.ui.overlay_model import LobbyMode, OverlayModel
from failover.ui.overlay_view import Corner, OverlayView, tryout_name
from failover.ui.screen import Screen, Size
from failover.ui.screen_launcher import ScreenLauncher
from failover.ui.start_model import StartModel
from failover.ui.start_view import StartView
from failover.ui.theme import FONT_FAMILIES, Color, Theme

__all__ = ["Overlay", "start_screen"]

FRAME_MS = 16
KEPT_PER_TYPE_MAX = 64
_LATEST_ONLY = (pygame.VIDEORESIZE, pygame.WINDOWRESIZED, pygame.WINDOWSIZECHANGED, pygame.WINDOWMOVED)
_ADDITIONS = {
    pygame.JOYDEVICEREMOVED: pygame.JOYDEVICEADDED,
    pygame.CONTROLLERDEVICEREMOVED: pygame.CONTROLLERDEVICEADDED,
}
_REGULAR_FACES = {"segoeuil.ttf": "segoeui.ttf", "msyhl.ttc": "msyh.ttc", "yugothl.ttc": "YuGothR.ttc"}
"""On Windows, pygame mistakes the light face of these fonts for the regular one."""
_DEFAULT_THEME = Theme()
_INPUT_EVENTS = (
    pygame.KEYDOWN,
    pygame.KEYUP,
    pygame.TEXTINPUT,
    pygame.MOUSEMOTION,
    pygame.MOUSEBUTTONDOWN,
    pygame.MOUSEBUTTONUP,
)


@overload
def start_screen(game: str, *, title: str = "", theme: Theme = ..., **options: Any) -> Hosting: ...
@overload
def start_screen[View, Lobby, Live](
    game: type[GameTypes[View, Lobby, Live]], *, title: str = "", theme: Theme = ..., **options: Any
) -> Room[View, Lobby, Live]: ...
def start_screen(
    game: type[Any] | str, *, title: str = "", theme: Theme = _DEFAULT_THEME, **options: Any
) -> OpenGame:
    """Let the player host, join or continue a game, and return it once it is open. `failover try` skips this.

    The screen uses the game's window, or opens one if there is none yet. Closing it or Ctrl+C raises `SystemExit`.

    Args:
        game: Your `Game` subclass for a room, or the `game_id` for `share_hosting`.
        title: The heading. The default is made from `game`.
        theme: The colors and the font.
        options: Further arguments for `create_room`, `join_room` and `resume_room`, or for `share_hosting`.
    """
    launcher = ScreenLauncher(game, **options)
    if is_tryout():
        return launcher.open("Player", None)
    title = title or launcher.title
    pygame.display.init()
    if pygame.display.get_surface() is None:
        pygame.display.set_mode((640, 480))
        _replace_default_caption(title)
    _check_window()
    toolkit = _Toolkit(theme)
    model = StartModel(launcher)
    view = StartView(model, launcher, toolkit, theme, title)
    start_input = _StartInput(view)
    repeat = pygame.key.get_repeat()
    pygame.key.set_repeat(400, 35)
    toolkit.free_pointer(True)
    pygame.key.start_text_input()
    try:
        while (opened := model.poll()) is None:
            window = _window()
            view.update(window.get_size(), time.monotonic())
            window.fill(theme.background)
            toolkit.draw(window, view.cards)
            pygame.display.flip()
            for event in _read_events(FRAME_MS):
                start_input.handle(event)
        return opened
    except KeyboardInterrupt:
        raise SystemExit from None
    finally:
        model.cancel()
        toolkit.free_pointer(False)
        pygame.key.set_repeat(*repeat)
        start_input.post_kept_events()


class _StartInput:
    """Passes the player's input to a start screen, and keeps the events that report a state for the game."""

    def __init__(self, view: StartView) -> None:
        self._view = view
        self._is_shortcut_down = False
        self._kept: dict[tuple[int, object], pygame.event.Event] = {}
        """The latest event for each type and subject, oldest first. A timer thus leaves only one."""

    def handle(self, event: pygame.event.Event) -> None:
        if event.type == pygame.QUIT:
            raise SystemExit
        if event.type == pygame.KEYDOWN:
            self._on_key(event)
        elif event.type == pygame.KEYUP:
            self._is_shortcut_down = False
        elif event.type == pygame.TEXTINPUT and not self._is_shortcut_down:  # on X11, Ctrl+V can also type "м"
            self._view.on_text(event.text)
        elif event.type in _ADDITIONS.values():
            self._keep(event, _controller_ids().get(event.device_index))
        elif event.type in _ADDITIONS:
            if self._kept.pop((_ADDITIONS[event.type], event.instance_id), None) is None:  # the game knows it
                self._keep(event, event.instance_id)
        elif pygame.KEYDOWN <= event.type <= pygame.MULTIGESTURE:  # SDL numbers all input in this range
            _handle_mouse(self._view, event)
        else:
            self._keep(event, None if event.type in _LATEST_ONLY else repr(event))

    def post_kept_events(self) -> None:
        indexes: dict[object, int] = {each: index for index, each in _controller_ids().items()}
        for (kind, subject), event in self._kept.items():
            if kind not in _ADDITIONS.values():
                pygame.event.post(event)
            elif subject in indexes:  # the removal of another controller may have changed the index
                pygame.event.post(pygame.event.Event(kind, event.dict | {"device_index": indexes[subject]}))

    def _keep(self, event: pygame.event.Event, subject: object) -> None:
        self._kept.pop((event.type, subject), None)
        if sum(kind == event.type for kind, _ in self._kept) < KEPT_PER_TYPE_MAX:
            self._kept[event.type, subject] = event

    def _on_key(self, event: pygame.event.Event) -> None:
        name = _key_name(event.key)
        is_altgr = event.mod & pygame.KMOD_ALT  # Windows reports AltGr as Ctrl+Alt
        self._is_shortcut_down = bool(event.mod & (pygame.KMOD_CTRL | pygame.KMOD_GUI) and not is_altgr)
        if self._is_shortcut_down:
            name = {pygame.KSCAN_V: "paste", pygame.KSCAN_A: "select all"}.get(event.scancode, name)
            name = {pygame.K_v: "paste", pygame.K_a: "select all"}.get(event.key, name)
        elif event.mod & pygame.KMOD_SHIFT:
            name = {"tab": "shift+tab", "insert": "paste"}.get(name, name)
        self._view.on_key(name)


def _controller_ids() -> dict[int, int]:
    """Map the index of each controller that can be opened to its instance ID."""
    ids = {}
    for index in range(pygame.joystick.get_count() if pygame.joystick.get_init() else 0):
        with suppress(pygame.error):
            ids[index] = pygame.joystick.Joystick(index).get_instance_id()
    return ids


def _read_events(timeout_ms: int) -> list[pygame.event.Event]:
    """Unlike a plain `get`, `wait` releases the GIL while the player drags the window on Windows."""
    events = [pygame.event.wait(timeout_ms), *pygame.event.get(pump=False)]
    return [event for event in events if event.type != pygame.NOEVENT]


class Overlay:
    """Draws the code, the lobby, the prompt, notices and the list of players over a game.

    In each frame, read the events with `filter`, poll the game as usual, and call `draw` last.

    Args:
        game: The open room or `Hosting`.
        corner: Where the code and the host appear: "topleft", "topright", "bottomleft" or "bottomright".
            Notices appear in the middle of the same edge, at the top or the bottom.
        key: The key that lists the players, and that lets the keyboard answer a dialog.
        lobby: Pass False if the game has its own lobby. With "auto", the player is ready at once, and the lobby
            appears only if the first match has to wait.
        bots: Whether the lobby lets the owner add bots.
        theme: The colors and the font.
    """

    def __init__(
        self,
        game: Room[Any, Any, Any] | Hosting,
        *,
        corner: Corner = "topright",
        key: int = pygame.K_F2,
        lobby: LobbyMode = True,
        bots: bool = False,
        theme: Theme = _DEFAULT_THEME,
    ) -> None:
        pygame.display.init()
        self._model = OverlayModel(game, lobby=lobby, bots=bots)
        self._toolkit = _Toolkit(theme)
        if name := tryout_name(game):
            _replace_default_caption(name)
        self._view = OverlayView(self._model, self._toolkit, theme, corner, _key_name(key), name)
        self._keys_down: set[int] = set()

    def filter(self, events: Iterable[pygame.event.Event] | None = None) -> list[pygame.event.Event]:
        """Handle the input that is meant for the overlay, and return the other events.

        Call it without an argument, in place of `pygame.event.get()`. On Windows, that function stalls the game
        for all players while the host's window is being dragged.
        """
        if events is None:
            events = _read_events(timeout_ms=1)  # 0 would wait forever
        return [event for event in events if not self._takes(event)]

    def draw(self, surface: pygame.Surface | None = None) -> None:
        """Draw over the finished frame, before `pygame.display.flip()`. The default surface is the window's."""
        if surface is None:
            surface = _window()
            if not self._view.cards:  # the first frame
                _check_window()
        self._release_lost_keys()
        self._view.has_focus = pygame.key.get_focused()
        self._view.update(surface.get_size(), time.monotonic())
        self._toolkit.free_pointer(self._view.dialog is not None)
        self._toolkit.draw(surface, self._view.cards)

    def notify(self, text: str) -> None:
        """Show a notice of the game's own for a few seconds."""
        self._model.notify(text)

    def _release_lost_keys(self) -> None:
        """A key's release may never reach `filter`, as when the game has another loop for its menu."""
        for key in [each for each in self._keys_down if not pygame.key.get_pressed()[each]]:
            self._keys_down.remove(key)
            self._view.on_key_release(_key_name(key))

    def _takes(self, event: pygame.event.Event) -> bool:
        view = self._view
        if event.type == pygame.KEYDOWN:
            is_shifted = bool(getattr(event, "mod", 0) & pygame.KMOD_SHIFT)
            self._keys_down.add(event.key)
            return view.on_key(_key_name(event.key), is_shifted=is_shifted)
        if event.type == pygame.KEYUP:
            return view.on_key_release(_key_name(event.key))
        if event.type == pygame.TEXTINPUT:
            return view.is_holding_key
        return _handle_mouse(view, event)


class LaunchWindow:
    """The window of `launch`; see `launch_window.Window`."""

    def __init__(self, title: str, size: Size, theme: Theme) -> None:
        os.environ.setdefault("SDL_HINT_FORCE_RAISEWINDOW", "1")  # Windows would only flash the taskbar
        os.environ.setdefault("SDL_MOUSE_FOCUS_CLICKTHROUGH", "1")  # the client usually has the focus
        pygame.display.init()
        if pygame.display.get_driver().lower() in ("dummy", "offscreen", "kmsdrm"):
            pygame.display.quit()
            raise OSError("there is no desktop")
        pygame.display.set_caption(title)
        pygame.display.set_allow_screensaver(True)
        pygame.display.set_mode(size)
        self._title = title
        self._theme = theme
        self._overlay: Overlay
        self._sdl_window: Any = None
        """pygame can crash if this is garbage-collected before the window closes."""

    def start_screen(self, game: str, **options: Any) -> Hosting:
        return start_screen(game, title=self._title, theme=self._theme, **options)

    def add_overlay(self, hosting: Hosting, caption: str) -> OverlayView:
        pygame.display.set_caption(caption)
        self._overlay = Overlay(hosting, theme=self._theme)
        return self._overlay._view

    def show_frame(self) -> bool:
        """Return False once the player has closed the window."""
        events = self._overlay.filter()
        _window().fill(self._theme.background)
        self._overlay.draw()
        pygame.display.flip()
        return all(each.type != pygame.QUIT for each in events)

    def raise_to_front(self) -> None:
        """Use a module that pygame calls experimental, because `pygame.display` cannot do this."""
        with suppress(ImportError, AttributeError, pygame.error), warnings.catch_warnings(action="ignore"):
            self._sdl_window = self._sdl_window or import_module("pygame._sdl2.video").Window.from_display_module()
            self._sdl_window.restore()
            self._sdl_window.focus()

    def close(self) -> None:
        pygame.display.quit()


def _handle_mouse(view: Screen, event: pygame.event.Event) -> bool:
    if event.type == pygame.MOUSEBUTTONDOWN:
        return view.on_press(event.pos[0], event.pos[1], event.button)
    if event.type == pygame.MOUSEBUTTONUP:
        return view.on_release(event.pos[0], event.pos[1], event.button)
    if event.type == pygame.MOUSEMOTION:
        view.on_move(event.pos[0], event.pos[1])
    return False


def _key_name(key: int) -> str:
    return "return" if key == pygame.K_KP_ENTER else pygame.key.name(key) or str(key)


def _replace_default_caption(caption: str) -> None:
    if pygame.display.get_caption()[:1] in ((), ("pygame window",)):
        pygame.display.set_caption(caption)


def _check_window() -> None:
    """`get_flags` cannot reveal OpenGL, because SDL also uses that for ordinary windows."""
    try:
        pygame.display.update([])
    except pygame.error as error:
        raise UsageError(
            f"failover.ui.pygame needs a window from pygame.display.set_mode() without OPENGL ({error}); call "
            "start_screen() before you open another kind, and pass draw() a surface of that window's size"
        ) from None


def _window() -> pygame.Surface:
    window = pygame.display.get_surface()
    if window is None:
        raise UsageError("there is no window to draw in; call pygame.display.set_mode(), or pass draw() a surface")
    return window


class _Toolkit:
    """Measures and draws cards. pygame has no font fallback, so this picks a font for each character."""

    def __init__(self, theme: Theme) -> None:
        _open_font.cache_clear()  # the game may have called `pygame.font.quit`
        self._theme = theme
        self._images: dict[Card, pygame.Surface] = {}
        self._cards: tuple[Card, ...] = ()
        self._blits: list[tuple[pygame.Surface, tuple[float, float]]] = []
        self._undo: dict[str, Callable[[], object]] = {}
        """Restores each of the game's settings that `free_pointer` has changed."""
        self._family_of = cache(self._find_family)
        self.measure = lru_cache(4096)(self._compute_width)
        self._line = lru_cache(256)(self._render_line)

    def copy(self, text: str) -> None:
        with suppress(pygame.error):
            if hasattr(pygame.scrap, "put_text"):
                pygame.scrap.put_text(text)
            else:  # only pygame-ce has `put_text` and `get_text`
                pygame.scrap.init()
                pygame.scrap.put(_clipboard_type(), text.encode())

    def paste(self) -> str:
        with suppress(pygame.error):
            if hasattr(pygame.scrap, "get_text"):
                return pygame.scrap.get_text()
            pygame.scrap.init()
            return (pygame.scrap.get(_clipboard_type()) or b"").decode(errors="replace")
        return ""

    def quit(self) -> None:
        pygame.event.post(pygame.event.Event(pygame.QUIT))

    def free_pointer(self, is_needed: bool) -> None:
        """Free the pointer and unblock the input while that is needed, and then restore the game's settings."""
        while self._undo and not is_needed:
            self._undo.popitem()[1]()
        if not is_needed:
            return
        if blocked := [each for each in _INPUT_EVENTS if pygame.event.get_blocked(each)]:
            pygame.event.set_allowed(blocked)
            self._undo["blocked"] = partial(pygame.event.set_blocked, blocked)
        if hasattr(pygame.mouse, "get_relative_mode") and pygame.mouse.get_relative_mode():  # only pygame-ce
            self._undo["relative"] = partial(pygame.mouse.set_relative_mode, True)
            pygame.mouse.set_relative_mode(False)
        if not pygame.mouse.get_visible():
            pygame.mouse.set_visible(True)
            self._undo["visible"] = partial(pygame.mouse.set_visible, False)
        if pygame.event.get_grab():
            pygame.event.set_grab(False)
            self._undo["grab"] = partial(pygame.event.set_grab, True)

    def draw(self, surface: pygame.Surface, cards: tuple[Card, ...]) -> None:
        if cards is not self._cards:
            self._cards = cards
            self._images = {card: self._images.get(card) or self._render(card) for card in cards}
            self._blits = [(image, card.rect[:2]) for card, image in self._images.items()]
        surface.blits(self._blits, doreturn=False)

    def _render(self, card: Card) -> pygame.Surface:
        image = pygame.Surface(card.rect[2:], pygame.SRCALPHA)
        for box in sorted((each for each in card.items if isinstance(each, Box)), key=lambda box: box.layer):
            _draw_box(image, box)
        for text in card.items:
            if isinstance(text, Text):
                x = text.x
                for piece, ascent in self._line(text.text, text.size, text.is_bold, text.color):
                    image.blit(piece, (x, text.baseline - ascent))
                    x += piece.get_width()
        image.set_alpha(255, pygame.RLEACCEL)  # opaque runs are then copied instead of blended
        return image

    def _compute_width(self, text: str, size: int, is_bold: bool) -> int:
        return sum(font.size(run)[0] for font, run in self._runs(text, size, is_bold))

    def _render_line(self, text: str, size: int, is_bold: bool, color: Color) -> list[tuple[pygame.Surface, int]]:
        return [
            (font.render(run, True, color), font.get_ascent())
            for font, run in self._runs(text, size, is_bold)
            if font.size(run)[0]  # pygame refuses to render text without a width
        ]

    def _runs(self, text: str, size: int, is_bold: bool) -> list[tuple[pygame.font.Font, str]]:
        runs = groupby(text, self._family_of)
        return [(self._font(family, size, is_bold), "".join(run)) for family, run in runs]

    def _find_family(self, character: str) -> str:
        """Return the first family that draws something other than its placeholder for a missing glyph."""
        own = str(self._theme.font)
        families = [own] if self._theme.has_font_file else []
        families += [each for each in (own, *FONT_FAMILIES) if each and _font_path(each, False)]
        families.append("")
        for family in families:
            font = self._font(family, 16, False)
            if _bitmap(font, character) != _bitmap(font, "\U0010fffd"):
                return family
        return families[0]

    def _font(self, family: str, size: int, is_bold: bool) -> pygame.font.Font:
        if not family:
            return _open_font(pygame.font.get_default_font(), size)
        if family == self._theme.font and self._theme.has_font_file:
            return _open_font(family, size)
        return _open_font(_font_path(family, is_bold), size)


@cache
def _open_font(path: str | None, size: int) -> pygame.font.Font:
    pygame.font.init()
    pygame.register_quit(_open_font.cache_clear)  # `pygame.quit` invalidates every font
    return pygame.font.Font(path, size)


@cache
def _font_path(family: str, is_bold: bool) -> str | None:
    path = pygame.font.match_font(family, is_bold) if family.lower().replace(" ", "") in _installed() else None
    regular = _REGULAR_FACES.get(Path(path or "").name.lower())
    return str(Path(path).with_name(regular)) if path and regular else path


@cache
def _installed() -> frozenset[str]:
    """pygame-ce warns about each font that `match_font` cannot find."""
    return frozenset(pygame.font.get_fonts())


def _bitmap(font: pygame.font.Font, character: str) -> bytes:
    if not font.size(character)[0]:
        return b""
    return pygame.image.tobytes(font.render(character, True, (255, 255, 255)), "RGBA")


def _clipboard_type() -> str:
    return pygame.SCRAP_TEXT if pygame.display.get_driver() == "windows" else "text/plain;charset=utf-8"


def _draw_box(image: pygame.Surface, box: Box) -> None:
    rect = pygame.Rect(box.rect)
    radius = min(box.radius, rect.width // 2, rect.height // 2)
    image.fill(box.color, rect.inflate(-2 * radius, 0))
    image.fill(box.color, rect.inflate(0, -2 * radius))
    if radius > 0:
        disc = _disc(radius, box.color)
        for x in (rect.left, rect.right - 2 * radius):
            for y in (rect.top, rect.bottom - 2 * radius):
                image.blit(disc, (x, y))


@lru_cache(64)
def _disc(radius: int, color: Color) -> pygame.Surface:
    """Return a circle with smooth edges, which `pygame.draw.rect` does not give its corners."""
    large = pygame.Surface((8 * radius, 8 * radius), pygame.SRCALPHA)
    large.fill((*color, 0))
    pygame.draw.circle(large, color, large.get_rect().center, 4 * radius)
    return pygame.transform.smoothscale(large, (2 * radius, 2 * radius))
