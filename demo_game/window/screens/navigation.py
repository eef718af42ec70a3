"""Creates screens by name, so that the screens' modules do not need to import each other."""

from pathlib import Path

from demo_game.replay.replay import BadReplay, load_untrusted
from demo_game.table.table import Phase
from demo_game.window.screens.board import Board
from demo_game.window.screens.lobby import Lobby
from demo_game.window.screens.menu import Menu
from demo_game.window.screens.opening import OpeningScreen
from demo_game.window.screens.playback import Playback
from demo_game.window.screens.screen import Screen, ScreenContext, ScreenName


def new_screen(context: ScreenContext, name: ScreenName, given: str = "") -> Screen | None:
    """Create the named screen.

    If the screen is the replay viewer and its file cannot be loaded, show an error message and return None.

    Args:
        context: The `Game` object that owns the screen.
        name: The screen's name. The name "table" selects the board if the game has started, and the lobby
            otherwise.
        given: For the menu, an error message to show. For the replay viewer, the path of the replay file.
    """
    match name:
        case "menu":
            return Menu(context, given)
        case "opening":
            return OpeningScreen(context)
        case "table":
            in_game = context.client is not None and context.client.table.phase in (Phase.PLAY, Phase.OVER)
            return Board(context) if in_game else Lobby(context)
        case "replay":
            try:
                return Playback(context, load_untrusted(Path(given)))
            except (BadReplay, OSError) as error:
                context.toast(str(error))
                return None
