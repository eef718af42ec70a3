"""Tests that storage files written by released versions still open with all their data."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

import failover
from failover.machines import open_dictionary
from tests.unit.api.programs.make_storage import CONTENT

STORAGES = sorted((Path(__file__).parent / "data").glob("storage-*.db"))


@pytest.mark.parametrize("stored", STORAGES, ids=lambda path: path.stem)
async def test_a_storage_file_from_a_released_version_resumes(stored, tmp_path):
    shutil.copyfile(stored, tmp_path / "game.db")
    for expected in (CONTENT, CONTENT | {"new": "today"}):
        storage = failover.SqliteStorage(tmp_path / "game.db", machine=lambda: None)
        async with open_dictionary(storage=storage, bind="127.0.0.1") as board:
            assert dict((await board.latest()).items()) == expected
            assert [invite.uses for invite in board.member.invites()] == [3]
            await board.set("new", "today")
