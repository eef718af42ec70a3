"""Tests that storage files written by released versions still open with all their data."""

import shutil

import pytest

import failover
from failover.machines import open_dictionary
from tests.support.paths import RELEASED_DATA
from tests.unit.api.programs.make_storage import CONTENT
from tests.unit.storage.programs.make_golden import FILE, Sayings

STORAGES = sorted(RELEASED_DATA.glob("storage-*.db"))


@pytest.mark.parametrize("stored", STORAGES, ids=lambda path: path.stem)
async def test_a_storage_file_from_a_released_version_resumes(stored, tmp_path):
    shutil.copyfile(stored, tmp_path / "game.db")
    for expected in (CONTENT, CONTENT | {"new": "today"}):
        storage = failover.SqliteStorage(tmp_path / "game.db", machine=lambda: None)
        async with open_dictionary(storage=storage, bind="127.0.0.1") as board:
            assert dict((await board.latest()).items()) == expected
            assert [invite.uses for invite in board.member.invites()] == [3]
            await board.set("new", "today")


async def test_a_member_resumes_from_the_golden_file(tmp_path):
    """The member is one of two voters and runs alone, so it loads its state but cannot become host."""
    golden = shutil.copyfile(FILE, tmp_path / "game.db")
    async with failover.open_member(Sayings(), storage=golden, bind="127.0.0.1") as member:
        status = member.status()
        assert (status.last_log_index, status.snapshot_index, status.term) == (23, 17, 7)
        assert [info.name for info in status.members] == ["Bob", "Ada"] and member.state == 3
        assert not member.is_host
