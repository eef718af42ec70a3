"""Reads the positions that tests write by hand, and those in a window's probe file."""

import re

from demo_game.rules.land import SIZES
from demo_game.rules.rules import Outcome, Position, check

_POSITION = re.compile(
    r"(?P<size>[a-z]+) (?P<seed>[0-9a-f]{64}) (?P<rounds>\d{1,2}) "
    r"(?P<land>(?:[a-h][1-8])+) (?P<stock>\d{1,2}(?:,\d{1,2}){1,7}) "
    r"(?P<turn>\d{1,5})\.(?P<attacks>\d{1,5}) (?P<round>\d{1,2}) (?P<seat>[a-h])"
    r"(?: (?P<winner>[a-h]) (?P<reason>conquest|rounds|surrender))?"
)


def parse_position(text: str) -> Position:
    """Parse a position in the notation of `position_text`. Raises ValueError if the text is invalid."""
    match = _POSITION.fullmatch(text)
    if match is None:
        raise ValueError("the line is not a position in Hexhold notation")
    land, stock = match["land"], bytes(map(int, match["stock"].split(",")))
    size = next((s for s in SIZES if s.name == match["size"]), None)
    if size is None or len(land) != 2 * size.territories:
        raise ValueError("the map type is unknown or does not match the number of territories")
    owners = bytes(ord(letter) - 97 for letter in land[::2])
    winner = match["winner"]
    position = Position(
        seed=bytes.fromhex(match["seed"]),
        size=size,
        players=len(stock),
        rounds=int(match["rounds"]),
        owners=owners,
        dice=bytes(map(int, land[1::2])),
        stock=stock,
        turn=int(match["turn"]),
        round=int(match["round"]),
        seat=ord(match["seat"]) - 97,
        attacks=int(match["attacks"]),
        outcome=Outcome(ord(winner) - 97, match["reason"]) if winner else None,
    )
    check(position)
    return position
