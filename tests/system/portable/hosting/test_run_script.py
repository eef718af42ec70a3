"""`failover.testing.run_script` on real processes, and the sample in hosting/testing.md."""

import os
import signal
import socket
import subprocess
import sys
import tempfile
from contextlib import closing

import psutil
import pytest

from failover import Refused, UsageError
from failover.testing import NoProgress, run_script
from tests.support import readme
from tests.support.waiting import PROGRAM_DEADLINE_S, wait_for
from tests.system.support.program import Program
from tests.system.support.script_game import PROGRAMS, Client, is_gone, wait_until_gone

pytestmark = pytest.mark.usefixtures("relaxed_timing")

SERVER = PROGRAMS / "script_server.py"
HANGING_TEST = f"""
import time
from failover.testing import run_script

with run_script({str(SERVER)!r}, players=2):
    print("running", flush=True)
    time.sleep(3600)
"""


@pytest.fixture
def needs_psutil(require):
    require(sys.platform != "linux" or os.path.exists("/proc/self"), "on Linux, psutil needs /proc")


@pytest.fixture(autouse=True)
def temporary(tmp_path, monkeypatch):
    folder = tmp_path / "temporary"
    folder.mkdir()
    monkeypatch.setattr(tempfile, "tempdir", str(folder))
    monkeypatch.setenv("TMPDIR", str(folder))
    return folder


def ask(player, line):
    with closing(Client(socket.create_connection(player.address))) as client:
        return client.ask(line)


def test_the_sample_passes_as_printed(tmp_path):
    (sample,) = readme.blocks("docs/hosting/testing.md")
    (tmp_path / "test_server.py").write_text(sample, encoding="utf-8")
    (tmp_path / "server.py").write_text(readme.GOLD_SERVER, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "-W", "error"]
    done = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, timeout=PROGRAM_DEADLINE_S, check=False
    )
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_a_crash_is_a_kill_and_the_same_player_returns(observer, rooms_folder, temporary):
    with run_script(SERVER, max_players=2) as game:
        ids = [each.player_id for each in game.players]
        ask(game.wait_for_host(), "add gold")
        crashed = game.crash_host()
        (survivor,) = set(game.players) - {crashed}
        assert ask(survivor, "add silver") == ["gold", "silver"]
        assert game.wait_for_host() is survivor
        assert "The host crashed" in survivor.output
        with pytest.raises(UsageError, match="call revive first"):
            game.choose(crashed, "alone")

        game.revive(crashed)
        assert [ask(each, "status")["id"] for each in game.players] == ids
        assert any(temporary.glob("failover-*"))
    assert not any(temporary.glob("failover-*"))
    assert not rooms_folder.exists()
    assert observer.bound_ips() == {"127.0.0.1"}


def test_a_cut_pauses_both_sides_who_can_split_the_game_and_rejoin():
    with run_script(SERVER, players=2) as game:
        ada, ben = game.players
        game.cut_off(ben)
        game.wait_for_prompt(ada, "waiting for Ben")
        game.wait_for_prompt(ben, "waiting for Ada")
        for player in game.players:
            game.choose(player, "alone")
            game.wait_for_prompt(player, "")
            assert ask(player, f"add {player.name}") == [player.name]

        game.revive(ben)
        game.choose(ben, "rejoin")
        assert game.wait_for_host() is ada
        assert ask(ben, "add both") == ["Ada", "both"]
        assert ask(ben, "status")["id"] == ben.player_id


@pytest.mark.usefixtures("needs_psutil")
def test_a_crash_is_not_reported_through_a_cut():
    with run_script(SERVER, players=2) as game:
        host = game.wait_for_host()
        (other,) = set(game.players) - {host}
        game.cut_off(host)
        processes = psutil.Process(host._process.pid).children()
        game.crash(host)
        wait_until_gone(processes)  # the watchdog has had its chance
        assert "paused" in other.prompt


def test_a_kick_makes_room_in_a_full_game():
    with run_script(SERVER, max_players=2) as game:
        ada, ben = game.players
        with pytest.raises(NoProgress, match=r"(?s)Cyn exited.*full"):
            game.add_players()
        with pytest.raises(Refused, match="Ada cannot kick Ada"):
            game.kick(ada)
        game.kick(ben)
        game.wait_for_prompt(ben, "removed")
        (dev,) = game.add_players()
        assert ask(dev, "status")["players"] == ["Ada", "Dev"]


def test_a_rematch_has_a_new_world_and_the_same_options_even_after_a_crash_in_the_lobby():
    with run_script([SERVER, "--flag"], server_options={"size": 10}) as game:
        ada, ben, cyn = game.players
        address = ben.address
        ask(ben, "add first")
        with closing(Client(socket.create_connection(address))) as client:
            client.send("end_match Ben wins.")
            for player in game.players:
                game.wait_for_prompt(player, "Ben wins.")
        game.choose(cyn, "quit")
        game.choose(ben, "again")
        game.wait_for_prompt(ben, "In the lobby")
        game.crash(ada)
        game.choose(ben, "start")
        assert game.wait_for_host() is ben
        assert ben.address == address
        assert ask(ben, "add second") == ["second"]
        assert ask(ben, "table")["options"] == {"size": 10}

        game.revive(cyn)
        game.wait_for_prompt(cyn, "")
        assert ask(cyn, "table")["seat"] == 2


def test_a_timeout_shows_the_prompts_and_the_traceback(tmp_path):
    script = tmp_path / "server.py"
    script.write_text(readme.GOLD_SERVER.replace("for _ in moves:", "for _ in 1 / 0:"), encoding="utf-8")
    with run_script(script, players=2) as game:
        ada, ben = game.players
        with socket.create_connection(ben.address):
            game.wait_until(lambda: "ZeroDivisionError" in ada.output + ben.output)
        game.cut_off(ben)
        game.wait_for_prompt(ben, "paused")
        game.timeout_s = 0
        with pytest.raises(NoProgress, match="waited 0 s for Ada's prompt to contain 'wins'") as caught:
            game.wait_for_prompt(ada, "wins")
    assert "for _ in 1 / 0:" in str(caught.value)
    assert "--- Ben: Status(prompt='The game is paused: waiting for Ada" in str(caught.value)


@pytest.mark.usefixtures("needs_psutil")
def test_a_failed_assertion_shows_the_output_and_leaves_nothing_behind(temporary):
    before = set(psutil.Process().children(recursive=True))
    with pytest.raises(AssertionError) as caught, run_script(SERVER) as game:
        processes = set(psutil.Process().children(recursive=True)) - before
        game.crash_host()  # its watchdog is now an orphan
        raise AssertionError
    assert "The host crashed" in caught.value.__notes__[0]
    assert len(processes) > len(game.players)
    assert all(map(is_gone, processes))
    assert not any(temporary.glob("failover-*"))


@pytest.mark.parametrize("ending", ["kill", *(["interrupt"] if sys.platform != "win32" else [])])
@pytest.mark.usefixtures("needs_psutil")
def test_nothing_outlives_a_test_that_is_ended_from_outside(temporary, ending):
    with Program(sys.executable, "-c", HANGING_TEST) as test:
        test.expect("running")
        processes = psutil.Process(test.pid).children(recursive=True)
        assert any(temporary.glob("failover-*"))
        os.kill(test.pid, signal.SIGINT if ending == "interrupt" else getattr(signal, "SIGKILL", signal.SIGTERM))
        wait_until_gone(processes)
        wait_for(lambda: not any(temporary.glob("failover-*")), "the folder to be deleted")


@pytest.mark.parametrize(
    ("options", "error", "message"),
    [
        ({"server": "missing.py", "players": 1}, NoProgress, "cannot find the server's script"),
        ({"name": "Me", "bind": "127.0.0.1"}, UsageError, "remove bind, name"),
        ({"players": 9}, UsageError, "from 1 to 8, got 9"),
        ({"players": 0}, UsageError, "from 1 to 8, got 0"),
    ],
)
def test_a_wrong_argument_is_named(temporary, options, error, message):
    with pytest.raises(error, match=message), run_script(**{"server": SERVER, **options}):
        pass
    assert not any(temporary.glob("failover-*"))
