"""The engine packages work on a computer without Python."""

import json
import re
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from tests.support.waiting import PROGRAM_DEADLINE_S
from tests.system.processes.support.street_players import street
from tests.system.shipping.games import NODE_TOOLS, Game, environment_without_python, games, run, survive_each_host

HERE = Path(__file__).parent


@pytest.mark.parametrize("third", ["node", pytest.param("godot", marks=pytest.mark.long)])
def test_games_of_different_engines_survive_the_kill_of_each_host(engines, tmp_path, third):
    names = {"Zoë": "node", 'ben "B" $HOME': "unity", "Chloé C": third}
    survive_each_host({name: engines.commands[engine] for name, engine in names.items()}, tmp_path)
    assert [*(tmp_path / "tmp").iterdir()] == []


@pytest.mark.parametrize("first", ["node", pytest.param("godot project", marks=pytest.mark.long)])
def test_games_join_by_internet_code(engines, dist, tmp_path, first):
    (program,) = dist.glob("sidecar/*/failover")
    with games() as started:
        started.append(Game((program,), tmp_path, "relay", "--bind=127.0.0.1", "--port=7790"))
        started[0].wait_for(".*7790.*")
        relay = {"FAILOVER_RELAY": "127.0.0.1:7790"}
        started.append(Game(engines.commands[first], tmp_path, "ada", **relay))
        code = started[1].wait_for(r"Code: (\w{4}-\w{4}-\w{4})")[1]
        started += [
            Game(engines.commands[engine], tmp_path, engine, code, **relay) for engine in ("node", "unity")
        ]
        for game in started[1:]:
            game.count_on()


def test_the_npm_package_reports_players_and_errors(engines, tmp_path):
    shutil.copy(HERE / "players.test.mjs", engines.node)
    node = shutil.which("node")
    run(node, engines.node / "players.test.mjs", cwd=tmp_path, env=environment_without_python(tmp_path))


@pytest.mark.parametrize("engine", [pytest.param("godot", marks=pytest.mark.long), "unity"])
def test_the_other_packages_report_players_and_errors(engines, tmp_path, engine):
    if engine == "godot":
        shutil.copy(HERE / "players_test.gd", engines.godot)
        command = (*engines.commands["godot project"][:-1], "--script", "players_test.gd")
    else:
        sources = (HERE / "PlayersTest.cs", *engines.unity.glob("package/Runtime/*.cs"))
        run("mcs", "-out:PlayersTest.exe", *sources, cwd=engines.unity)
        command = (shutil.which("mono"), engines.unity / "PlayersTest.exe")
    output = run(*command, cwd=tmp_path, env=environment_without_python(tmp_path), timeout=PROGRAM_DEADLINE_S)
    assert "SCRIPT ERROR" not in output
    assert set(re.findall(r"^[a-z ]+: .*", output.lower(), re.MULTILINE)) >= {
        "unset: usageerror",
        "joined: ada",
        "same code: true",
        "again: usageerror",
        "stranger: notadmitted",
        "listed: ada's game",
        "joined: ben",
        "left: ben",
        "closed: false 0",
    }


@pytest.mark.long
def test_the_single_file_client_for_godot_4_plays_the_street_example(tmp_path):
    with street(tmp_path, {"ada": "godot4", "ben": "python"}) as start:
        ada = start("ada", "--create")
        start("ben", f"--ticket={ada.ticket()}").walk_on()
        ada.walk_on()


def test_the_typescript_declarations_accept_a_game_and_reject_mistakes(engines):
    shutil.copy(HERE / "typed_game.mts", engines.node)
    options = ("--noEmit", "--strict", "--module", "nodenext", "--typeRoots", NODE_TOOLS / "node_modules/@types")
    run(NODE_TOOLS / "node_modules/.bin/tsc", *options, "typed_game.mts", cwd=engines.node)


def test_npm_pack_selects_the_same_files(engines, dist):
    folder = engines.node / "node_modules" / "failover-sidecar"
    (listing,) = json.loads(subprocess.check_output(("npm", "pack", "--dry-run", "--json"), cwd=folder))
    with tarfile.open(dist / listing["filename"]) as archive:
        assert {f"package/{file['path']}" for file in listing["files"]} == set(archive.getnames())


def test_the_sidecar_carries_the_licenses_of_its_contents(dist):
    (folder,) = dist.glob("sidecar/*")
    text = (folder / "THIRD-PARTY-LICENSES.txt").read_text(encoding="utf-8")
    listed = set(re.findall(r"^={79}\n(\S+).*\n={79}$", text, re.MULTILINE))
    assert {"Python", "failover", "trio", "cryptography", "cbor2", "zeroconf", "spake2", "pyinstaller"} <= listed
    assert "GNU LESSER GENERAL PUBLIC LICENSE" in text
    assert (folder / "_internal" / "zeroconf" / "__init__.py").exists()
    assert [*folder.rglob("*readline*")] == [], "readline is under the GPL"


def test_the_sidecar_offers_only_commands_that_work_without_python(dist, tmp_path):
    (program,) = dist.glob("sidecar/*/failover")
    usage = run(program, "--help", cwd=tmp_path, env=environment_without_python(tmp_path))
    commands = re.findall(r"^  (\w+) ", usage.partition("Games:")[2], re.MULTILINE)
    assert commands == ["sidecar", "doctor", "relay", "witness", "ticket"]
    for command in commands:
        details = run(program, command, "--help", cwd=tmp_path, env=environment_without_python(tmp_path))
        assert "`service` extra" not in details
