"""Words errors for players."""

import failover
from demo_game.play.join_errors import explain_unreachable
from demo_game.play.network_text import IN_WINDOW


def opening_error(error: BaseException) -> str:
    """Return one or two sentences that tell the player why a game did not open, and what to do."""
    match error:
        case failover.StorageMissing():
            return "There is no saved game to resume."
        case failover.StorageInUse():
            return "This game is already open in another window."
        case failover.Unreachable():
            return explain_unreachable(error, IN_WINDOW)
        case _:
            return one_line(error)


def one_line(error: BaseException) -> str:
    """Format an error as a one-line sentence."""
    return sentence(" ".join(str(error).split()) or type(error).__name__)


def sentence(text: str) -> str:
    """Capitalize the text, and add a period if it has no final punctuation."""
    return text[:1].upper() + text[1:] + ("" if text.endswith((".", "!", "?")) else ".")
