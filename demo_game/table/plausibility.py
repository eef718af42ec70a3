"""Validates game states (`Table` objects) that come from untrusted snapshots and replay files.

The game rules assume that the state is valid, so a forged state could make them fail in arbitrary ways. A forged
state could also hide terminal escape codes in player names. The checks never reject a state that the state machine
itself produced.
"""

from demo_game.rules import rules
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.rules.rules import DICE_MAX, PLAYERS_MAX, PLAYERS_MIN, ROUNDS_MAX, Battle, Position
from demo_game.table.table import LINES_MAX, NAME_LENGTH_MAX, Phase, Seat, Table, has_controls

_LINE_LENGTH_MAX = 1_000
"""Maximum length of a chat line, in characters.

The limit leaves room for the longest line that the game produces, an announcement that lists all eight players.
"""
_MEMBER_SIZE_MAX = 32
_FACES = range(1, 7)


def validation_error(table: Table) -> str | None:
    """Check a game state, and return a description of the first problem found, or None if it is valid."""
    options, position = table.options, table.position
    if not (
        PLAYERS_MIN <= options.players <= PLAYERS_MAX
        and options.map < len(SIZES)
        and 1 <= options.rounds <= ROUNDS_MAX
        and (options.turn_s == 0 or 10 <= options.turn_s <= 600)
    ):
        return "a game option is out of range"
    if len(table.seats) > PLAYERS_MAX or not all(map(_is_valid_seat, table.seats)):
        return "a seat is invalid, or there are too many seats"
    if len({seat.colour for seat in table.seats}) != len(table.seats):
        return "two seats have the same color"
    if len(table.opened_by) > _MEMBER_SIZE_MAX:
        return "the member ID of the table's creator is too long"
    if len(table.lines) > LINES_MAX or any(
        len(line.text) > _LINE_LENGTH_MAX or has_controls(line.text) for line in table.lines
    ):
        return "the chat is too long or contains an invalid line"
    if (position is not None) != (table.phase in (Phase.PLAY, Phase.OVER)):
        return "the position is missing during a game, or present outside one"
    if position is None:
        return (
            None
            if table.battle is None and not table.history
            else "a battle or round history is present outside a game"
        )
    return _game_validation_error(table, position)


def _is_valid_seat(seat: Seat) -> bool:
    return (
        # Allow two extra characters for the number that is appended to a duplicate name.
        0 < len(seat.name) <= NAME_LENGTH_MAX + 2
        and not has_controls(seat.name)
        and len(seat.member) <= _MEMBER_SIZE_MAX
        and seat.colour < PLAYERS_MAX
        and seat.skill in (0, *Skill)
    )


def _game_validation_error(table: Table, position: Position) -> str | None:
    """Check the parts of the state that exist only during a game.

    Returns a description of the first problem found, or None. The map type is checked first, because later checks
    generate the map, and doing so is unsafe for an unknown type.
    """
    if position.size not in SIZES:
        return "the map type is unknown"
    if position.players != len(table.seats) or position.players < PLAYERS_MIN:
        return "the position has the wrong number of players"
    try:
        rules.check(position)
    except ValueError as error:
        return str(error)
    if (table.phase is Phase.OVER) != (position.outcome is not None):
        return "the game's outcome does not match its phase"
    if len(table.history) > ROUNDS_MAX + 2 or any(len(each) != position.players for each in table.history):
        return "the round history is too long or has the wrong number of players"
    if table.battle is not None and not _is_valid_battle(table.battle, position):
        return "the last battle is invalid"
    return None


def _is_valid_battle(battle: Battle, position: Position) -> bool:
    return (
        max(battle.seat, battle.foe) < position.players
        and max(battle.source, battle.target) < position.size.territories
        and all(0 < len(dice) <= DICE_MAX for dice in (battle.attack, battle.defence))
        and all(face in _FACES for face in battle.attack + battle.defence)
    )
