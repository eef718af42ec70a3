"""Plays the room games of the quickstart, the tutorial, the guides and docs/examples on real processes."""

import itertools
import re
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.readme import blocks, released_blocks
from tests.support.releases import PREVIOUS
from tests.support.waiting import DEADLINE_S, PROGRAM_DEADLINE_S
from tests.system.processes.support.example_runner import Terminals

pytestmark = pytest.mark.usefixtures("relaxed_timing", "rooms_folder")

EXAMPLES = ROOT / "docs" / "examples"


@pytest.fixture
def terminals(monkeypatch, tmp_path):
    monkeypatch.setenv("PYTHONUNBUFFERED", "1")
    started = []

    def start(script: Path | str) -> Terminals:
        if isinstance(script, str):
            text, script = script, tmp_path / f"game{len(started)}.py"
            script.write_text(text, encoding="utf-8")
        started.append(Terminals(script))
        return started[-1]

    yield start
    for each in started:
        each.close()


def find_secret(game: Terminals, number: int) -> str:
    """Win a round of the guessing game, and return the event that lists the winners."""
    low, high = 1, 100
    while True:
        game.type(number, str(guess := (low + high) // 2))
        answer = game.expect(number, "Higher|Lower|Correct.*")[0]
        if answer.startswith("Correct"):
            return answer
        low, high = (guess + 1, high) if answer == "Higher" else (low, guess - 1)
        assert low <= high


def test_the_guessing_game_keeps_its_secret_when_the_host_is_killed(terminals, observer):
    game, names = terminals(readme.GUESS), ["Ada", "Ben", "Cyn"]
    code = game.enter_all(*names)

    assert find_secret(game, 0).endswith(": Ada")
    host = observer.wait_for_host()
    survivor, _ = game.kill(host.pid)
    assert find_secret(game, survivor).endswith(f": Ada, {names[survivor]}")
    game.enter(host.name, code)
    assert find_secret(game, 3).endswith(f": Ada, {names[survivor]}, {host.name}")
    assert game.running[3].finish() == 0


def test_a_game_without_guests_opens_no_tcp_port_and_imports_no_http_code(terminals):
    prefixes = ("failover.http", "failover.rooms.guests", "segno")
    report = f"print('Imported: ' + str([name for name in list(sys.modules) if name.startswith({prefixes})]))"
    game = terminals(readme.guess_with(on_word=f"import sys; {report}"))
    game.enter("Ada")
    game.type(0, "0")
    game.expect(0, "Higher")
    process = psutil.Process(game.running[0].pid)
    assert process.net_connections("udp") and not process.net_connections("tcp")
    game.type(0, "report")
    assert game.expect(0, r"Imported: (\[.*?\])")[1] == "[]"


@pytest.mark.long
def test_tic_tac_toe_continues_when_the_host_is_killed(terminals, observer):
    game, names = terminals(EXAMPLES / "tic_tac_toe.py"), ["Ada", "Ben", "Cyn"]
    code = game.enter_all(*names)
    game.expect(0, "1 2 3")
    game.type(1, "5")
    game.expect(1, "It is not your turn")
    game.type(0, "1")
    game.expect(1, "X 2 3")
    killed = game.kill_host(observer)
    game.enter(names[killed], code)
    game.expect(3, "X 2 3")
    ada, ben, cyn = (3 if number == killed else number for number in range(3))
    for player, cell, row in ((ben, 4, "O 5 6"), (ada, 2, "X X 3"), (ben, 5, "O O 6")):
        game.type(player, str(cell))
        game.expect(cyn, row)
    game.type(ada, "3")
    for number in (ada, ben, cyn):
        game.expect(number, "Ada wins")
        assert game.running[number].wait(DEADLINE_S) == 0


@pytest.mark.long
def test_the_quiz_keeps_its_points_and_its_timer_when_the_host_is_killed(terminals, observer):
    """A question lasts an hour here, so the remaining time can only rise if the timer restarts."""
    source = (EXAMPLES / "quiz.py").read_text(encoding="utf-8")
    game = terminals(source.replace("SECONDS_PER_QUESTION = 30", "SECONDS_PER_QUESTION = 3600"))
    code = game.enter_all("Ada", "Ben")
    game.expect(1, r"7 \* 8")
    game.type(1, "56")
    game.expect(0, r"\{'Ben': 1\} Which planet")
    for number in itertools.count(2):  # each newcomer shows how much time is left
        game.enter("Cyn", code)
        if int(game.expect(number, r"planet.*\((\d+) s left")[1]) <= 3596:
            break
        game.kill(game.running[number].pid)
    killed = game.kill_host(observer)
    survivor = 0 if killed == 1 else 1
    game.expect(survivor, "is now the host")
    game.enter("Dev", code)
    assert int(game.expect(number + 1, r"\{'Ben': 1\} Which planet.*\((\d+) s left")[1]) <= 3598
    game.type(number + 1, " JUPITER ")
    game.expect(survivor, r"\{'Ben': 1, 'Dev': 1\} How many bits")


@pytest.fixture
def tutorial(tmp_path):
    """The tutorial's files, as a reader has them after the last step."""
    rules, test, loop, additions = blocks("docs/rooms/tutorial.md")
    for name, text in {"bids.py": f"{rules}\n{additions}", "test_bids.py": test, "play.py": loop}.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    return tmp_path


def run(folder: Path, *arguments: str) -> str:
    command = [sys.executable, *arguments]
    done = subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=PROGRAM_DEADLINE_S, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def test_the_tutorial_game_is_played_to_the_end_after_its_host_is_killed(tutorial, terminals, observer):
    assert "1 passed" in run(tutorial, "-m", "pytest", "-p", "no:cacheprovider")
    rules = tutorial / "bids.py"  # no round may time out on a busy computer
    rules.write_text(rules.read_text(encoding="utf-8").replace(", 30)", ", 3600)"), encoding="utf-8")
    game = terminals(tutorial / "play.py")
    game.enter_all("Ada", "Ben", "Cyn")
    for number in range(3):
        game.type(number, "/ready")
    game.expect(2, "The match has started")
    survivors = sorted({0, 1, 2} - {game.kill_host(observer)})
    for card in range(1, 6):
        for number in survivors:
            game.expect(number, rf"Bid one of \[{card}\b")
            game.type(number, str(card))
    first, second = (game.expect(number, r"Winners: (\w[\w, ]*)$")[1] for number in survivors)
    assert first == second


def samples(*names):
    """Yield each program of these pages that is followed by its output."""
    for name in names:
        page = (ROOT / f"docs/{name}.md").read_text(encoding="utf-8")
        for number, sample in enumerate(
            re.findall(r"```python\n((?:(?!```).)*)```\n\n```\n(.*?)```", page, re.DOTALL)
        ):
            yield pytest.param(*sample, id=f"{Path(name).name}-{number}")


GUIDES = (
    "games/saved-games",
    "rooms/asyncio",
    "rooms/bots",
    "rooms/joining",
    "rooms/lobby-and-events",
    "rooms/own-classes",
    "rooms/real-time",
    "rooms/testing",
    "rooms/updating",
)


@pytest.mark.parametrize(("program", "output"), list(samples(*GUIDES)))
def test_the_guide_prints_what_it_shows(tutorial, program, output, monkeypatch):
    monkeypatch.setenv("PYGAME_HIDE_SUPPORT_PROMPT", "1")
    (tutorial / "model.py").write_text(blocks("docs/rooms/own-classes.md")[0], encoding="utf-8")
    (tutorial / "sticks.py").write_text(blocks("docs/rooms/lobby-and-events.md")[0], encoding="utf-8")
    assert run(tutorial, "-W", "error", "-c", program) == output


TALLY = Path(__file__).parent / "programs" / "tally_room.py"


def take_turns(game, numbers, move, first, count):
    for total, number in zip(range(first, first + count), itertools.cycle(numbers)):
        game.type(number, move)
        game.expect(number, f"^{move} {total}$")


def shared_state(game, numbers):
    for number in numbers:
        game.type(number, "show")
    (state,) = {game.expect(number, "State: (.*)")[1] for number in numbers}
    assert state.startswith("True"), "the members' states differ"
    return state


@pytest.mark.long
def test_rules_can_be_slow_and_not_deterministic_and_survive_a_killed_host(terminals, observer, monkeypatch):
    game, code = terminals(TALLY), []
    for number, name in enumerate(["Ada", "Ben", "Cyn"]):
        monkeypatch.setenv("PYTHONHASHSEED", str(number + 1))
        game.start(name, *code)
        code = [game.expect(number, r"Room code: (\S+)")[1]]
        if number == 0:
            game.type(0, "ready")
            game.expect(0, "None")
    take_turns(game, range(3), "scramble", 1, 20)
    take_turns(game, [1], "dawdle", 1, 1)  # if this moved the host role, every host would fail at it in turn
    before = shared_state(game, range(3))
    survivors = game.kill(observer.wait_for_host().pid)
    take_turns(game, survivors, "scramble", 21, 20)
    assert shared_state(game, survivors).startswith(before[:-1])


@pytest.mark.long
@pytest.mark.parametrize("release", [PREVIOUS])
def test_a_room_with_a_released_member_works_and_switches_when_it_updates(terminals, start_old):
    game = terminals(TALLY)
    start_old(game, "Ada")
    code = game.expect(0, r"Room code: (\S+)")[1]
    game.type(0, "ready")
    game.expect(0, "None")
    for number, name in ((1, "Ben"), (2, "Cyn")):
        game.start(name, code)
        game.expect(number, "Room code")
    start_old(game, "Dev", code)
    game.expect(3, "Room code")
    take_turns(game, range(4), "roll", 1, 40)
    before = shared_state(game, range(4))
    assert game.running[0].finish() == 0
    take_turns(game, (1, 2, 3), "roll", 41, 40)
    shared_state(game, (1, 2, 3))
    assert game.running[3].finish() == 0
    for number, name in ((4, "Ada"), (5, "Dev")):
        game.start(name, code)
        game.expect(number, "Room code")
    take_turns(game, (1, 2, 4, 5), "roll", 81, 40)
    start_old(game, "Eve", code)
    game.expect(6, "Room code")
    take_turns(game, (1, 2, 4, 5), "scramble", 1, 40)
    assert shared_state(game, (1, 2, 4, 5)).startswith(before.partition("]")[0])


@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("is_newest_released", [False, True])
def test_two_who_resume_without_the_last_player_continue_together(
    terminals, start_old, release, is_newest_released
):
    game = terminals(*released_blocks(release, "docs/rooms/quickstart.md"))

    def enter(name, code, *, is_released):
        start_old(game) if is_released else game.start()
        game.type(len(game.running) - 1, f"{name}\n{code}")

    code = game.enter_all("Ada", "Ben")
    enter("Cyn", code, is_released=is_newest_released)
    game.expect(2, "^Code")
    for number in (1, 2, 0):
        find_secret(game, number)
        assert game.running[number].finish() == 0

    enter("Ben", code, is_released=False)
    enter("Cyn", code, is_released=is_newest_released)
    for number in (3, 4):
        game.expect(number, "/alone")
    game.type(3, "/alone")
    assert find_secret(game, 3).endswith(": Ben, Cyn, Ben")
    assert find_secret(game, 4).endswith(": Ben, Cyn, Ben, Cyn")


@pytest.mark.long
@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("is_host_released", [False, True])
def test_a_player_returns_to_a_game_in_which_only_a_late_joiner_is_left(terminals, start_old, is_host_released):
    game = terminals(TALLY)
    ticket = game.gather("Ada")
    game.type(0, "ready")
    game.expect(0, "None")
    for number, name in ((1, "Ben"), (2, "Cyn")):  # each takes over from the previous player
        if is_host_released:
            start_old(game, name, ticket)
        else:
            game.start(name, ticket)
        ticket = game.expect(number, r"Room code: (\S+)")[1]
        take_turns(game, (number,), "roll", 20 * number - 19, 20)
        game.running[number - 1].stdin.close()
        assert game.running[number - 1].wait(DEADLINE_S) == 0
    game.start("Ada", ticket)
    take_turns(game, (3, 2), "roll", 41, 2)
    shared_state(game, (2, 3))
