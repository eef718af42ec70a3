"""The sidecar's client libraries, which users copy into their games."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from failover import sidecar as package
from failover.cli.sidecar import CLIENTS, sidecar

FOLDER = Path(package.__file__).parent / "clients"


@pytest.mark.parametrize("language", CLIENTS)
def test_each_client_is_printed_verbatim(language):
    text = (FOLDER / CLIENTS[language]).read_bytes()
    assert CliRunner().invoke(sidecar, ["--client", language]).stdout_bytes == text


@pytest.mark.parametrize(
    ("language", "name"),
    [
        ("godot4", "failover_client_godot4.gd"),
        ("godot3", "failover_client_godot3.gd"),
        ("javascript", "failover_client.js"),
        ("csharp", "FailoverClient.cs"),
        ("python", "failover_client.py"),
    ],
)
def test_the_released_commands_still_print_each_client(language, name):
    """Users get the clients through `--client` only, so this is the interface that must survive a move."""
    result = CliRunner().invoke(sidecar, ["--client", language])
    assert (result.exit_code, result.stdout_bytes) == (0, (FOLDER / name).read_bytes())


def test_every_client_file_is_available_through_a_language_name():
    assert {path.name for path in FOLDER.iterdir() if path.is_file()} == set(CLIENTS.values())


def test_output_writes_the_file_without_the_shell(tmp_path):
    result = CliRunner().invoke(sidecar, ["--client", "python", "--output", str(tmp_path / "client.py")])
    assert (result.exit_code, result.output) == (0, "")
    assert (tmp_path / "client.py").read_bytes() == (FOLDER / CLIENTS["python"]).read_bytes()


def test_output_reports_a_missing_client_option_or_folder(tmp_path):
    output = ["--output", str(tmp_path / "missing" / "client.py")]
    assert "--output requires --client" in CliRunner().invoke(sidecar, output).output
    assert "Error: cannot write" in CliRunner().invoke(sidecar, ["--client", "python", *output]).output


PRINTS_SPAWN_OPTIONS = """
const { SidecarGame } = require(process.argv[1]);
Object.defineProperty(process, "platform", { value: process.argv[2] });
require("node:child_process").spawn = (program, args, options) => {
  require("node:fs").writeSync(1, JSON.stringify(options));
  process.exit();
};
new SidecarGame().start([]);
"""


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("node") is None, reason="Node.js is not installed")
@pytest.mark.parametrize(("platform", "detached"), [("win32", True), ("linux", False)])
def test_node_detaches_the_sidecar_on_windows_so_that_it_can_hand_over(platform, detached):
    command = ["node", "-e", PRINTS_SPAWN_OPTIONS, FOLDER / CLIENTS["javascript"], platform]
    assert json.loads(subprocess.check_output(command))["detached"] is detached
