"""Every later version must read an existing storage file exactly as it was written.

make_golden.py writes `data/golden.db`. A failure here means that players who update would lose their games.
"""

import json
import shutil
from pathlib import Path

import pytest

from failover.net.secrets import Secrets
from failover.raft.membership import Membership
from failover.state.log_records import ACTIONS, RECORDS, SystemCommand
from failover.storage.inspection import inspect_storage
from failover.storage.sqlite import SqliteStorage
from tests.unit.storage.programs.make_golden import (
    FILE,
    PLACE,
    SAYS,
    golden_log,
    read_contents,
    says,
    write,
)


@pytest.fixture
def golden(path):
    shutil.copyfile(FILE, path)
    return path


def found_in(path: Path) -> object:
    storage = SqliteStorage(path, machine=lambda: None)
    found = json.loads(json.dumps(read_contents(storage)))
    storage.close()
    return found


def test_the_golden_file_still_reads_as_expected(golden):
    assert found_in(golden) == json.loads(SAYS.read_text(encoding="utf-8"))


def test_a_regenerated_file_has_the_same_contents_as_the_golden_file(golden, tmp_path):
    """A failure means that the generator no longer matches the file. Run make_golden.py and review the diff."""
    write(tmp_path / "fresh.db")
    assert found_in(tmp_path / "fresh.db") == found_in(golden)


def test_reading_the_golden_file_twice_gives_the_same_result(golden):
    assert found_in(golden) == found_in(golden)


def test_incarnations_continue_from_the_golden_file(golden):
    storage = SqliteStorage(golden, machine=lambda: None)
    assert storage.begin_incarnation(5) == (1_700_000_000_123, 1_700_000_000_124)
    storage.close()


def test_the_golden_log_covers_every_record_kind_and_membership_field():
    entries = list(golden_log())
    records = [RECORDS.decode_untrusted(entry.command) for entry in entries if entry.command]
    actions = [ACTIONS.decode_untrusted(each.action) for each in records if isinstance(each, SystemCommand)]
    assert {type(each) for each in records} == set(RECORDS.kinds.values())
    assert {type(each) for each in actions} == set(ACTIONS.kinds.values())
    for part in Membership.__dataclass_fields__:
        assert any(entry.membership and getattr(entry.membership, part) for entry in entries), part


def test_the_golden_file_can_be_inspected(golden):
    found = inspect_storage(golden)
    assert (found.first, found.last, found.snapshot.last_index, found.incarnation) == (
        11,
        23,
        17,
        1_700_000_000_123,
    )
    assert found.place == "elsewhere" and set(found.notes) == {"cluster", "port", "ticket", "met"}


def test_the_comparison_includes_every_field_by_name():
    assert says(Secrets(1, b"p" * 32, b"g" * 32)) == {"version": 1, "psk": "70" * 32, "entry_key": "67" * 32}
    assert says(PLACE)["file"] == 262_145
