"""Explains a failed join to players, in the window and on the command line."""

import logging
from typing import TYPE_CHECKING

from demo_game.play.network_text import Controls

if TYPE_CHECKING:
    import failover

log = logging.getLogger("demo_game")


def explain_unreachable(error: failover.Unreachable, controls: Controls) -> str:
    """Return the library's text for players, with what is specific to Hexhold.

    The error's message, which includes addresses, goes to the log.
    """
    log.info("could not join: %s", error)
    match error.cause:
        case "no_relay":
            return f"{error.player_text} Or set the host's relay {controls.relay}."
        case "private_address" | "behind_nat" if "port mapping" in error.player_text:
            advice = f"For port mapping, the host must {controls.map_port}. If that fails, let a friend host."
            return f"{error.player_text} {advice}"
        case "code_not_found":
            return f"{error.player_text} A code stops working when its game starts."
        case _:
            return error.player_text
