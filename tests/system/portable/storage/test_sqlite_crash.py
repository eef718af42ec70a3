"""Killing a process at any moment loses no acknowledged write and leaves no partial one."""

import os
import random
import subprocess

import pytest

from demo_game.showcase.process_end import interpreter, interpreter_environment
from failover.storage.sqlite import SqliteStorage
from tests.support.tiers import long

# Each round truncates, appends and updates the hard state, and some also snapshot and compact. Both the entries
# and the hard state use the round number as their term, so a partial round would be visible. The writer prints the
# number once `write` has returned.
WRITER = """
import os, sys
from failover.ids import ClusterId, LogIndex, MemberId, Term
from failover.raft.effects import HardState, SnapshotMeta, Write
from failover.raft.membership import Membership
from failover.raft.messages import Entry
from failover.storage.sqlite import SqliteStorage

storage = SqliteStorage(sys.argv[1])
stored = storage.load()
round_, last = stored.hard_state.term, stored.entries[-1].index if stored.entries else 0
if not stored.entries and stored.snapshot:
    last = stored.snapshot.last_index
floor = stored.snapshot.last_index if stored.snapshot else 0
membership = Membership(frozenset({MemberId(b"m" * 32)}))
os.write(1, b"ready\\n")
while True:
    round_ += 1
    keep = max(floor, last - round_ % 3)
    entries = tuple(
        Entry(LogIndex(index), Term(round_), b"%d" % round_ * (round_ % 700))
        for index in range(keep + 1, keep + 5)
    )
    last = keep + 4
    hard_state = HardState(Term(round_), MemberId(b"%032d" % round_), float(round_))
    storage.write((Write(round_, hard_state, LogIndex(keep + 1), entries),))
    os.write(1, b"%d %d\\n" % (round_, last))
    if round_ % 5 == 0:
        meta = SnapshotMeta(LogIndex(last), Term(round_), membership, LogIndex(0))
        text = b"%d." % round_
        storage.save_snapshot(meta, [text * 200_000], replaces_log=round_ % 2 == 0)
        floor = last
        storage.write((Write(round_, compact_to=LogIndex(max(0, last - 6))),))
"""


def start(script: str, path) -> subprocess.Popen[bytes]:
    """Start the interpreter itself. On Windows, killing a virtual environment's launcher ends it only later."""
    environment = os.environ | interpreter_environment()
    return subprocess.Popen([interpreter(), "-c", script, str(path)], env=environment, stdout=subprocess.PIPE)


def run_until_killed(path, dice: random.Random) -> list[tuple[int, int]]:
    """Run the writer for a random time, kill it, and return the (round, last index) pairs that it acknowledged."""
    with start(WRITER, path) as child:
        assert child.stdout is not None
        assert child.stdout.readline() == b"ready\n"
        # Reading a random number of lines and then spinning briefly places the kill anywhere in a round, however
        # fast the computer is.
        lines = [child.stdout.readline() for _ in range(dice.randint(1, 40))]
        spin = dice.randint(0, 40_000)
        while spin:
            spin -= 1
        child.kill()
        lines += child.stdout.read().splitlines()
    return [(int(line.split()[0]), int(line.split()[1])) for line in lines if line]


def check(path, acknowledged: list[tuple[int, int]]) -> None:
    storage = SqliteStorage(path)
    stored = storage.load()
    round_ = stored.hard_state.term
    last_acknowledged, last_index = acknowledged[-1]
    assert round_ in (last_acknowledged, last_acknowledged + 1), "only the unacknowledged round may be in doubt"
    if stored.entries:
        assert stored.entries[-1].term == round_, "the hard state and the entries must be from the same round"
        for entry in stored.entries:
            assert entry.command == b"%d" % entry.term * (entry.term % 700)
    if round_ == last_acknowledged:
        reached = stored.entries[-1].index if stored.entries else stored.snapshot.last_index
        assert reached == last_index
    assert stored.hard_state.voted_for == b"%032d" % round_
    if stored.snapshot:
        taken_in = stored.snapshot.last_term
        assert b"".join(storage.read_snapshot()) == b"%d." % taken_in * 200_000
    storage.close()


@pytest.mark.parametrize("seed", [0, *long(*range(1, 6))])
def test_acknowledged_writes_survive_a_kill_at_any_moment(tmp_path, seed):
    path = tmp_path / "game.db"
    dice = random.Random(seed)
    for _ in range(3):
        acknowledged = run_until_killed(path, dice)
        check(path, acknowledged)


def test_a_kill_during_creation_leaves_a_valid_file_or_none(tmp_path):
    """The file gets its final name only when it is complete, so any file with that name can be opened."""
    script = "import sys; from failover.storage.sqlite import SqliteStorage\nprint('go', flush=True)\n"
    script += "for number in range(10_000): SqliteStorage(f'{sys.argv[1]}/{number}.db').close()"
    with start(script, tmp_path) as child:
        assert child.stdout is not None
        child.stdout.readline()
        while not any(name.startswith("5.db") for name in os.listdir(tmp_path)):
            with pytest.raises(subprocess.TimeoutExpired):
                child.wait(0.001)
        child.kill()
    made = [name for name in os.listdir(tmp_path) if name.endswith(".db")]
    assert made
    for name in made:
        SqliteStorage(tmp_path / name).close()
