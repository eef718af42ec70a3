"""A type checker infers the type of a game's state, and catches mistakes such as a misspelled option."""

import importlib.util
import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import readme
from tests.support.paths import ROOT

GAME = """
from collections.abc import Iterable, Iterator

import failover


class Counter:
    total = 0

    def apply(self, command: bytes, context: failover.Context) -> bytes:
        return b""

    def view(self) -> int:
        return self.total

    def snapshot(self) -> Iterator[bytes]:
        yield b""

    def restore(self, chunks: Iterable[bytes]) -> None:
        self.total = 0

    def digest(self) -> bytes:
        return b"1234"


class TextReply(Counter):
    def apply(self, command: bytes, context: failover.Context) -> str:  # type: ignore[override]
        return ""


async def serve(host: failover.Host) -> None:
    async for request in host.requests():
        await request.propose("text")


def show(member: failover.Member) -> None:
    reveal_type(member.state)


member = failover.start_member(Counter(), create=True, serve=serve)
reveal_type(member.state)
failover.start_member(Counter(), craete=True)
failover.start_member(TextReply(), create=True)
reveal_type(failover.rooms.InvalidMove("no"))
reveal_type(failover.hosting.HostUnavailable("no"))
failover.roms
"""


@pytest.mark.slow  # mypy reads the whole library
def test_mypy_infers_the_state_type_and_reports_mistakes(tmp_path):
    game = tmp_path / "game.py"
    game.write_text(GAME, encoding="utf-8")
    root = ROOT
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", str(root / ".mypy_cache"), str(game)]
    said = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
    wanted = (
        'Argument 1 to "propose" of "Request" has incompatible type "str"',
        'Revealed type is "object"',
        'Revealed type is "int"',
        'Unexpected keyword argument "craete" for "start_member"; did you mean "create"?',
        'Argument 1 to "start_member" has incompatible type "TextReply"',
        'Revealed type is "failover.rooms.game.InvalidMove"',
        'Revealed type is "failover.hosting.locator.HostUnavailable"',
        'Module has no attribute "roms"',
    )
    assert [words for words in wanted if words not in said.replace("builtins.", "")] == [], said


COVARIANCE = """
from failover import Host, Member, MemberThread
from failover.rooms import Room


def widen(
    parts: tuple[Member[int], MemberThread[int], Host[int], Room[int, int, str]],
) -> tuple[Member, MemberThread, Host, Room[object, object, str]]:
    return parts
"""


@pytest.mark.slow
def test_mypy_lets_a_function_for_any_view_take_a_member_or_a_room_with_a_specific_view(tmp_path):
    """Type checkers infer the variance from a class's members, so a new attribute could change it."""
    game = tmp_path / "game.py"
    game.write_text(COVARIANCE, encoding="utf-8")
    command = [sys.executable, "-m", "mypy", "--strict", game]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr


MISTAKEN_LINES = ("9", "10", "11", "15", "24")
ROOM_MISTAKES = """
from eights import Card, Eights

from failover.rooms import Game, GameContext, LocalRoom, create_room

room = create_room(Eights, name="Ada")
reveal_type(room.view)
room.send(Eights.play, Card(8, "clubs"))
room.send(Eights.play, card=7)
room.send(Eights.play, crad=Card(8, "clubs"))
LocalRoom(Eights, ["Ada", "Ben"]).send(0, Eights.draw, 1)


def restart(game: Eights, ctx: GameContext) -> None:
    ctx.start_timer(game.out_of_time, 30, "extra")


class Open(Game[Card]):
    state_types = [Card]


if card := create_room(Open, name="Ada").view:
    print(card.suit)
    print(card.siut)
"""


@pytest.mark.slow
def test_mypy_accepts_the_room_examples_and_catches_wrong_arguments_to_a_move(tmp_path):
    root = ROOT
    examples = root / "docs" / "examples"
    tutorial = (root / "docs" / "rooms" / "tutorial.md").read_text(encoding="utf-8")
    rules, _, loop, additions = re.findall(r"```python\n(.*?)```", tutorial, re.DOTALL)
    files = [examples / "tic_tac_toe.py", examples / "quiz.py", *(examples / "cards").glob("*.py")]
    files += examples.glob("bumpers/socket_*.py")
    for name, text in {"bids.py": f"{rules}\n{additions}", "play.py": loop, "mistakes.py": ROOM_MISTAKES}.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
        files.append(tmp_path / name)
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", str(root / ".mypy_cache"), *files]
    said = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
    errors = re.findall(r"(\w+)\.py:(\d+): error", said)
    assert errors == [("mistakes", line) for line in MISTAKEN_LINES], said
    assert 'incompatible type "int"; expected "Card"' in said
    assert 'Revealed type is "eights.Seen | None"' in said


def python_blocks(page):
    return re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(encoding="utf-8"), re.DOTALL)


@pytest.mark.slow
@pytest.mark.only_on("linux", reason="the result is the same on every platform")
def test_pyright_accepts_the_examples_and_catches_the_same_mistakes(tmp_path, require):
    require(bool(shutil.which("node") and importlib.util.find_spec("chess")), "needs Node.js and python-chess")
    shutil.copytree(ROOT / "docs" / "examples", tmp_path, dirs_exist_ok=True)
    rules, _, loop, additions = python_blocks("docs/rooms/tutorial.md")
    model, ships = python_blocks("docs/rooms/own-classes.md")
    files = {
        "server.py": readme.SCRIPT_SERVER,
        "client.py": readme.SCRIPT_CLIENT,
        "gold_server.py": readme.GOLD_SERVER,
        "gold_play.py": readme.GOLD_PLAY,
        "trio_server.py": readme.TRIO_SERVER,
        "guess.py": readme.GUESS,
        "bumpers/own_server.py": readme.OWN_SERVER,
        "bumpers/ported_loop.py": readme.PORTED_LOOP,
        "bids.py": f"{rules}\n{additions}",
        "play.py": loop,
        "ships/model.py": model,
        "ships/ships.py": ships,
        "cards/mistakes.py": ROOM_MISTAKES,
        "pyrightconfig.json": json.dumps({"extraPaths": [str(ROOT / "failover" / "sidecar" / "clients")]}),
    }
    (tmp_path / "ships").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
    command = [sys.executable, "-m", "pyright", "--outputjson", "--pythonpath", sys.executable]
    output = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False).stdout
    errors = [each for each in json.loads(output)["generalDiagnostics"] if each["severity"] == "error"]
    places = {(Path(each["file"]).stem, str(each["range"]["start"]["line"] + 1)) for each in errors}
    assert places == {("mistakes", line) for line in MISTAKEN_LINES}, output
    assert '"room.view" is "Seen | None"' in output.replace("\\", "")
