"""Explains a failed join to players, in the window and on the command line."""

import logging
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import failover

log = logging.getLogger("demo_game")


def explain_unreachable(error: failover.Unreachable, how: str) -> str:
    """Return the library's text for players, with what is specific to Hexhold.

    The error's message, which includes addresses, goes to the log.

    Args:
        how: How the player sets a relay: `network_text.IN_SETTINGS` or `network_text.WITH_OPTION`.
    """
    log.info("could not join: %s", error)
    match error.cause:
        case "no_relay":
            return f"{error.player_text} Or set the host's relay {how}."
        case "code_not_found":
            return f"{error.player_text} A code stops working when its game starts."
        case _:
            return error.player_text
