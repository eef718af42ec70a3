"""Rewords the library's diagnosis of a failed join for players, in the window and on the command line."""

from __future__ import annotations

import logging

from demo_game.play.network_text import relay_problem

log = logging.getLogger("demo_game")

_NEEDS_RELAY = "the host must set a relay or turn on port mapping, and host a new game"
_NO_OPEN_GAME = "No open game on this network has that code. It may be mistyped, or the game may have started."
_DIAGNOSES = (
    (
        "macOS blocks access",
        "macOS is blocking this network. Allow Hexhold, or the terminal that started it, in System Settings > "
        "Privacy & Security > Local Network.",
    ),
    (
        "no game on this network has this short code",
        f"{_NO_OPEN_GAME} For a game in another home, the host must set a relay.",
    ),
    ("no game on this network accepted this code", _NO_OPEN_GAME),
    (
        "no relay is set",
        "That is an internet code, but you have no relay set. Set the host's relay {how}, or ask for a ticket.",
    ),
    ("this code is wrong", "That code is wrong. Check its last eight characters, or ask for a new code."),
    (
        "no game on the relay",
        "No game on your relay has that code. Check the code, and that you use the same relay as the host. If "
        "the game has started or ended, ask for a new invitation.",
    ),
    (
        "did not answer through the relay",
        "The game did not answer. Check that it is still running, and try again.",
    ),
    ("the game has probably ended", "That game has probably ended. Ask for a new code or ticket."),
    (
        "did not accept the ticket",
        "The game is running, but that invitation is no longer valid. Ask for a new one.",
    ),
    (
        "a router (NAT)",
        "The game did not answer. If it is still running, the host's router is probably blocking you: "
        f"{_NEEDS_RELAY}.",
    ),
    (
        "seems to be on another one",
        f"That ticket works only on the host's own network. To play over the internet, {_NEEDS_RELAY}.",
    ),
    (
        "only private addresses",
        f"That ticket works only on the host's own network. From another home, {_NEEDS_RELAY}. On the same "
        "network, check the firewall and that the game is still running.",
    ),
)
"""Each entry is a phrase from an `Unreachable` message and its replacement. The first match applies.

The library has one exception type for all of these causes, so the tests check each phrase against the library.
"""


def explain_unreachable(message: str, how: str) -> str | None:
    """Return the cause and the remedy for an `Unreachable` message, or None if it needs no rewording.

    The original message, which includes addresses, goes to the log.

    Args:
        message: The text of the exception.
        how: How the player sets a relay: `network_text.IN_SETTINGS` or `network_text.WITH_OPTION`.
    """
    log.info("could not join: %s", message)
    for phrase, text in _DIAGNOSES:
        if phrase in message:
            return text.format(how=how)
    problem = relay_problem(message)
    return f"Could not reach the game: {problem[0]}. {problem[1]}" if problem is not None else None
