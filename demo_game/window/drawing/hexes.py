"""Map geometry: hex positions, territory meshes and outlines, and hit testing."""

import math
from dataclasses import dataclass
from functools import lru_cache

from demo_game.rules.land import SEA, Land, adjacent
from demo_game.rules.palette import CARD, Colour
from demo_game.window.drawing.page import Box
from demo_game.window.drawing.shapes import Ink, Mesh, Point, ink, merge, polygon, stroke

_ROW = math.sqrt(3) / 2
"""Distance between rows of pointy-top hexes, as a fraction of the distance between columns."""

_RAILS: Colour = (96, 82, 66)
_PLANKS: Colour = (196, 176, 146)

_LIGHT = 10
"""Strength of a hex's vertical gradient: each RGB value is this much higher at the top of the hex.

The values at the bottom are lower by the same amount.
"""


@dataclass(frozen=True, slots=True)
class MapLayout:
    """The position and scale at which a map is drawn."""

    land: Land
    left: float
    """The x coordinate of the center of the hex in row 0, column 0."""
    top: float
    step: float
    """Distance between the centers of adjacent hexes in a row."""

    @property
    def radius(self) -> float:
        """Distance from a hex's center to its corners."""
        return self.step / math.sqrt(3)

    def middle(self, cell: int) -> Point:
        """Return the center of a hex."""
        row, column = divmod(cell, self.land.size.width)
        return self.left + self.step * (column + row % 2 / 2), self.top + self.step * _ROW * row

    def label_at(self, territory: int) -> Point:
        """Return the position of the label that shows how many dice a territory has."""
        return self.middle(self.land.centres[territory])

    def territory_at(self, x: float, y: float) -> int:
        """Return the territory drawn at the point (x, y), or `SEA` if there is none."""
        size = self.land.size
        row = round((y - self.top) / (self.step * _ROW))
        best, best_distance = SEA, self.radius
        for near in (row - 1, row, row + 1):
            column = round((x - self.left) / self.step - near % 2 / 2)
            if 0 <= near < size.height and 0 <= column < size.width:
                cell = near * size.width + column
                mx, my = self.middle(cell)
                distance = math.hypot(x - mx, y - my)
                if distance < best_distance:
                    best, best_distance = self.land.cells[cell], distance
        return best


@lru_cache(maxsize=16)
def chart(land: Land, box: Box) -> MapLayout:
    """Scale a map to fit `box`, and center it there."""
    width = land.size.width
    cells = [cell for cell, territory in enumerate(land.cells) if territory != SEA]
    spots = [(cell % width + cell // width % 2 / 2, cell // width * _ROW) for cell in cells]
    x0, x1 = min(x for x, _ in spots), max(x for x, _ in spots)
    y0, y1 = min(y for _, y in spots), max(y for _, y in spots)
    step = min(box.width / (x1 - x0 + 1), box.height / (y1 - y0 + 2 / math.sqrt(3)), 56.0)
    x, y = box.middle
    return MapLayout(land, x - step * (x0 + x1) / 2, y - step * (y0 + y1) / 2, step)


def _corners(chart: MapLayout, cell: int, grow: float = 0.0) -> list[Point]:
    """Return a hex's corners, clockwise from the top."""
    x, y = chart.middle(cell)
    radius = chart.radius + grow
    angles = [math.tau * (k / 6 - 0.25) for k in range(6)]
    return [(x + radius * math.cos(angle), y + radius * math.sin(angle)) for angle in angles]


@lru_cache(maxsize=4_096)
def ground(chart: MapLayout, territory: int, colour: Colour) -> Mesh:
    """Return a territory's filled hexes, each with a slight vertical gradient."""
    red, green, blue = colour
    top = min(255, red + _LIGHT), min(255, green + _LIGHT), min(255, blue + _LIGHT), 255
    foot = max(0, red - _LIGHT), max(0, green - _LIGHT), max(0, blue - _LIGHT), 255
    hexes = [
        # Enlarge each hex slightly, so that no background is visible between adjacent hexes.
        polygon(tuple(_corners(chart, cell, 0.35)), top, foot, 0.0)
        for cell, here in enumerate(chart.land.cells)
        if here == territory
    ]
    return merge(*hexes)


@lru_cache(maxsize=1_024)
def outline(chart: MapLayout, territory: int, thick: float, shade: Ink) -> Mesh:
    """Return a territory's outline."""
    return merge(*(stroke(tuple(loop), thick, shade) for loop in loops(chart, territory)))


@lru_cache(maxsize=16)
def shadow(chart: MapLayout) -> Mesh:
    """Return the drop shadow of the land."""
    down = chart.step * 0.2
    moved = MapLayout(chart.land, chart.left, chart.top + down, chart.step)
    cells = [cell for cell, here in enumerate(chart.land.cells) if here != SEA]
    shade = ink((4, 6, 9))
    return merge(*(polygon(tuple(_corners(moved, cell, 1.5)), shade, None, 1.5) for cell in cells))


@lru_cache(maxsize=16)
def bridges(chart: MapLayout) -> Mesh:
    """Return the mesh of the bridges that connect the islands."""
    found = []
    for cells in chart.land.bridges:
        (x0, y0), (x1, y1) = chart.middle(cells[0]), chart.middle(cells[-1])
        part = 0.5 * chart.step / math.hypot(x1 - x0, y1 - y0)
        shore = (x0 + (x1 - x0) * part, y0 + (y1 - y0) * part), (x1 + (x0 - x1) * part, y1 + (y0 - y1) * part)
        for thick, shade in ((0.46, _RAILS), (0.28, _PLANKS)):
            found.append(stroke(shore, thick * chart.step, ink(shade), closed=False))
    return merge(*found)


@lru_cache(maxsize=64)
def thumbnail(chart: MapLayout, colours: tuple[Colour, ...]) -> Mesh:
    """Return a thumbnail of the map, with each territory in its owner's color."""
    thick = max(0.8, chart.step * 0.14)
    grounds = [ground(chart, territory, colour) for territory, colour in enumerate(colours)]
    lines = [outline(chart, territory, thick, ink(CARD)) for territory in range(len(colours))]
    return merge(bridges(chart), *grounds, *lines)


@lru_cache(maxsize=1_024)
def loops(chart: MapLayout, territory: int) -> list[list[Point]]:
    """Return the closed paths that outline a territory. A territory that encloses a lake has several."""
    cells = {cell for cell, here in enumerate(chart.land.cells) if here == territory}
    edges: dict[tuple[int, int], tuple[tuple[int, int], Point]] = {}
    for cell in cells:
        corners = _corners(chart, cell)
        near = _neighbors_by_side(chart.land, cell)
        for side in range(6):
            if near[side] not in cells:
                edges[_corner_id(chart.land, cell, side)] = _corner_id(chart.land, cell, side + 1), corners[side]
    found = []
    while edges:
        first = here = next(iter(edges))
        loop = []
        while True:
            here, point = edges.pop(here)
            loop.append(point)
            if here == first:
                break
        found.append(loop)
    return found


_CORNER_OFFSETS = ((0, -2), (1, -1), (1, 1), (0, 2), (-1, 1), (-1, -1))
"""The (x, y) offsets of a hex's corners from its center: x in half hex widths, y in half hex radii."""


def _corner_id(land: Land, cell: int, corner: int) -> tuple[int, int]:
    """Return a corner's integer coordinates, which are the same for every hex that shares the corner."""
    row, column = divmod(cell, land.size.width)
    across, down = _CORNER_OFFSETS[corner % 6]
    return 2 * column + row % 2 + across, 3 * row + down


def _neighbors_by_side(land: Land, cell: int) -> list[int]:
    """Return the neighboring cell on each of a hex's six sides, or -1 where the grid ends.

    Side k is the edge between corners k and k + 1.
    """
    size = land.size
    row, column = divmod(cell, size.width)
    shift = row % 2
    sides = ((-1, shift), (0, 1), (1, shift), (1, shift - 1), (0, -1), (-1, shift - 1))
    near = []
    inside = set(adjacent(size, cell))
    for down, right in sides:
        other = (row + down) * size.width + column + right
        near.append(other if other in inside and 0 <= column + right < size.width else -1)
    return near
