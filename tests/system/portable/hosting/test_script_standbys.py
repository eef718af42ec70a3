"""The players learn in advance that a computer cannot run the server script."""

import os
import signal
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.waiting import wait_for
from tests.system.support.inline_script import ATTACH, SERVE, write_script
from tests.system.support.script_game import ScriptGame, wait_until_hosting

WITH_SWORD = """
class Sword:
    pass

host = attach(state_types=[Sword])
world = (host.load() or [[]])[0]
save = host.save
host.save = lambda words: save([words, Sword() if "sword" in words else None])
"""
WITHOUT_SWORD = WITH_SWORD.replace("Sword", "Dagger")


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1") as game:
        yield game


def outlook(player):
    status = player.status()
    return status["survives_crash"], status["next_host"], status["prompt"]


def test_a_syntax_error_is_reported_to_everyone_until_it_is_corrected(game, tmp_path):
    ada = game.start("Ada", server=write_script(tmp_path / "Ada", ATTACH, SERVE))
    pid = ada.ask("")
    ben = game.start("Ben", server=write_script(tmp_path / "Ben", ATTACH, "if True\n"))
    for player in (ada, ben):
        notice = player.expect(r"prompt: (Ben's computer cannot take over .* SyntaxError: .*server.py, line .*\.)")
        assert outlook(player) == (False, "", notice[1])
    ada.type("hand_over Ben")
    wait_for(lambda: ada.output.count("MoveRejected: Ben's computer cannot take over") == 2)
    assert ben.output.count('server.py", line') == 1

    write_script(tmp_path / "Ada", ATTACH, "# edited\n", SERVE)
    write_script(tmp_path / "Ben", ATTACH, SERVE)
    wait_for(lambda: outlook(ada) == outlook(ben) == (True, "Ben", None))
    assert ben.ask("first") == ["first"]
    assert ben.ask("") == pid
    ada.kill()
    assert ben.ask("second") == ["first", "second"]


def test_a_script_that_differs_is_named_once_and_is_the_last_to_take_over(game, tmp_path):
    ada = game.start("Ada", server=write_script(tmp_path / "Ada", ATTACH, SERVE))
    ben = game.start("Ben", server=write_script(tmp_path / "Ben", ATTACH, "STEP = 1\n", SERVE))
    equal = write_script(tmp_path / "Cyn", ATTACH, SERVE)
    Path(equal).write_text(Path(equal).read_text(), newline="\r\n")
    cyn = game.start("Cyn", server=equal)
    wait_until_hosting(ada, ben, cyn)
    for player in (ada, ben, cyn):
        player.expect("Ben's copy of the game differs from Ada's")
    wait_for(lambda: ada.status()["next_host"] == "Cyn")
    ada.type("hand_over Ben")
    cyn.expect("Ben is now the host")
    assert cyn.ask("first") == ["first"]
    assert [each.output.count("differs") for each in (ada, ben, cyn)] == [1, 1, 1]
    game.start("Dev", server=str(tmp_path / "Ben" / "server.py"), max_players=9).expect("Dev's copy .* differs")


def test_an_outdated_script_is_noticed_once_the_world_needs_the_new_one(game, tmp_path):
    current = write_script(tmp_path / "current", WITH_SWORD, SERVE)
    outdated = write_script(tmp_path / "outdated", WITHOUT_SWORD, SERVE)
    ada = game.start("Ada", server=current)
    ben = game.start("Ben", server=outdated)
    wait_until_hosting(ada, ben)
    ben.ask("shield")
    assert outlook(ada) == (True, "Ben", None)

    ben.ask("sword")
    ada.expect("prompt: Ben's computer cannot take over .* cannot load the world.*Sword")
    assert outlook(ada)[:2] == (False, "")
    cyn = game.start("Cyn", server=current)
    wait_until_hosting(ada, ben, cyn)  # a crash during Cyn's promotion would pause the game
    wait_for(lambda: outlook(ada)[:2] == (True, "Cyn"))
    ada.kill()
    assert cyn.ask("helmet") == ["shield", "sword", "helmet"]


@pytest.mark.parametrize("loss", ["crash", pytest.param("failing server", marks=pytest.mark.long)])
def test_a_computer_whose_standby_has_failed_is_tried_if_no_other_can_serve(game, tmp_path, loss):
    package = tmp_path / "installed"
    broken = tmp_path / "broken"
    crash_if_broken = f"assert not os.path.exists({str(broken)!r})\n"
    ada = game.start("Ada", server=write_script(tmp_path / "Ada", ATTACH, crash_if_broken, SERVE))
    ben = game.start("Ben", server=write_script(tmp_path / "Ben", f"os.stat({str(package)!r})\n", ATTACH, SERVE))
    ada.expect("prompt: Ben's computer cannot take over .* FileNotFoundError")
    wait_for(lambda: ada.status()["has_votes"] and ben.status()["has_votes"])
    assert ben.ask("first") == ["first"]

    package.touch()
    if loss == "crash":
        ada.kill()
    else:
        broken.touch()
        os.kill(ben.ask(""), signal.SIGTERM)
    ben.clients[-1].wait_until_closed()
    assert ben.ask("second") == ["first", "second"]
    assert ben.status()["host"] == "Ben"


def test_a_new_host_that_awaits_its_standby_is_not_blamed_for_the_former_hosts_link(game, tmp_path):
    held = tmp_path / "held"
    wait_while_held = f"while os.path.exists({str(held)!r}):\n    time.sleep(0.05)\n"
    ada = game.start("Ada", server=write_script(tmp_path / "Ada", ATTACH, SERVE))
    print_pid = "print(f'standby {os.getpid()}\\n', end='')\n"  # one write, because the player shares this stream
    ben = game.start("Ben", server=write_script(tmp_path / "Ben", print_pid, wait_while_held, ATTACH, SERVE))
    wait_until_hosting(ada, ben)
    ben.type("limit 15000")
    sock = ben.connect().socket
    sock.setblocking(False)

    def flood():
        with suppress(BlockingIOError):
            sock.send(bytes(20_000))
        return "prompt: The game lags, because the connection to Ada is too slow" in ben.output

    wait_for(flood, "the prompt about Ben's link")

    held.touch()
    since = len(ben.output)
    os.kill(int(ben.expect(r"standby (\d+)")[1]), signal.SIGTERM)
    ben.expect("standby", since)
    ada.kill()
    ben.expect("prompt: Waiting for the server on Ben's computer")
    assert "connection to Ben" not in ben.output


@pytest.mark.long
def test_installing_the_missing_package_clears_the_notice(game, tmp_path):
    packages = tmp_path / "site-packages"
    packages.mkdir()
    ada = game.start("Ada", server=write_script(tmp_path / "Ada", ATTACH, SERVE))
    environment = {"PYTHONPATH": os.pathsep.join([os.environ["PYTHONPATH"], str(packages)])}
    game.start("Ben", environment, server=write_script(tmp_path / "Ben", "import physics\n", ATTACH, SERVE))
    ada.expect("prompt: Ben's computer cannot take over .* No module named 'physics'")
    (packages / "physics.py").touch()
    wait_for(lambda: outlook(ada) == (True, "Ben", None))


WITH_GOLD = """
class Purse:
    gold = 0

host = attach(state_types=[Purse])
world, purse = host.load() or [[], Purse()]
purse.gold += 1
save = host.save
host.save = lambda words: save([words, purse])
"""
WITHOUT_GOLD = "from failover.rooms import transient\n" + WITH_GOLD.replace(
    "[Purse]", '[Purse, transient(Purse, "gold")]'
).replace("    gold = 0", "    gold = 0\n    color = None")


def test_a_script_that_would_drop_an_attribute_does_so_only_as_an_edit(game, tmp_path, rooms_folder):
    current = write_script(tmp_path / "current", WITH_GOLD, SERVE)
    outdated = write_script(tmp_path / "outdated", WITHOUT_GOLD, SERVE)
    ada = game.start("Ada", server=current)
    ada.ask("first")
    ben = game.start("Ben", server=outdated)
    ben.expect("prompt: Ben's computer cannot take over .* the copies differ, .* drop Purse.gold")
    for player in (ben, ada):
        assert player.finish() == 0
    game.launch("Ben", server=outdated).expect("no place for Purse.gold")
    assert not list(rooms_folder.rglob("*.archive"))

    ada = game.start("Ada", server=outdated)
    assert ada.ask("second") == ["first", "second"]
    assert len(list(rooms_folder.rglob("*.archive"))) == 1
