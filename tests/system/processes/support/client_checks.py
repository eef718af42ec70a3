"""Checks that apply to each sidecar client. A test class inherits those that it needs, and names its `runtime`.

The games in client_games/ start a sidecar, make a request and print the outcome. They close the client once the
file `close` exists, and then keep running, as an engine's editor does.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

from failover.cli.pack.packages import _in_namespace
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.street_players import CLIENTS
from tests.system.shipping import dotnet, godot4
from tests.system.support.program import Program

GAMES, PACKAGES = Path(__file__).parents[1] / "programs" / "client_games", CLIENTS.parent / "packages"
OPTIONS = "--create --bind=127.0.0.1"
COMMANDS = {
    "python": (sys.executable, "-u", "game.py"),
    "node": ("node", "game.js"),
    "mono": ("mono", "Game.exe"),
    "dotnet": (dotnet.DOTNET, "Game.exe"),
    "godot3": ("godot3-server", "--script", "game3.gd"),
    "godot4": (godot4.EDITOR, "--headless", "--script", "game4.gd"),
}


class Project:
    """A folder with all the games and clients, in which one game runs."""

    def __init__(self, folder: Path, runtime: str) -> None:
        self.folder, self.runtime = folder, runtime
        self.game: Program | None = None
        for source in (GAMES, CLIENTS, PACKAGES / "node", PACKAGES / "godot", PACKAGES / "unity"):
            shutil.copytree(source, folder, dirs_exist_ok=True)
        shutil.copy(CLIENTS / "failover_client.js", folder / "client.js")
        shutil.copy(CLIENTS / "failover_client_godot4.gd", folder / "client.gd")
        (folder / "Runtime/Client.cs").write_bytes(_in_namespace((CLIENTS / "FailoverClient.cs").read_bytes()))
        (folder / "project.godot").write_text('[application]\nconfig/name="Test"\n')
        script = shlex.join((sys.executable, str(folder / "sidecar.py")))
        (folder / "sidecar.sh").write_text(f'#!/bin/sh\nexec {script} "$@"\n')
        (folder / "sidecar.sh").chmod(0o755)

    def compile(self, *names: str, symbols: str = "UNITY_5_3_OR_NEWER") -> None:
        sources = [self.folder / name for name in (*names, "UnityStubs.cs")] + [*self.folder.glob("Runtime/*.cs")]
        program, options = self.folder / "Game.exe", ("-warnaserror", f"-define:{symbols}")
        if self.runtime == "mono":
            subprocess.run(("mcs", f"-out:{program}", *options, *sources), check=True)
        else:
            dotnet.compile_like_unity(program, *options, *sources)

    def start(self, **variables: str) -> None:
        if self.runtime in ("mono", "dotnet") and not (self.folder / "Game.exe").exists():
            self.compile("Game.cs")
        usual = {"HOME": str(self.folder), "SIDECAR": str(self.folder / "sidecar.sh"), "OPTIONS": OPTIONS}
        command = ("stdbuf", "-oL", *COMMANDS[self.runtime])
        self.game = Program(
            *command, cwd=self.folder, env=os.environ | usual | variables, stdin=subprocess.DEVNULL
        )

    def output(self) -> str:
        return self.game.output

    def outcome(self) -> str:
        return self.game.expect(r"outcome: (\w+).*\n")[1]

    def sidecars(self) -> list[psutil.Process]:
        return [each for each in psutil.Process(self.game.pid).children() if _is_running(each)]

    def wait_for_no_sidecar(self) -> None:
        wait_for(lambda: not self.sidecars(), self.output)
        assert self.game.poll() is None and "SCRIPT ERROR" not in self.output(), self.output()

    def kill(self) -> None:
        if self.game is not None and self.game.poll() is None:
            for process in (*self.sidecars(), self.game):
                with suppress(psutil.NoSuchProcess):
                    process.kill()

    def add_sidecar(self, folder: str) -> None:
        (self.folder / folder).mkdir(parents=True)
        shutil.copy(self.folder / "sidecar.sh", self.folder / folder / "failover")


def _is_running(process: psutil.Process) -> bool:
    with suppress(psutil.NoSuchProcess):
        return process.status() != psutil.STATUS_ZOMBIE
    return False


class ClientChecks:
    runtime: str

    @pytest.fixture
    def project(self, tmp_path, require):
        program = COMMANDS[self.runtime][0]
        require(all(map(shutil.which, (program, "stdbuf"))), f"needs {program} and stdbuf")
        project = Project(tmp_path, self.runtime)
        yield project
        project.kill()

    @pytest.mark.parametrize("moment", ["at once", "launched", "announced", "accepted", "hello"])
    def test_closing_during_startup_fails_the_start_and_leaves_no_sidecar(self, project, moment):
        if moment == "at once":
            (project.folder / "close").touch()
        project.start(MOMENT=moment)
        assert project.outcome() == "Closed"
        project.wait_for_no_sidecar()

    def test_requests_wait_through_a_pause_and_no_information_is_logged(self, project):
        project.start()
        assert project.outcome() == "played"
        assert project.game.expect(r"wait: (\w+)\n")[1] == "True"
        (project.folder / "close").touch()
        project.wait_for_no_sidecar()
        assert " INFO " not in project.output()

    def test_an_option_turns_the_informational_log_on(self, project):
        project.start(OPTIONS=f"{OPTIONS} --log-level=info")
        project.game.expect(" INFO ")


class GodotChecks(ClientChecks):
    def test_freeing_the_node_during_startup_leaves_no_sidecar(self, project):
        project.start(MOMENT="launched", ABANDON="1")
        assert project.outcome() == "abandoned"
        project.wait_for_no_sidecar()

    def test_the_sidecar_watches_the_games_process(self, project):
        project.start()
        assert project.outcome() == "played"
        (sidecar,) = project.sidecars()
        project.game.kill()
        try:
            wait_for(lambda: not _is_running(sidecar), "the sidecar to exit")
        finally:
            with suppress(psutil.NoSuchProcess):
                sidecar.kill()


class CSharpChecks(ClientChecks):
    @pytest.fixture
    def check(self, project):
        """Return a function that runs Checks.cs and returns its output."""
        project.compile("Checks.cs", "Editor/SidecarBuildProcessor.cs", symbols="UNITY_5_3_OR_NEWER;UNITY_EDITOR")

        def run(*arguments, **variables):
            command, env = (*COMMANDS[self.runtime], *arguments), os.environ | variables
            return subprocess.check_output(command, cwd=project.folder, env=env, text=True, timeout=DEADLINE_S)

        return run

    def test_a_failed_start_reports_the_sidecars_last_error_line(self, project):
        project.compile("Game.cs", symbols="OUTSIDE_UNITY")
        project.start(OPTIONS="--max-members=0")
        assert project.outcome() == "Stopped"
        assert "the sidecar exited: Error: Invalid value for '--max-members'" in project.output()

    def test_errors_reach_unitys_console(self, project):
        project.start()
        project.game.expect(r"Unity exception: System.Exception: bad move\s+at Game.Apply")
        project.game.expect("Unity warning: failover: wait: ")

    def test_json_is_valid_in_any_culture(self, check):
        text = {'"\\': "\b\f\n\r\t\0/ é😀 \\u0041 (#$", "": ""}
        numbers = [-1.5, 0.1, 2.5, 1e-30, 2**64 - 1]
        written = check("write", json.dumps(text).replace("/", "\\/"))
        assert json.loads(written) == [{"a": 1}, {"b": [True]}, {"c": None}, {}, '"', *numbers, text]

    def test_a_value_without_a_json_form_is_refused_by_type_and_leaves_nothing_pending(self, check):
        output = check("refuse")
        types = re.findall(r"ArgumentException: cannot write \S+\.(\w+) as JSON", output)
        assert types == ["Double", "Single", "DayOfWeek", "DateTime", "Object", "Hashtable", "String", "Map"]
        assert output.endswith("\n0 pending, 0 bytes sent\n")

    def test_il2cpp_fails_a_build_that_includes_a_sidecar(self, project, check):
        project.add_sidecar("Sidecar~/macos-arm64")
        assert (
            check("build", "StandaloneOSX", "0", IL2CPP="Server") == "added failover-sidecar/macos-arm64\nbuilt\n"
        )
        for subtarget, name in enumerate(("Standalone", "Server")):
            output = check("build", "StandaloneOSX", str(subtarget), IL2CPP=name)
            assert re.match("BuildFailedException: .*IL2CPP.*Mono", output)
        assert check("build", "Android", "0", IL2CPP="Standalone").endswith("will not work.\nbuilt\n")

    def test_arm64_falls_back_to_an_x64_sidecar_but_not_the_reverse(self, project, check):
        project.add_sidecar("Sidecar~/macos-arm64")
        assert "has no sidecar for macos-x64" in check("find", "X64")
        (project.folder / "Sidecar~/macos-arm64").rename(project.folder / "Sidecar~/macos-x64")
        assert check("find", "Arm64") == "./Sidecar~/macos-x64/failover\n"
