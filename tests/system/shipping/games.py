"""Installs each engine package into a project with the counter game from its page, and runs those games."""

import os
import re
import shutil
import signal
import subprocess
import threading
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import psutil

from tests.support.paths import ROOT
from tests.support.waiting import wait_for
from tests.system.shipping import godot4

NODE_TOOLS = ROOT / "build" / "node"
ENGINES = ("node", "unity", "godot")

# The tests change three things in each game. It counts faster. It prints how many crashes the cluster can survive.
# And it asks to become the host while a file named after the player exists, so that a test can pick its victim.
_EDITS = {
    "node": {
        "  await setTimeout(1000);": """\
  console.log(`Survives: ${(await game.ask("status")).failures_survived} ${game.epoch !== null}`);
  if ((await import("node:fs")).existsSync(`${name}.wants`) && !game.me.isHost) {
    await game.ask("hand_over", { to: game.me.id }).catch(() => {});
  }
  await setTimeout(50);""",
    },
    "unity": {
        "< 1000": "< 50",
        """await Request("add"));""": """await Request("add"));
        Console.WriteLine($"Survives: {((Map)await Ask("status"))["failures_survived"]} {Epoch != null}");
        if (System.IO.File.Exists(PlayerName + ".wants") && Epoch == null)
            try { await Ask("hand_over", new Map { { "to", Me } }); } catch (SidecarException) { }""",
    },
    "godot": {
        "create_timer(1.0)": "create_timer(0.05)",
        # A game that is paused, or that defines `_process`, must keep receiving commands.
        "func _ready() -> void:\n": "func _process(_delta):\n\tpass\n\n\nfunc _ready() -> void:\n"
        "\tget_tree().paused = true\n",
        """result.get("value"))\n\tpush""": """result.get("value"))
		print("Survives: %d %s" % [(await ask("status")).value.failures_survived, epoch != null])
		if FileAccess.file_exists("%s/%s.wants" % [OS.get_environment("HOME"), player_name]) and epoch == null:
			await ask("hand_over", {"to": me})
	push""",
    },
}
_GODOT_FILES = {
    "project.godot": """\
config_version=5
[application]
config/name="Counter"
run/main_scene="res://counter.tscn"
run/flush_stdout_on_print=true
[editor_plugins]
enabled=PackedStringArray("res://addons/failover/plugin.cfg")
""",
    "counter.tscn": """\
[gd_scene format=3]
[ext_resource type="Script" path="res://counter.gd" id="1"]
[node name="Counter" type="Node"]
script = ExtResource("1")
""",
    "export_presets.cfg": f"""\
[preset.0]
name="Linux"
platform="Linux"
runnable=true
export_filter="all_resources"
include_filter=""
exclude_filter=""
[preset.0.options]
custom_template/release="{godot4.EXPORT_TEMPLATE}"
binary_format/architecture="x86_64"
""",
}


def sample(engine: str) -> str:
    """Return the game on an engine's page, with the edits that the tests need."""
    page = (ROOT / "docs" / "engines" / f"{engine}.md").read_text(encoding="utf-8")
    (source,) = re.findall(r"^```(?:js|csharp|gdscript)\n(.*?)^```$", page, re.DOTALL | re.MULTILINE)
    for old, new in _EDITS[engine].items():
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


def run(*command: str | Path, cwd: Path, **options) -> str:
    """Run a command that must succeed, and return its output."""
    pipe, merged = subprocess.PIPE, subprocess.STDOUT
    done = subprocess.run(command, cwd=cwd, stdout=pipe, stderr=merged, text=True, check=False, **options)
    assert done.returncode == 0, done.stdout
    return done.stdout


def environment_without_python(home: Path) -> dict[str, str]:
    """Return the environment of a player's computer: an empty PATH, and a temporary folder of its own."""
    for name in ("bin", "tmp"):
        (home / name).mkdir(exist_ok=True)
    return {"PATH": str(home / "bin"), "HOME": str(home), "TMPDIR": str(home / "tmp"), "LANG": "C.UTF-8"}


class Engines:
    """One project for each engine, set up as its page describes. `commands` has the command that starts each."""

    def __init__(self, dist: Path, folder: Path, *, with_godot: bool = True) -> None:
        self.node, self.unity, self.godot = (folder / engine for engine in ENGINES)
        for project in (self.node, self.unity, self.godot):
            project.mkdir()
        self.exported = folder / "exported"
        self._install_node(*dist.glob("failover-sidecar-*.tgz"))
        self._install_unity(*dist.glob("org.failover.sidecar-*.tgz"))
        if with_godot:
            self._install_godot(*dist.glob("failover-godot-*.zip"))
        headless = ("--headless", "--max-fps", "60")
        self.commands = {
            "node": (shutil.which("node"), self.node / "counter.mjs"),
            "unity": (shutil.which("mono"), self.unity / "Counter.exe"),
            "godot": (self.exported / "counter", *headless, "--"),
            "godot project": (godot4.EDITOR, *headless, "--path", self.godot, "--"),
        }

    def _install_node(self, tarball: Path) -> None:
        (self.node / "package.json").write_text("{}")
        run("npm", "install", "--offline", "--no-audit", "--no-fund", tarball, cwd=self.node)
        (self.node / "counter.mjs").write_text(sample("node"), encoding="utf-8")

    def _install_unity(self, tarball: Path) -> None:
        run("tar", "--extract", "--file", tarball, cwd=self.unity)
        (self.unity / "package" / "Sidecar~").rename(self.unity / "failover-sidecar")
        for executable in self.unity.glob("failover-sidecar/*/failover"):
            executable.chmod(0o644)  # as after a round trip through a zip file
        (self.unity / "Counter.cs").write_text(sample("unity"), encoding="utf-8")
        run("mcs", "-warnaserror", "Counter.cs", *self.unity.glob("package/Runtime/*.cs"), cwd=self.unity)

    def _install_godot(self, addon: Path) -> None:
        with zipfile.ZipFile(addon) as archive:
            archive.extractall(self.godot)  # drops the executable permission, as some zip tools do
        for name, text in {**_GODOT_FILES, "counter.gd": sample("godot")}.items():
            (self.godot / name).write_text(text, encoding="utf-8")
        self.exported.mkdir()
        export = (godot4.EDITOR, "--headless", "--export-release", "Linux", self.exported / "counter")
        output = run(*export, cwd=self.godot, env=environment_without_python(self.godot.parent))
        assert "SCRIPT ERROR" not in output and "Failover:" not in output, output


class Game:
    """A running counter game, observed through its output.

    This is not a `Program`, because the sidecar inherits the output, and Python under Wine rejects a Linux file.
    """

    def __init__(self, command: tuple, home: Path, name: str, *arguments: str, **variables: str) -> None:
        self.name, self.lines = name, []
        self.process = subprocess.Popen(
            [*command, name, *arguments],
            cwd=home,
            env=environment_without_python(home) | variables,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
        )
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        with self.process.stdout:
            for line in self.process.stdout:
                self.lines.append(line.strip())

    def found(self, pattern: str, since: int = 0) -> list[re.Match[str]]:
        return [match for line in self.lines[since:] if (match := re.fullmatch(pattern, line))]

    def wait_for(self, pattern: str, since: int = 0, count: int = 1) -> re.Match[str]:
        """Wait until `count` lines from line `since` on match `pattern`, and return the last of them."""
        wait_for(lambda: len(self.found(pattern, since)) >= count, lambda: f"{pattern!r}: {self.lines[-12:]}")
        return self.found(pattern, since)[count - 1]

    def count_on(self) -> None:
        self.wait_for(r"Total: \d+", len(self.lines), count=5)

    def kill(self) -> None:
        """Kill the game and its sidecar at once, so that the sidecar cannot hand over. The watchdog survives."""
        if self.process.poll() is None:
            for process in [*psutil.Process(self.process.pid).children(), self.process]:
                with suppress(ProcessLookupError):
                    os.kill(process.pid, signal.SIGKILL)
        self.process.wait()
        self._reader.join()


@contextmanager
def games() -> Iterator[list[Game]]:
    """Yield a list for running games. All of them are killed at the end of the block."""
    running: list[Game] = []
    try:
        yield running
    finally:
        for game in running:
            game.kill()


def survive_each_host(commands: dict[str, tuple], home: Path, **variables: str) -> None:
    """Play a match, and make each game the host, kill it and restart it. `commands` is keyed by player name."""
    first, *others = commands
    with games() as started:

        def start(name: str, *arguments: str) -> Game:
            started.append(Game(commands[name], home, name, *arguments, **variables))
            return started[-1]

        players = {first: start(first)}
        code = players[first].wait_for(r"Code: ([\w-]+)")[1]
        players |= {name: start(name, code) for name in others}
        for name in commands:
            for player in players.values():
                player.count_on()
            (home / f"{name}.wants").touch()
            players[name].wait_for(r"Survives: 1 [Tt]rue", len(players[name].lines), count=5)
            (home / f"{name}.wants").unlink()
            killed = players.pop(name)
            marks = {player: len(player.lines) for player in players.values()}
            killed.kill()
            for player, mark in marks.items():
                player.wait_for(f"{re.escape(name)} disconnected", mark)
                player.count_on()
            marks = {player: len(player.lines) for player in players.values()}
            players[name] = start(name)
            players[name].wait_for("Resumed")
            for player, mark in marks.items():
                player.wait_for(f"{re.escape(name)} connected", mark)
        for player in players.values():
            player.count_on()
    assert any(game.found(r".* is the host \(crashed\)") for game in started), "no exit notice arrived"
    totals = [int(match[1]) for game in started for match in game.found(r"Total: (\d+)")]
    assert len(set(totals)) == len(totals), "a committed command was lost, and its total was handed out again"
    assert max(totals) - len(totals) <= len(started), "more than the requests in flight were applied unseen"
