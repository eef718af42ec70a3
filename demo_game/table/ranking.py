"""The final ranking of a finished game, including the eliminated players."""

from demo_game.rules import rules
from demo_game.table.table import Table


def ranked(table: Table) -> list[int]:
    """Return the seat indexes in order of final rank, starting with the winner.

    Among eliminated players, those who survived longer rank higher.
    """
    assert table.position is not None
    by_rules = rules.ranking(table.position)

    def worth(place: int) -> tuple[int, int, int]:
        held = [row[place] for row in table.history if row[place]]
        still = place in table.position.owners if table.position is not None else False
        return (len(by_rules) - by_rules.index(place), 0, 0) if still else (0, len(held), held[-1] if held else 0)

    return sorted(by_rules, key=worth, reverse=True)
