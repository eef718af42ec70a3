"""Live players match a table's entries by position, unless an entry's labels have moved."""

import pytest

from failover import WrongVersion
from failover.rooms.rules.migration import check_readable
from tests.unit.worlds.test_saved_constants import Program, table

WEAPONS = "D1 S3 S9 B7"


@pytest.fixture
def player(monkeypatch):
    return lambda entries, index: Program(monkeypatch, table(f"cards({entries!r})", index))


@pytest.mark.parametrize(
    ("ours", "held", "theirs", "expected"),
    [
        pytest.param(WEAPONS, 1, "B6 D1 S3 S9", 2, id="a dagger has the position of one of two swords"),
        pytest.param(WEAPONS, 2, "D1 S3 B6 S9", 3, id="a bow has the position of the other"),
        pytest.param(WEAPONS, 1, "D1 S9 S18 B7", 1, id="only numbers differ"),
        pytest.param(WEAPONS, 1, "B6 S9 S3 D1", 1, id="only other entries' labels have moved"),
        pytest.param(WEAPONS, 1, "D1 X4 S9 B7", 1, id="new labels, while the other sword stays"),
    ],
)
def test_a_peer_finds_the_entry(player, ours, held, theirs, expected):
    saved = player(ours, held).save()
    peer = player(theirs, expected)
    assert peer.schema.load(saved)[0] is peer.held


@pytest.mark.parametrize("theirs", ["B7 D1 S4 S9", "B6 D1 S3 S3"], ids=["no equal entry", "two equal entries"])
def test_a_peer_is_refused_unless_one_entry_has_the_contents_of_a_moved_one(player, theirs):
    saved = player(WEAPONS, 1).save()
    with pytest.raises(WrongVersion, match="same release"):
        check_readable(player(theirs, 0).schema, saved, is_from_peer=True)
