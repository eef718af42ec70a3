"""A program that opens a storage file of a newer version."""

from pathlib import Path

import pytest

from failover.errors import WrongVersion
from tests.support.tally import member
from tests.support.waiting import until
from tests.unit.state.support.versioned_tally import Rules


async def test_an_older_program_leaves_a_newer_storage_file_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "game.db"
    async with member(Rules(1, 2), storage=path, create=True) as founder:
        await founder.request(b"x")
    before = path.read_bytes()
    with pytest.raises(WrongVersion, match="uses rules version 2, but this program supports version 1"):
        async with member(Rules(1, 1), storage=path):
            pass
    assert path.read_bytes() == before
    async with member(machine := Rules(1, 3), storage=path) as again:
        await until(lambda: again.status().version == 3)
        await again.request(b"y")
    assert machine.items == ["to 2", "x by 2", "to 3", "y by 3"]
