"""Installs the project from each kind of source, outside the checkout, and runs the games from there."""

import json
import os
import re
import shutil
import subprocess
import venv
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from urllib.parse import urljoin
from urllib.request import urlopen

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S, wait_for
from tests.tools.lowest import PIP_INSTALL, SHOWCASE

GAME_TESTS = (
    "tests/system/ui/test_party.py::test_two_phones_and_a_bot_play_a_round_across_a_crash_of_the_screen",
    "tests/system/processes/test_bumpers.py",
    "tests/system/processes/test_room_examples.py::test_the_guessing_game_keeps_its_secret_when_the_host_is_killed",
    "tests/system/processes/test_script_guide.py::test_the_readmes_game_survives_a_kill_and_a_return",
    "tests/system/processes/test_script_guide.py::test_no_gold_is_lost_or_repeated_when_the_host_is_killed",
    "tests/system/portable/test_readme_programs.py::test_the_trio_server_continues_its_count_on_the_fitter_computer",
)
# The whole `test` extra would hide a dependency that the project fails to declare.
GAME_TEST_REQUIREMENTS = ("pytest", "pytest-trio", "pytest-timeout", "hypothesis", "pygame-ce")


def check_all() -> None:
    """Raise an exception if a distribution is invalid, or fails to install or run."""
    with TemporaryDirectory() as temporary:
        folder = Path(temporary)
        tools = _environment(folder / "tools", "build", "twine")
        _run(tools / "python", "-m", "build", "--quiet", "--outdir", folder / "dist", ROOT, cwd=folder)
        (wheel,), (sdist,) = folder.glob("dist/*.whl"), folder.glob("dist/*.tar.gz")
        _run(tools / "twine", "check", "--strict", wheel, sdist, cwd=folder)
        # The git URL installs the last commit. Older versions of pip reject it without `localhost`.
        sources = {"wheel": wheel.as_uri(), "sdist": sdist.as_uri(), "git": f"git+file://localhost{ROOT}"}
        for name, url in sources.items():
            print(f"--- install from {name}", flush=True)
            programs = _environment(folder / name, f"failover[game] @ {url}")
            _run(programs / "demo-game", *SHOWCASE[1:], cwd=folder)
            _play_as_a_guest(programs / "python", folder / name)
            _play_in_windows(programs / "python", folder / f"{name}-tests")
        pack_with_newest_dependencies(wheel.as_uri(), folder / "packing")


def pack_with_newest_dependencies(url: str, folder: Path) -> None:
    """Pack and run the sidecar and Hexhold with the versions that a user would get today, not the locked ones."""
    print("--- pack with the newest dependencies", flush=True)
    programs = _environment(folder, f"failover[pack,game] @ {url}")
    _run(programs / "failover", "pack", "sidecar", cwd=folder)
    _run(programs / "failover", "pack", "game", "demo_game", "--name", "hexhold", cwd=folder)
    (sidecar,) = folder.glob("dist/sidecar/*/failover")
    (hexhold,) = folder.glob("dist/hexhold-*/hexhold")
    _run(sidecar, "sidecar", "--help", cwd=folder)
    _run(hexhold, *SHOWCASE[1:], cwd=folder)


def _play_in_windows(python: Path, folder: Path) -> None:
    """Play the party game, Bumpers and the first samples, from a copy of the tests without the source."""
    for name in ("tests", "docs"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    for name in ("pyproject.toml", "README.md"):
        shutil.copy(ROOT / name, folder)
    _run(python, "-m", *PIP_INSTALL, *GAME_TEST_REQUIREMENTS, cwd=folder)
    _run(python, "-m", "pytest", *GAME_TESTS, cwd=folder)


def _play_as_a_guest(python: Path, folder: Path) -> None:
    """Run the guessing game with guests, download its page, and make a move as a phone would."""
    (folder / "guess.py").write_text(readme.guess_with("guests = True"))
    environment = _without_checkout() | {"FAILOVER_ROOMS": str(folder / "rooms")}
    pipes: dict[str, Any] = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen((python, "-u", "guess.py"), cwd=folder, env=environment, **pipes) as game:
        game.stdin.write(b"Ada\n\n")
        game.stdin.flush()
        url = next(found[0].decode() for line in game.stdout if (found := re.search(rb"http://\S+", line)))

        def post(request: str, **fields: object) -> Any:
            body = json.dumps({"token": "t" * 32, **fields}).encode()
            return json.load(urlopen(urljoin(url, f"api/{request}"), body, timeout=DEADLINE_S))

        files = re.findall(r'(?:src|href)="([\w./-]+)"', urlopen(url, timeout=DEADLINE_S).read().decode())
        assert files and all(
            urlopen(urljoin(url, name), timeout=DEADLINE_S).read() for name in [*files, "failover.js"]
        )
        post("join", code=url.rpartition("/")[2], name="Ben")
        post("call", number=1, type="ready")  # in case the guest has joined before the match started
        wait_for(lambda: post("poll", wait=False)["state"]["phase"] == "playing")
        reply = post("call", number=2, type="move", move="guess", match=1, arguments={"number": 0})
        assert post("poll", revision=reply["revision"], event=0, wait=False)["events"] == ["Higher."]
        game.communicate()
    assert game.returncode == 0
    print("A guest has made a move.", flush=True)


def _environment(folder: Path, *requirements: str) -> Path:
    """Create a virtual environment, and return the folder of its programs."""
    venv.create(folder, with_pip=True)
    _run(folder / "bin" / "python", "-m", *PIP_INSTALL, *requirements, cwd=folder)
    return folder / "bin"


def _without_checkout() -> dict[str, str]:
    """Return the environment without the checkout's source and its lock file, which `.ci/run` exports."""
    hidden = ("PYTHONPATH", "PIP_CONSTRAINT", "PIP_BUILD_CONSTRAINT")
    return {name: value for name, value in os.environ.items() if name not in hidden}


def _run(*command: str | Path, cwd: Path) -> None:
    subprocess.run(command, cwd=cwd, env=_without_checkout(), check=True)
