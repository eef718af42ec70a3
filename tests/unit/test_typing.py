"""A type checker infers the type of a game's state, and catches mistakes such as a misspelled option."""

import subprocess
import sys
from pathlib import Path

import pytest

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
    root = Path(__file__).parents[2]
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
