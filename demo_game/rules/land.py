"""Map generation: grows territories on a hex grid from the seed, using integer arithmetic only.

Each island is connected by construction, because a new territory starts next to existing land and grows cell by
cell. On maps with several islands, bridges connect them and count as ordinary borders for attacks.

Hexes are pointy-topped, and odd rows are shifted half a cell to the right. A cell's index is `row * width +
column`.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final

from demo_game.rules.coding import U8
from demo_game.rules.luck import Draws

SEA: Final = -1


@dataclass(frozen=True, slots=True)
class Size:
    """A map type that players can select, with its grid size and number of territories.

    `name` also determines the shape of the land, such as a ring or a group of islands.
    """

    name: str
    width: U8
    height: U8
    territories: U8


SMALL: Final = Size("small", 22, 16, 24)
STANDARD: Final = Size("standard", 30, 21, 40)
LARGE: Final = Size("large", 36, 25, 56)
RING: Final = Size("ring", 30, 21, 32)
CONTINENTS: Final = Size("continents", 30, 21, 36)
ISLANDS: Final = Size("islands", 30, 21, 32)
SIZES: Final = (SMALL, STANDARD, LARGE, RING, CONTINENTS, ISLANDS)
"""All map types. The game state refers to a type by its index here, so only ever append to this tuple."""

_CELLS_MIN, _CELLS_MAX = 6, 13
"""Minimum and maximum size of a territory, in cells.

Each territory grows toward a random target size, from 9 cells up to the maximum. Growth stops early if no adjacent
cell is free. A territory that ends up below the minimum size is discarded.
"""
_OVAL, _LAKE = 112, 26
"""Limits on how far land may be from the center of the map, as measured by `_off_centre`.

`_OVAL` is the upper limit, and applies to every map. `_LAKE` is the lower limit, and applies only to the ring map.
The lower limit creates that map's central lake.
"""
_ISLAND_LAYOUTS: Final[dict[str, tuple[tuple[tuple[int, int], ...], ...]]] = {
    "continents": (((25, 50), (75, 50)), ((25, 36), (75, 64)), ((25, 64), (75, 36))),
    "islands": (
        ((18, 50), (42, 20), (50, 78), (74, 26), (82, 72)),
        ((18, 28), (26, 74), (50, 22), (58, 80), (82, 50)),
    ),
}
"""The possible island layouts for each map type. The generator picks one layout at random.

A layout lists the (x, y) center of each island, as percentages of the map's width and height.
"""
_CHANNEL = 15
"""Width of the sea between two islands, in eighths of a cell's width."""
_BRIDGES_MAX = {"continents": 3, "islands": 1}
"""Maximum number of bridges between any two islands, by map type."""
_DIRECTIONS = ((0, -1), (0, 1), (-1, -1), (-1, 0), (1, -1), (1, 0))
"""The (row, column) offsets from a cell to its six neighbors. They apply to even-numbered rows."""


@dataclass(frozen=True, slots=True)
class Land:
    """A generated map: its territories, their adjacency and its bridges."""

    size: Size
    cells: tuple[int, ...]
    """The territory that each grid cell belongs to, or `SEA` for water."""
    neighbours: tuple[tuple[int, ...], ...]
    """For each territory, the territories that share a border or a bridge with it, in ascending order."""
    centres: tuple[int, ...]
    """For each territory, its innermost cell, where its dice are drawn."""
    bridges: tuple[tuple[int, ...], ...] = ()
    """For each bridge, its cells in a straight line. The first and last cells are on land."""


@dataclass(frozen=True, slots=True)
class _Island:
    """An area of the grid in which territories may grow."""

    open_cells: set[int]
    middle: tuple[int, int]
    """The position of the island's center, as (2 * column, 2 * row)."""
    start: int
    """The cell from which the island's first territory grows."""
    territories: int


def adjacent(size: Size, cell: int) -> Iterator[int]:
    """Yield the cells (at most six) that share an edge with `cell`."""
    for way in range(len(_DIRECTIONS)):
        other = _step(size, cell, way)
        if other != SEA:
            yield other


def _step(size: Size, cell: int, direction: int) -> int:
    """Return the neighboring cell in one of the six directions, or `SEA` beyond the edge of the grid."""
    row, column = divmod(cell, size.width)
    down, right = _DIRECTIONS[direction]
    right += row % 2 if down else 0
    inside = 0 <= row + down < size.height and 0 <= column + right < size.width
    return (row + down) * size.width + column + right if inside else SEA


@lru_cache(maxsize=64)
def grow(seed: bytes, size: Size) -> Land:
    """Generate the map for a seed. The same seed gives the same map on every computer."""
    draws = Draws(seed, "land")
    while True:
        cells = _attempt(draws, size)
        land = _build_land(size, cells) if cells is not None else None
        if land is not None:
            return land


def _attempt(draws: Draws, size: Size) -> list[int] | None:
    """Try to grow all territories, and return the territory that each grid cell belongs to.

    Returns None if an island runs out of free cells. The first attempt usually succeeds.
    """
    around = [tuple(adjacent(size, cell)) for cell in range(size.width * size.height)]
    cells = [SEA] * len(around)
    territory = 0
    for island in _islands(draws, size):
        shore, open_cells = [island.start], island.open_cells
        last = territory + island.territories
        while territory < last:
            shore = [cell for cell in shore if cell in open_cells]
            if not shore:
                return None
            picks = [shore[draws.below(len(shore))] for _ in range(3)]
            start = min(picks, key=lambda cell: _off_centre(size, cell, island.middle))
            grown = _territory(draws, around, open_cells, start)
            open_cells.difference_update(grown)
            if len(grown) < _CELLS_MIN:
                continue  # too small to display its dice, so discard the territory and leave its cells as water
            for cell in grown:
                cells[cell] = territory
                shore.extend(around[cell])
            territory += 1
    return cells


def _islands(draws: Draws, size: Size) -> list[_Island]:
    """Return the areas of the grid in which land may grow.

    The small, standard and large maps consist of a single oval area. For those maps, this function consumes no
    random numbers from `draws`.
    """
    inside = [cell for cell in range(size.width * size.height) if _off_centre(size, cell) <= _OVAL]
    middle, centre = (size.width - 1, size.height - 1), size.height // 2 * size.width + size.width // 2
    if size.name == "ring":
        inside = [cell for cell in inside if _off_centre(size, cell) >= _LAKE]
        centre = inside[draws.below(len(inside))]
    if size.name not in _ISLAND_LAYOUTS:
        return [_Island(set(inside), middle, centre, size.territories)]
    layouts = _ISLAND_LAYOUTS[size.name]
    layout = layouts[draws.below(len(layouts))]
    middles = [
        (size.width * across // 100 + draws.below(3) - 1, size.height * down // 100 + draws.below(3) - 1)
        for across, down in layout
    ]
    parts: list[list[int]] = [[] for _ in middles]
    for cell in inside:
        nearest = _nearest(size, cell, middles)
        if nearest >= 0:
            parts[nearest].append(cell)
    shares = _shares(size.territories, [len(part) for part in parts])
    return [
        _Island(set(part), (2 * column, 2 * row), part[draws.below(len(part))], share)
        for part, (column, row), share in zip(parts, middles, shares, strict=True)
    ]


def _nearest(size: Size, cell: int, middles: list[tuple[int, int]]) -> int:
    """Return the index of the island that a cell belongs to, or -1 if the cell lies between islands."""
    x, y = _spot(*reversed(divmod(cell, size.width)))
    spots = [_spot(column, row) for column, row in middles]
    squares = [(x - a) ** 2 + (y - b) ** 2 for a, b in spots]
    nearest = squares.index(min(squares))
    for other, square in enumerate(squares):
        # Two islands are separated by a strip of sea that is `_CHANNEL` wide. The strip follows the perpendicular
        # bisector of the islands' centers. Let a and b be the cell's distances from the two centers, and d the
        # distance between the centers. The cell's distance from the bisector is then (b^2 - a^2) / 2d. The cell is
        # sea if this distance is less than half the strip's width. Both sides of the comparison are squared to
        # avoid a square root.
        apart = sum((p - q) ** 2 for p, q in zip(spots[nearest], spots[other], strict=True))
        if other != nearest and (square - squares[nearest]) ** 2 < _CHANNEL**2 * apart:
            return -1
    return nearest


def _spot(column: int, row: int) -> tuple[int, int]:
    """Return a cell's center as (x, y). Columns are 8 units apart, and rows are 7 units apart."""
    return 8 * column + 4 * (row % 2), 7 * row


def _shares(count: int, areas: list[int]) -> list[int]:
    """Divide `count` territories among the islands in proportion to their areas (largest remainder method)."""
    whole = sum(areas)
    shares = [count * room // whole for room in areas]
    by_rest = sorted(range(len(areas)), key=lambda place: -(count * areas[place] % whole))
    for place in by_rest[: count - sum(shares)]:
        shares[place] += 1
    return shares


def _territory(draws: Draws, around: list[tuple[int, ...]], open_cells: set[int], start: int) -> list[int]:
    """Grow one territory from `start` over free cells, preferring cells that keep its shape compact."""
    wanted = 9 + draws.below(_CELLS_MAX - 8)
    grown = [start]
    while len(grown) < wanted:
        edge = [cell for own in grown for cell in around[own] if cell in open_cells and cell not in grown]
        if not edge:
            break
        # Favor compact shapes. A free cell that touches the territory on several sides appears in `edge` several
        # times, so it is more likely to be picked. To strengthen this bias, pick two cells and keep the one that
        # touches the territory on more sides.
        picks = [edge[draws.below(len(edge))] for _ in range(2)]
        grown.append(max(picks, key=edge.count))
    return grown


def _off_centre(size: Size, cell: int, middle: tuple[int, int] | None = None) -> int:
    """Return a cell's squared distance from the center of the map, or from `middle` if given.

    The result is scaled to be about 100 at the edge of the map. The generator allows land only on cells whose
    result is at most `_OVAL`. The grid's corners exceed that limit, so the map looks like an oval instead of a
    box.
    """
    row, column = divmod(cell, size.width)
    x, y = middle or (size.width - 1, size.height - 1)
    across = (2 * column + row % 2 - x) ** 2 * 100 // size.width**2
    down = (2 * row - y) ** 2 * 100 // size.height**2
    return across + down


def _build_land(size: Size, cells: list[int]) -> Land | None:
    """Build a `Land` from `cells`, which gives the territory that each grid cell belongs to.

    This computes each territory's neighbors, the bridges, and the cells on which the dice are drawn. Returns None
    if some territory is unreachable, or if the land of a ring map does not enclose its lake.
    """
    if size.name == "ring" and not _has_lake(size, cells):
        return None
    borders: list[set[int]] = [set() for _ in range(size.territories)]
    for cell, here in enumerate(cells):
        for other in adjacent(size, cell):
            if here != SEA and cells[other] not in (SEA, here):
                borders[here].add(cells[other])
    bridges = _bridges(size, cells, borders) if size.name in _ISLAND_LAYOUTS else []
    for bridge in bridges:
        one, other = cells[bridge[0]], cells[bridge[-1]]
        borders[one].add(other)
        borders[other].add(one)
    if len(_reachable(borders, 0)) < size.territories:
        return None
    centres = tuple(_centre(size, cells, territory) for territory in range(size.territories))
    neighbours = tuple(tuple(sorted(near)) for near in borders)
    return Land(size, tuple(cells), neighbours, centres, tuple(bridges))


def _has_lake(size: Size, cells: list[int]) -> bool:
    """Return True if the map has a central lake: no path over water leads from its center to its edge."""
    water = [size.height // 2 * size.width + size.width // 2]
    seen = set(water)
    for cell in water:  # breadth-first search: the list grows during iteration
        near = list(adjacent(size, cell))
        if len(near) < len(_DIRECTIONS):
            return False
        fresh = [other for other in near if cells[other] == SEA and other not in seen]
        seen.update(fresh)
        water.extend(fresh)
    return True


def _reachable(borders: list[set[int]], start: int) -> set[int]:
    """Return the territories that are reachable from `start`, including `start`."""
    found, todo = {start}, [start]
    while todo:
        fresh = borders[todo.pop()] - found
        found |= fresh
        todo.extend(sorted(fresh))
    return found


def _bridges(size: Size, cells: list[int], borders: list[set[int]]) -> list[tuple[int, ...]]:
    """Choose the bridges: a few widely spaced ones between each pair of nearby islands."""
    island = [min(_reachable(borders, territory)) for territory in range(size.territories)]
    found: dict[tuple[int, int], list[tuple[int, ...]]] = {}
    for start, here in enumerate(cells):
        for way in (1, 4, 5) if here != SEA else ():
            line = _bridge_from(size, cells, start, way)
            if line and island[here] != island[cells[line[-1]]]:
                one, other = sorted((island[here], island[cells[line[-1]]]))
                found.setdefault((one, other), []).append(line)
    taken = []
    for _, lines in sorted(found.items()):
        count = min(_BRIDGES_MAX[size.name], len(lines))
        taken += [lines[(2 * k + 1) * len(lines) // (2 * count)] for k in range(count)]
    return taken


def _bridge_from(size: Size, cells: list[int], start: int, direction: int) -> tuple[int, ...]:
    """Return the cells of a straight bridge from `start` across one or two water cells, or () if none fits."""
    line = [start]
    while len(line) < 4:
        line.append(_step(size, line[-1], direction))
        if line[-1] == SEA:
            break
        if cells[line[-1]] != SEA:
            return tuple(line) if len(line) > 2 else ()
    return ()


def _centre(size: Size, cells: list[int], territory: int) -> int:
    """Return the territory's innermost cell: the one with the most cells of the same territory within two steps.

    Ties go to the lowest cell index.
    """

    def depth(cell: int) -> int:
        near = [other for other in adjacent(size, cell) if cells[other] == territory]
        return 8 * len(near) + sum(cells[far] == territory for other in near for far in adjacent(size, other))

    own = [cell for cell, here in enumerate(cells) if here == territory]
    return max(own, key=depth)
