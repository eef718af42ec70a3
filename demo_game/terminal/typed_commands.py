"""Parses the lines that a player types in the terminal into game commands."""

from collections.abc import Callable, Sequence

from demo_game.rules import rules
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.table.commands import (
    AddBot,
    Attack,
    Chat,
    Command,
    EndTurn,
    Kick,
    Option,
    Rematch,
    RemoveBot,
    SetOption,
    Start,
    Surrender,
)
from demo_game.table.table import Table

_OPTIONS = {"players": Option.PLAYERS, "turn": Option.TURN, "rounds": Option.ROUNDS}
_PLAIN: dict[str, Callable[[], Command]] = {"start": Start, "surrender": Surrender, "rematch": Rematch}


def parse_command(line: str, table: Table) -> Command:
    """Parse a line. Raises ValueError, with a message for the player, if it is not a valid command."""
    word, rest = [*line.strip().split(None, 1), "", ""][:2]
    word = word.lower()
    if word == "say":
        return Chat(rest)
    if word in _PLAIN and not rest:
        return _PLAIN[word]()
    if word == "bot":
        return AddBot(list(Skill)[_choose("skill", rest or "medium", [skill.name.lower() for skill in Skill])])
    if word == "map":
        return SetOption(Option.MAP, _choose("map", rest, [size.name for size in SIZES]))
    if word == "kick":
        seat = table.seats[_choose("player", rest, [seat.name for seat in table.seats])]
        return Kick(seat.colour) if seat.is_person else RemoveBot(seat.colour)
    if word in _OPTIONS:
        if not rest.isdecimal() or len(rest) > 4:
            raise ValueError(f"Type a number after {word}, got {rest[:20]!r}.")
        return SetOption(_OPTIONS[word], int(rest))
    return _move_of(line, table)


def _choose(what: str, typed: str, names: Sequence[str]) -> int:
    """Return the index of the typed name. Letter case matters only between names that differ in nothing else."""
    if typed in names:
        return names.index(typed)
    for index, name in enumerate(names):
        if name.casefold() == typed.casefold():
            return index
    raise ValueError(f"Unknown {what} {typed[:20]!r}. Choose one of: {', '.join(names)}.")


def _move_of(line: str, table: Table) -> Command:
    text = line.strip().lower()
    if text != "end":
        text = "x".join(text.replace("x", " ").upper().split())
    try:
        move = rules.parse_move(text)
    except ValueError:
        raise ValueError(f"Unknown command {line.strip()[:20]!r}. Type help for a list of commands.") from None
    if isinstance(move, rules.Attack):
        return Attack(table.turn, table.step, move.source, move.target)
    return EndTurn(table.turn, table.step)
