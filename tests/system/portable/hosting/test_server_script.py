"""The library runs a game's server script on the host, and carries its clients' traffic."""

import os
import random
import socket
import sys
import threading

import psutil
import pytest

from tests.support.tiers import long
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.support.program import Program
from tests.system.support.script_game import (
    PROGRAMS,
    Client,
    ScriptGame,
    exchange_datagram,
    wait_until_gone,
    wait_until_hosting,
)


@pytest.fixture
def game(relaxed_timing):
    with ScriptGame(bind="127.0.0.1") as game:
        yield game


@pytest.fixture
def process_table(require):
    require(sys.platform != "linux" or os.path.exists("/proc/self"), "on Linux, psutil needs /proc")


@pytest.mark.usefixtures("process_table")
def test_play_continues_after_the_host_is_killed_and_when_it_returns(game):
    ada, ben, cyn = players = [game.start(name) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    for player in players:
        player.ask(f"add {player.name}")
    ada_id = ada.status()["id"]
    assert ada.ask("status")["id"] == ada_id
    grandchild = psutil.Process(ada.ask("spawn"))
    descendants = ada.descendants()
    assert grandchild in descendants
    old_connection = ben.clients[-1]

    ada.kill()
    wait_until_gone(descendants)
    old_connection.wait_until_closed()
    assert ben.ask("add later") == ["Ada", "Ben", "Cyn", "later"]
    wait_for(lambda: cyn.ask("status")["players"] == ["Ben", "Cyn"])
    assert "Ada" in cyn.ask("status")["seats"]  # her dying server could not save that she had disconnected
    large = random.Random(1).randbytes(20_000)
    assert exchange_datagram(ben, large) == b"Ben" + large
    assert exchange_datagram(cyn, b"") == b"Cyn"

    ada = game.start("Ada")
    assert ada.ask("add back")[-2:] == ["later", "back"]
    assert ada.ask("status")["id"] == ada_id
    assert "Traceback" not in ada.output + ben.output + cyn.output


@pytest.mark.usefixtures("process_table")
def test_a_host_that_quits_keeps_the_last_save_and_all_seats(game):
    ada, ben = game.start("Ada"), game.start("Ben")
    wait_until_hosting(ada, ben)
    ben.ask("add Ben")
    ada.ask("add Ada")
    descendants = ada.descendants()
    ada.ask("add_unconfirmed last")
    assert ada.finish() == 0
    wait_until_gone(descendants)

    ben.clients[-1].wait_until_closed()
    assert ben.ask("status")["seats"] == ["Ada", "Ben"]
    assert ben.ask("add next") == ["Ben", "Ada", "last", "next"]


def test_bytes_arrive_intact_at_a_slow_reader_and_after_a_half_close(game):
    players = game.start("Ada"), game.start("Ben")
    data = random.Random(2).randbytes(3_000_000)

    def upload(sock):
        sock.sendall(b"echo\n" + data)
        sock.shutdown(socket.SHUT_WR)

    for player in players:
        sock = player.connect().socket
        uploader = threading.Thread(target=upload, args=[sock])
        uploader.start()
        assert player.connect().ask("status")["you"] == player.name  # the stalled connection blocks no other
        received = bytearray()
        while chunk := sock.recv(65_536):
            received += chunk
        uploader.join()
        assert received == data


def test_the_server_sees_the_end_of_a_player_who_crashes_or_is_kicked(game):
    ada, ben, cyn = players = [game.start(name) for name in ("Ada", "Ben", "Cyn")]
    wait_until_hosting(*players)
    for player in players:
        player.ask(f"add {player.name}")

    ada.type("kick Cyn")
    cyn.clients[-1].wait_until_closed()
    cyn.expect("prompt: You were removed")
    wait_for(lambda: ada.ask("status")["seats"] == ["Ada", "Ben"])
    wait_until_hosting(ada, ben)
    ben.kill()
    wait_for(lambda: ada.ask("status")["seats"] == ["Ada"])
    wait_for(lambda: ada.ask("status")["players"] == ["Ada"])


def test_only_players_get_in(game):
    ada = game.start("Ada", origins=["HTTPS://Example.org:443/game/"])
    server_address = "127.0.0.1", ada.ask("status")["port"]
    assert ada.connect(server_address).receive() == "stranger"

    def open_page(origin):
        client = ada.connect()
        client.socket.sendall(f"GET / HTTP/1.1\r\nOrigin: {origin}\r\n\r\n".encode())
        return client.socket.recv(12)

    assert open_page("https://example.org").startswith(b'"/ HTTP')
    assert open_page("http://localhost:8000").startswith(b'"/ HTTP')
    assert open_page("https://example.org.evil.test") == b"HTTP/1.1 403"
    ada.expect("refused a connection from 'https://example.org.evil.test'")


@pytest.mark.parametrize(
    ("request_", "reason"),
    [
        ("spoil", "cannot save the world: state"),
        ("crash tick", "crashed with ZeroDivisionError: the physics broke"),
        pytest.param("crash main", "crashed with LookupError: the main loop broke", marks=pytest.mark.long),
    ],
)
def test_a_failing_server_gives_up_the_role_and_the_players_see_why(game, request_, reason):
    ada, ben = game.start("Ada"), game.start("Ben")
    wait_until_hosting(ada, ben)
    ben.ask("add before")
    pid = ben.ask("status")["pid"]
    doomed = ada.connect()
    doomed.ask("add Ada")
    doomed.send("raise_here")
    doomed.wait_until_closed()
    assert ben.ask("status")["pid"] == pid  # the failure of one player's thread is not the server's

    ben.clients[-1].send(request_)
    for player in (ada, ben):
        player.expect(f"MoveRejected: Ada's server has stopped: script_server.py {reason}")
        player.expect(f"prompt: .*script_server.py {reason}")
    ada.clients.pop().close()
    assert ada.ask("add after") == ["before", "Ada", "after"]
    assert ada.status()["host"] == "Ben"


@pytest.mark.parametrize("names", [["Ada"], *long(["Ada", "Ben"])])
def test_a_server_that_fails_everywhere_is_no_longer_restarted(game, names):
    players = [game.start(name, {"SCRIPT_FAULT": "crash"}) for name in names]
    for player in players:
        player.expect("after 3 failures, this computer will not run it again")
        player.expect("prompt: No computer can run the server. .* crashed with RuntimeError: no map")
        player.connect().wait_until_closed()  # a blocking client gets to show the prompt

    cyn = game.start("Cyn")
    assert players[0].ask("add rescued") == ["rescued"]
    assert cyn.status()["host"] == "Cyn"
    assert [each.output.count("started as ") for each in players] == [3] * len(names)


def test_a_server_without_a_listener_is_reported_and_then_replaced(game):
    ada = game.start("Ada")
    served = ada.connect()
    served.ask("add first")
    served.ask("stop_listening")
    ada.connect().wait_until_closed()
    ada.expect("prompt: The server on Ada's computer is not accepting connections")
    assert served.ask("add second") == ["first", "second"]

    ada.clients.remove(served)
    served.close()
    assert ada.ask("add third") == ["first", "second", "third"]
    ada.expect("script_server.py does not accept TCP connections")


@pytest.mark.long
@pytest.mark.usefixtures("process_table")
def test_a_frozen_server_is_reported_to_every_player_and_then_replaced(game):
    ada, ben = (game.start(name, poll_timeout_s=12) for name in ("Ada", "Ben"))
    wait_until_hosting(ada, ben)
    ben.ask("add before")
    psutil.Process(ben.ask("status")["pid"]).suspend()
    for player in (ada, ben):
        player.expect("prompt: Waiting for the server on Ada's computer")
    assert ben.ask("add after") == ["before", "after"]
    ben.expect("script_server.py is not responding")


@pytest.mark.long
def test_a_server_that_never_listens_is_reported(game):
    ada = game.start("Ada", {"SCRIPT_FAULT": "deaf"})
    ada.expect("prompt: .*script_server.py did not listen on host.address within 10 seconds")


@pytest.mark.usefixtures("process_table")
def test_a_script_that_is_stuck_before_attach_ends_with_its_player(game):
    ada = game.launch("Ada", {"SCRIPT_FAULT": "stuck"})
    script = psutil.Process(int(ada.expect(r"stuck: (\d+)\s")[1]))
    ada.kill()
    wait_until_gone([script])


def test_a_new_version_migrates_its_save_once_and_a_faulty_one_leaves_it_unchanged(game):
    ada = game.start("Ada")
    ada.ask("add first")
    assert ada.finish() == 0

    faulty = game.launch("Ada", {"SCRIPT_FAULT": "migrate"}, version=3)
    faulty.expect("WrongVersion: .* from version 1 .* migrate raised KeyError: 'gold'. Correct migrate.")
    assert faulty.finish() == 1
    broken = game.launch("Ada", {"SCRIPT_FAULT": "import"}, version=3)
    broken.expect("WrongVersion: .* script_server.py crashed with ImportError: no module")
    assert broken.finish() == 1
    for _ in range(2):
        ada = game.start("Ada", version=2)
        assert ada.ask("add second") == ["first", "migrated-from-1", "second"]
        assert ada.finish() == 0


def test_the_script_runs_alone_for_debugging():
    with Program(sys.executable, PROGRAMS / "script_server.py") as script:
        address = "127.0.0.1", int(script.expect(r"connect to 127.0.0.1:(\d+)\s")[1])

        def connect():
            try:
                return Client(socket.create_connection(address, DEADLINE_S))
            except ConnectionRefusedError:
                return None

        client = wait_for(connect)
        assert client.ask("add word") == ["word"]
        assert client.ask("status")["you"] == "Player 1"
        client.close()
