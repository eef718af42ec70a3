from collections import Counter

import pytest

from demo_game.rules.balance import seed_number
from demo_game.rules.land import CONTINENTS, ISLANDS, RING, SEA, SIZES, Land, Size, adjacent, grow


def reached(land: Land) -> set[int]:
    found, todo = {0}, [0]
    while todo:
        for other in land.neighbours[todo.pop()]:
            if other not in found:
                found.add(other)
                todo.append(other)
    return found


@pytest.mark.slow
@pytest.mark.parametrize("size", SIZES, ids=lambda size: size.name)
def test_every_map_is_connected_and_has_territories_of_similar_size(size: Size) -> None:
    for number in range(20):
        land = grow(seed_number(number), size)
        cells = Counter(territory for territory in land.cells if territory != SEA)
        assert sorted(cells) == list(range(size.territories))
        assert min(cells.values()) >= 6 and max(cells.values()) <= 13
        assert len(reached(land)) == size.territories
        for territory, near in enumerate(land.neighbours):
            assert territory not in near and list(near) == sorted(near)
            assert all(territory in land.neighbours[other] for other in near)
            assert land.cells[land.centres[territory]] == territory


@pytest.mark.parametrize("size", SIZES, ids=lambda size: size.name)
def test_adjacency_is_symmetric_and_inner_cells_have_six_neighbors(size: Size) -> None:
    for cell in range(size.width * size.height):
        near = list(adjacent(size, cell))
        assert len(near) == len(set(near))
        assert all(cell in adjacent(size, other) for other in near)
        row, column = divmod(cell, size.width)
        if 0 < row < size.height - 1 and 0 < column < size.width - 1:
            assert len(near) == 6


def test_seeds_give_different_maps() -> None:
    assert len({grow(seed_number(n), SIZES[0]).cells for n in range(10)}) == 10


def joined_cells(size: Size, start: int, among: set[int]) -> set[int]:
    found, todo = {start}, [start]
    while todo:
        fresh = (set(adjacent(size, todo.pop())) & among) - found
        found |= fresh
        todo.extend(fresh)
    return found


@pytest.mark.parametrize("number", range(12))
def test_ring_map_encloses_a_lake(number: int) -> None:
    land = grow(seed_number(number), RING)
    water = {cell for cell, territory in enumerate(land.cells) if territory == SEA}
    lake = joined_cells(RING, RING.height // 2 * RING.width + RING.width // 2, water)
    assert len(lake) > 60 and 0 not in lake


@pytest.mark.slow
@pytest.mark.parametrize(("size", "islands", "fewest"), [(CONTINENTS, 2, 2), (ISLANDS, 5, 4)])
def test_islands_are_separate_and_connected_by_bridges(size: Size, islands: int, fewest: int) -> None:
    for number in range(12):
        land = grow(seed_number(number), size)
        left = {cell for cell, territory in enumerate(land.cells) if territory != SEA}
        count = 0
        while left:
            left -= joined_cells(size, min(left), left)
            count += 1
        assert count == islands and len(land.bridges) >= fewest
        for first, *water, last in land.bridges:
            assert 1 <= len(water) <= 2 and all(land.cells[cell] == SEA for cell in water)
            assert land.cells[last] in land.neighbours[land.cells[first]]
