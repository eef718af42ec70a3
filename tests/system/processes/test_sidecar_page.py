"""Replays the protocol examples in docs/engines/sidecar-protocol.md against a real sidecar."""

import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from failover import sidecar as package
from failover.sidecar import calls, messages, sidecar
from tests.support.paths import ROOT
from tests.system.processes.support.sidecars import game_environment, sidecars

DOCS = ROOT / "docs"
GUIDE = DOCS / "engines" / "other-languages.md"
PAGE = (DOCS / "engines" / "sidecar-protocol.md").read_text(encoding="utf-8")
LINES = [
    (line[0], json.loads(line[2:]))
    for language, block in re.findall(r"^```(\w*)\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
    if not language
    for line in block.splitlines()
]
ANY_NUMBER = ("index", "time")


def filled(value: Any, known: dict[str, str]) -> Any:
    """Return a message from the page with its uppercase placeholders replaced by their known values."""
    if isinstance(value, dict):
        return {key: filled(each, known) for key, each in value.items()}
    return known.get(value, value) if isinstance(value, str) else value


def fits(wanted: Any, heard: Any, known: dict[str, str]) -> bool:
    """Return whether a received message matches the page's, and record the values of new placeholders."""
    if isinstance(wanted, dict) and isinstance(heard, dict):
        return wanted.keys() == heard.keys() and all(
            (each in ANY_NUMBER and isinstance(heard[each], int | float)) or fits(wanted[each], heard[each], known)
            for each in wanted
        )
    if isinstance(wanted, str) and re.fullmatch("[A-Z]+", wanted) and isinstance(heard, str):
        return known.setdefault(wanted, heard) == heard
    return type(wanted) is type(heard) and wanted == heard


def test_every_exchange_on_the_page_matches_a_real_sidecar():
    with sidecars() as start:
        running = start()
        known, game, since = {"TOKEN": running.said["token"]}, None, 0
        for mark, message in LINES:
            if mark == ">":
                if message["type"] == "hello":
                    if game is not None:
                        game.close()
                    game = running.connect()
                since = len(game.heard)
                game.send(json.dumps(filled(message, known)).encode())
            else:
                assert mark == "<"
                game.hear(lambda heard, wanted=message: fits(wanted, heard, known), since)
    assert len(LINES) > 30


def test_the_javascript_counter_example_counts(tmp_path, require):
    require(shutil.which("node") is not None, "needs node")
    program, *_ = re.findall(r"```js\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)
    (tmp_path / "counter.js").write_text(program, encoding="utf-8")
    shutil.copy(Path(package.__file__).parent / "clients" / "failover_client.js", tmp_path)
    command = ("node", "counter.js", "--create")
    pipe = subprocess.PIPE
    with subprocess.Popen(
        command, cwd=tmp_path, env=game_environment(), stdin=pipe, stdout=pipe, text=True
    ) as counter:
        ticket, *totals = [counter.stdout.readline().strip() for _ in range(4)]
        counter.kill()
    assert ticket.startswith("failover1-")
    assert totals == ["1", "2", "3"]


@pytest.mark.parametrize("methods", [messages.Messages, sidecar.Lobby])
def test_the_page_documents_every_message_and_every_field(methods):
    for name, call in calls.calls_of(methods.__new__(methods)).items():
        assert f"`{name}`" in PAGE
        for field in call.parameters:
            assert re.search(rf"`{field}`|\"{field}\"", PAGE), f"{field} of {name}"
