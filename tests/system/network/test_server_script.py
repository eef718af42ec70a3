"""A server script's game crosses firewalls and the relay, and only one server acts through stalls and splits."""

import random
import signal
import socket
import threading
from contextlib import suppress

import psutil
import pytest

from failover.hosting.player.supervisor import WAIT_S
from failover.hosting.role import SLOW_SAVES
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.network.support.homes import Router
from tests.system.network.support.namespaces import call_inside, inside
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.system.support.script_game import ScriptGame, wait_until_gone, wait_until_hosting

NAMES = ("Ada", "Ben", "Cyn")


@pytest.fixture
def game():
    with ScriptGame() as game:
        yield game


def start(game, name, namespace, **options):
    def new_socket(kind):
        return call_inside(namespace, lambda: socket.socket(type=kind))

    return game.start(name, prefix=inside(namespace), new_socket=new_socket, **options)


def gather(game, namespaces, **options):
    players = [start(game, name, each, **options) for name, each in zip(NAMES, namespaces, strict=False)]
    wait_until_hosting(*players)
    for player in players:
        player.ask(f"add {player.name}")
    return players


def flood(player):
    """Keep a connection full in both directions, until it is closed."""
    sock = player.connect().socket

    def upload():
        with suppress(OSError):
            sock.sendall(b"echo\n")
            while True:
                sock.sendall(bytes(20_000))

    def download():
        with suppress(OSError):
            while sock.recv(65_536):
                pass

    for target in (upload, download):
        threading.Thread(target=target, daemon=True).start()
    return sock


def test_the_server_moves_behind_a_firewall_that_admits_only_replies(lan, game):
    for number in (1, 2):
        lan.set_firewall(number, admits_udp=False)
    ada, ben, cyn = gather(game, lan.namespaces)
    ada.kill()
    assert ben.ask("add first") == [*NAMES, "first"]
    assert cyn.ask("add second") == [*NAMES, "first", "second"]
    assert start(game, "Ada", lan.namespaces[0]).ask("add back")[-2:] == ["second", "back"]


def test_the_relay_carries_the_game_and_is_reported_as_its_limit(open_homes, game):
    *places, server = open_homes(Router.RANDOM, Router.RANDOM, Router.NONE).members
    with RelayProcess(server.prefix):
        ada, ben = gather(game, [each.namespace for each in places], relay=server.address)
        pid = ben.ask("status")["pid"]
        connection = ben.clients[-1]
        flood(ben)
        ben.expect("prompt: The game lags, because you reach Ada through a relay")
        assert connection.ask("add flooded")[-1] == "flooded"
        assert connection.ask("status")["pid"] == pid

        ada.kill()
        connection.wait_until_closed()
        assert ben.connect().ask("add alone") == ["Ada", "Ben", "flooded", "alone"]


@pytest.mark.long
def test_floods_on_a_slow_link_starve_neither_heartbeats_nor_saves(lan, game):
    ada, *guests = gather(game, lan.namespaces)
    connections = [each.clients[-1] for each in guests]
    pid = ada.ask("status")["pid"]
    lan.degrade(0, kbit_per_s=1_000, loss_percent=0)
    for guest in guests:
        for _ in range(3):
            flood(guest)
    for guest in guests:
        guest.expect("prompt: The game lags, because the connection to Ada is too slow")
    for number in range(20):
        assert connections[number % 2].ask(f"add {number}")[-1] == str(number)
    assert connections[0].ask("status")["pid"] == pid
    assert "Paused" not in ada.output


def test_the_guests_learn_that_a_move_waits_for_a_save_over_the_hosts_weak_link(lan, game):
    ada, *guests = gather(game, lan.namespaces)
    lan.degrade(0, kbit_per_s=400, loss_percent=0)
    word = random.Random(0).randbytes(500_000).hex()
    ada.clients[-1].send(f"add {word}")  # the guests' logs and tunnels show no sign of this
    for guest in guests:
        guest.expect(f"prompt: {SLOW_SAVES}")
    lan.degrade(0, kbit_per_s=100_000, loss_percent=0)
    assert ada.clients[-1].receive()[-1] == word


def test_a_short_stall_keeps_the_server_and_a_long_one_ends_it_before_its_connections(lan, game):
    ada, ben = gather(game, lan.namespaces[:2])
    server = psutil.Process(ada.ask("status")["pid"])
    own, remote = ada.clients[-1], ben.clients[-1]

    for player in (ada, ben):
        player.set_wait(DEADLINE_S)  # however busy this computer is, the first stall is short
    saver = ada.connect()
    saver.ask("status")
    since = len(ada.output)
    lan.drop_incoming(1, [0])
    saver.send("add pending")  # this makes Ada's log the longer one, so only she can win the next election
    ada.expect("Paused", since)
    own.send("status")
    remote.send("add stalled")
    own.socket.settimeout(0.1)
    with pytest.raises(TimeoutError):  # without the lease, even the host's own player gets no answer
        own.socket.recv(1, socket.MSG_PEEK)
    own.socket.settimeout(DEADLINE_S)
    lan.drop_incoming(1, [])
    assert saver.receive() == ["Ada", "Ben", "pending"]
    assert remote.receive() == ["Ada", "Ben", "pending", "stalled"]
    assert own.receive()["pid"] == server.pid

    ada.set_wait(WAIT_S)
    lan.drop_outgoing(1)
    own.wait_until_closed()
    ada.connect().wait_until_closed()
    wait_until_gone([server])
    lan.restore_outgoing(1)
    assert ben.ask("status")["seats"] == ["Ada", "Ben"]
    assert ada.ask("add resumed") == ["Ada", "Ben", "pending", "stalled", "resumed"]


def test_the_server_of_a_frozen_host_neither_saves_nor_answers_when_it_wakes(lan, game):
    ada, ben, cyn = gather(game, lan.namespaces)
    server = psutil.Process(ada.ask("status")["pid"])
    own = ada.clients[-1]
    ada.send_signal(signal.SIGSTOP)
    wait_for(lambda: psutil.Process(ada.pid).status() == psutil.STATUS_STOPPED)  # other threads run until then
    own.send("add stale")
    assert ben.ask("add fresh")[-1] == "fresh"
    wait_for(lambda: cyn.ask("status")["pid"] != server.pid)

    ada.send_signal(signal.SIGCONT)
    own.wait_until_closed()
    wait_until_gone([server])
    assert ada.ask("add awake") == [*NAMES, "fresh", "awake"]


@pytest.mark.long
def test_a_rejoin_ends_the_server_of_the_copy_that_is_given_up(lan, game):
    ada, ben = gather(game, lan.namespaces[:2], continue_after_s=3)
    for number in (0, 1):
        lan.drop_incoming(number, [1 - number])
    assert ada.ask("add left")[-1] == "left"
    assert ben.ask("add right")[-1] == "right"
    servers = {each: psutil.Process(each.ask("status")["pid"]) for each in (ada, ben)}
    for number in (0, 1):
        lan.drop_incoming(number, [])
    ben.expect("Split: ")
    ben.type("choose rejoin")
    wait_until_gone([servers[ben]])
    assert ben.ask("add together") == ["Ada", "Ben", "left", "together"]


@pytest.mark.long
def test_the_connections_of_a_silent_player_close_in_the_end(lan, game):
    ada, _, _ = gather(game, lan.namespaces)
    lan.drop_outgoing(2)
    wait_for(lambda: ada.ask("status")["seats"] == ["Ada", "Ben"])
    wait_for(lambda: ada.ask("status")["players"] == ["Ada", "Ben"])


@pytest.mark.usefixtures("relaxed_timing")  # the last data is lost if the host changes
def test_a_host_that_closes_an_ended_game_waits_for_a_player_who_lags(lan, game):
    ada, ben, cyn = gather(game, lan.namespaces)
    lagging = cyn.clients[-1]
    lagging.send("report_winner")
    assert lagging.receive() == "waiting"
    lan.drop_incoming(2, [0, 1])
    ada.ask("end Ada wins.")
    for player in (ada, ben):
        player.clients[-1].wait_until_closed()
        player.stdin.close()
    lan.drop_incoming(2, [])
    assert lagging.receive() == "Ada wins."
    lagging.wait_until_closed()
    lagging.close()
    cyn.expect("RoomClosed: Ada wins.")
    assert "Paused" not in cyn.output
