"""A type checker infers the type of a game's state, and catches mistakes such as a misspelled option."""

import importlib.util
import re
import subprocess
import sys

import pytest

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


member = failover.start_member(Counter(), found=True, serve=serve)
reveal_type(member.state)
failover.start_member(Counter(), fuond=True)
failover.start_member(TextReply(), found=True)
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
        'Unexpected keyword argument "fuond" for "start_member"; did you mean "found"?',
        'Argument 1 to "start_member" has incompatible type "TextReply"',
    )
    assert [words for words in wanted if words not in said.replace("builtins.", "")] == [], said


ROOM_MISTAKES = """
from eights import Card, Eights

from failover.rooms import GameContext, LocalRoom, create_room

room = create_room(Eights, name="Ada")
reveal_type(room.view)
room.send(Eights.play, Card(8, "clubs"))
room.send(Eights.play, card=7)
room.send(Eights.play, crad=Card(8, "clubs"))
LocalRoom(Eights, ["Ada", "Ben"]).send(0, Eights.draw, 1)


def restart(game: Eights, ctx: GameContext) -> None:
    ctx.start_timer(game.out_of_time, 30, "extra")
"""


@pytest.mark.slow
def test_mypy_accepts_the_room_examples_and_catches_wrong_arguments_to_a_move(tmp_path, require):
    require(importlib.util.find_spec("pygame") is not None, "needs pygame-ce")
    root = ROOT
    examples = root / "docs" / "examples"
    tutorial = (root / "docs" / "rooms" / "tutorial.md").read_text(encoding="utf-8")
    rules, _, loop, additions = re.findall(r"```python\n(.*?)```", tutorial, re.DOTALL)
    files = [examples / "tic_tac_toe.py", examples / "quiz.py", *(examples / "cards").glob("*.py")]
    for name, text in {"bids.py": f"{rules}\n{additions}", "play.py": loop, "mistakes.py": ROOM_MISTAKES}.items():
        (tmp_path / name).write_text(text, encoding="utf-8")
        files.append(tmp_path / name)
    command = [sys.executable, "-m", "mypy", "--strict", "--cache-dir", str(root / ".mypy_cache"), *files]
    said = subprocess.run(command, cwd=root, capture_output=True, text=True, check=False).stdout
    errors = re.findall(r"(\w+)\.py:(\d+): error", said)
    assert errors == [("mistakes", line) for line in ("9", "10", "11", "15")], said
    assert 'incompatible type "int"; expected "Card"' in said
    assert 'Revealed type is "eights.Seen | None"' in said
