"""Runs the real-time examples from docs/low-level, each in its own process."""

import re
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, PROGRAM_DEADLINE_S, wait_for
from tests.system.processes.support.example_runner import Terminals

pytestmark = pytest.mark.usefixtures("relaxed_timing")

GUIDES = ROOT / "docs" / "low-level"


def examples(page: str) -> list[str]:
    """Return the Python code blocks of a page."""
    return re.findall(r"```python\n(.*?)```", (GUIDES / page).read_text(encoding="utf-8"), re.DOTALL)


def run_example(page: str, folder: Path, *replaced: tuple[str, str]) -> str:
    """Run a page's only example and return its output. `replaced` lists substitutions, such as shorter delays."""
    (example,) = examples(page)
    for before, after in replaced:
        assert before in example
        example = example.replace(before, after)
    script = folder / "example.py"
    script.write_text(example, encoding="utf-8")
    command = [sys.executable, "-W", "error", str(script)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, check=False)
    assert done.returncode == 0, done.stderr
    assert not done.stderr, done.stderr
    return done.stdout


def test_positions_and_hits_continue_when_the_host_quits(tmp_path):
    printed = run_example("unreliable-messages.md", tmp_path, ("play(players, 2.0)", "play(players, 1.0)"))
    said = re.match(r"others seen by each: (\[.*\]); (\d+) hits counted, (\d+) confirmed to the shooter", printed)
    seen, counted, known = said.groups()
    assert seen == "[2, 2, 2]"
    assert int(counted) >= int(known) > 5


@pytest.mark.parametrize("crash_after_s", ["0.001", *long("0.0", "1.0")])
def test_a_sword_is_bought_exactly_once_regardless_of_when_the_game_crashes(tmp_path, crash_after_s):
    printed = run_example(
        "exactly-once-requests.md", tmp_path, ("move_on_after(0.001)", f"move_on_after({crash_after_s})")
    )
    assert printed == "Ben has sword 1, and 1 was sold\n"


def test_new_rules_take_effect_once_every_member_has_updated(tmp_path):
    page = (GUIDES / "rolling-upgrades.md").read_text(encoding="utf-8")
    [expected] = re.findall(r"It prints:\n\n```\n(.*?)```", page, re.DOTALL)
    assert run_example("rolling-upgrades.md", tmp_path) == expected


def test_the_host_refuses_another_game_a_third_player_and_a_latecomer(tmp_path):
    page = (GUIDES / "joining.md").read_text(encoding="utf-8")
    [expected] = re.findall(r"It prints:\n\n```\n(.*?)```", page, re.DOTALL)
    assert run_example("joining.md", tmp_path) == expected


def test_three_counters_over_tcp_continue_when_the_host_is_killed(tmp_path):
    for name, text in zip(("tcp.py", "play.py"), examples("custom-transport.md"), strict=True):
        (tmp_path / name).write_text(text, encoding="utf-8")
    with closing(Terminals(tmp_path / "play.py")) as programs:
        programs.start()
        ticket = programs.expect(0, "^failover1-.*")[0]
        programs.start(ticket)
        programs.start(ticket)
        host, match = programs.expect_any(r"^(\d+) .*host, failures tolerated: 1$")
        programs.skip_lines()
        survivors = programs.kill(programs.running[host].pid)
        assert len(survivors) == 2
        programs.expect_any("host")
        programs.skip_lines()
        for other in survivors:
            wait_for(lambda other=other: int(programs.expect(other, r"^\d+")[0]) > int(match[1]) + 5)


def test_asyncio_counters_continue_when_the_host_receives_sigterm(tmp_path, observer):
    script = tmp_path / "counter.py"
    script.write_text(examples("asyncio.md")[0], encoding="utf-8")
    with closing(Terminals(script)) as programs:
        programs.start(str(tmp_path / "ada.db"))
        ticket = programs.expect(0, "^failover1-.*")[0]
        for number, name in enumerate(("ben", "cyn"), 1):
            programs.start(str(tmp_path / f"{name}.db"), ticket)
            programs.expect(number, r"^\d+$")  # the ticket lists only Ada, so both must join before she exits
        observer.wait_for_host()
        assert programs.running[0].stop(signal.SIGTERM) == 0
        programs.expect_any("^(ben|cyn) hosts$")
        programs.skip_lines()
        for other in (1, 2) * 3:
            programs.expect(other, r"^\d+$")


def run_block(page: str, number: int, folder: Path) -> list[str]:
    """Run one of a page's code blocks and return the lines that it prints."""
    script = folder / f"block{number}.py"
    script.write_text(examples(page)[number], encoding="utf-8")
    done = subprocess.run(
        [sys.executable, "-W", "error", str(script)],
        capture_output=True,
        text=True,
        timeout=PROGRAM_DEADLINE_S,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return done.stdout.splitlines()


def test_the_built_in_state_machine_examples_print_the_expected_output(tmp_path):
    assert run_block("built-in-state-machines.md", 0, tmp_path) == ["7 {'left': 7, 'purses': {'ann': 3}}"]
    assert run_block("built-in-state-machines.md", 1, tmp_path) == [
        "ann reads what she wrote: 5",
        "bob's view may lag, but latest() does not: {'coins': 5}",
        "the seat is bob's: True",
        "and is not ann's: False",
        "bob buys a hat and ann gets too poor",
        "all or nothing: True",
        "Change(key='coins', before=ABSENT, after=2)",
        "Change(key='hats', before=ABSENT, after=1)",
        "Change(key='last', before=ABSENT, after='bob')",
    ]
    *done, last = run_block("built-in-state-machines.md", 2, tmp_path)
    assert sorted(line.split(" does ")[1] for line in done) == [f"{{'number': {number}}}" for number in range(6)]
    assert last == "all is done"
    assert run_block("built-in-state-machines.md", 3, tmp_path) == [
        "7 [Change(key='score', before=ABSENT, after=7)]",
        "sweep",
        "None",
    ]


def test_the_determinism_example_detects_its_nondeterministic_state_machine(tmp_path):
    well, *found = run_block("testing.md", 2, tmp_path)
    assert re.match(r"101 commands matched in two processes; 15 snapshots restored, 15 chunks, slowest", well)
    assert found[0] == "command 1 (b'open' from member 0): the reply differs between two processes"
    assert "PYTHONHASHSEED=1: b'a coin for open beside " in found[1]
    assert found[1].split(": ")[1] != found[2].split(": ")[1]
