"""The samples of the previous release's README work with the current library, also beside that release."""

import os
import re
import subprocess
from contextlib import closing

import pytest

from tests.support.paths import ROOT
from tests.support.readme import blocks, released_blocks
from tests.support.releases import PREVIOUS
from tests.support.waiting import wait_for
from tests.system.processes.support.example_runner import Terminals

pytestmark = pytest.mark.usefixtures("relaxed_timing")


@pytest.fixture
def enter(monkeypatch, released, tmp_path):
    """Return a function that starts a player of a terminal game, with the released or the current library."""
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")

    def enter(games, name, answer="", *, is_released=False):
        with monkeypatch.context() as patch:
            patch.setenv("FAILOVER_ROOMS", str(tmp_path / name))
            if is_released:
                patch.setenv("PYTHONPATH", str(released), prepend=os.pathsep)
            return games.enter(name, answer)

    return enter


def save(folder, **sources):
    for name, source in sources.items():
        (folder / f"{name}.py").write_text(source, encoding="utf-8")
    return folder / "game.py"


def numbers(label, *programs):
    return [int(each) for program in programs for each in re.findall(rf"{label} (\d+)\n", program.output)]


@pytest.mark.parametrize("release", [PREVIOUS])
def test_the_launched_client_survives_a_released_host_who_then_upgrades(release, enter, observer, tmp_path):
    server, client, play, _ = released_blocks(release, "README.md")
    with closing(Terminals(save(tmp_path, server=server, client=client, game=play))) as games:
        code = enter(games, "Ada", is_released=True)
        for name in ("Ben", "Cyn"):
            enter(games, name, code)
        _, *survivors = games.running.values()
        wait_for(lambda: all(len(numbers("Gold:", each)) > 3 for each in survivors), "some gold")
        assert games.kill_host(observer) == 0
        for survivor in survivors:
            survivor.expect("(?s)is now the host.*Gold.*Gold")
            gold = numbers("Gold:", survivor)
            assert gold == sorted(gold)
        enter(games, "Ada", "1")
        ada, *_, upgraded = games.running.values()
        gold = wait_for(lambda: numbers("Gold:", upgraded), lambda: upgraded.output)
        assert gold[0] >= numbers("Gold:", ada)[-1]


@pytest.mark.long
@pytest.mark.parametrize("release", [PREVIOUS])
def test_the_trio_server_survives_a_released_host(release, enter, observer, tmp_path):
    *_, game = released_blocks(release, "README.md")
    with closing(Terminals(save(tmp_path, game=game))) as games:
        code = enter(games, "Ada", is_released=True)
        for name in ("Ben", "Cyn"):
            enter(games, name, code)
        games.expect(0, "Turn 3")
        games.kill_host(observer)
        ada, *survivors = games.running.values()
        continued = wait_for(lambda: numbers("Turn", *survivors), "the next turn")
        assert min(continued) - numbers("Turn", ada)[-1] in (1, 2), "one save may be in flight"


@pytest.mark.usefixtures("released")
@pytest.mark.parametrize("release", [PREVIOUS])
def test_every_sample_of_the_previous_manual_is_still_in_the_manual(release):
    """The tests run today's samples. If you change one, also run the released one, and then list it here."""

    def git(*arguments):
        return subprocess.check_output(["git", *arguments], cwd=ROOT, encoding="utf-8").splitlines()

    files = git("ls-tree", "-r", "--name-only", release, "README.md", "docs")
    pages = [each for each in files if each.endswith(".md") and "reference/api" not in each]
    samples = [(page, sample) for page in pages for sample in released_blocks(release, page)]
    assert len(samples) > 50
    assert [page for page, sample in samples if sample not in blocks(page)] == [
        "docs/hosting/in-process.md",  # `gold.py`, which test_hosting_guide.py runs
        "docs/hosting/server-script.md",  # `join`, which test_script_guide.py runs
    ]
    assert git("diff", "--name-only", "--diff-filter=DM", release, "--", "docs/examples", ":!*.md") == [
        "docs/examples/bumpers/socket_network.py",  # which test_bumpers.py runs
    ]
