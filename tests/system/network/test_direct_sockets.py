"""The samples of docs/hosting/in-process.md cope with a firewall, a dragged window, a busy port and a kick."""

import signal

import pytest

from tests.support.tiers import long
from tests.system.network.support.laptops import start_python
from tests.system.network.support.namespaces import inside, run
from tests.system.network.support.samples import PROGRAMS, SAMPLES, Table, expect_host

SOCKET_SAMPLES = ("gold", "own-server")
UNRESPONSIVE = "The server is not responding"
FIREWALL = """
table ip firewall {
    chain input {
        type filter hook input priority filter
        iifname eth0 meta l4proto { tcp, udp } th dport 5555 drop
    }
}
"""
HOLD_PORT = """
import signal, socket
listener = socket.create_server(("", 5555))
receiver = socket.socket(type=socket.SOCK_DGRAM)
receiver.bind(("", 5555))
print("Bound")
signal.pause()
"""


def samples(*in_ci):
    return [*in_ci, *long(*(name for name in SOCKET_SAMPLES if name not in in_ci))]


@pytest.fixture
def table(lan, tmp_path, name):
    with Table(lan, tmp_path, SAMPLES[name]) as table:
        yield table


def block_game_port(table, number):
    run(*inside(table.lan.namespaces[number]), "nft", "-f", "-", text=FIREWALL)


def run_beside_ada(table, *arguments):
    return table.enter_context(start_python(inside(table.lan.namespaces[0]), arguments, {}))


def expect_play(table, player):
    """Wait until a server answers this player."""
    since = len(player.output)
    if table.sample.has_window:
        player.type("watch 30")
        player.expect("Moved", since)
    else:
        player.expect(table.sample.moved, since)


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("name", samples("gold"))
def test_a_host_behind_a_firewall_resigns_and_the_client_reports_the_wait(table):
    block_game_port(table, 0)
    ada = table.start("Ada")
    ben = table.start("Ben")
    ben.expect(UNRESPONSIVE)
    for player in (ada, ben):
        expect_host(player, "Ben")
        expect_play(table, player)


@pytest.mark.long
@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("name", SOCKET_SAMPLES)
def test_the_players_see_the_reason_if_every_port_is_blocked_until_a_reachable_player_joins(table):
    players = table.gather()
    expect_play(table, players[1])
    for number in (0, 1):
        block_game_port(table, number)
    players[1].expect(UNRESPONSIVE)
    for player in players:
        player.expect("cannot run the server: the other players cannot reach its port")

    table.start("Cyn")
    for player in players:
        expect_host(player, "Cyn")
        expect_play(table, player)


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize(
    ("name", "dragger", "frames"),
    [
        ("own-server", "host", 30),
        # 500 frames outlast both the library's wait for a poll and the server's wait for another player.
        pytest.param("own-server", "host", 500, marks=pytest.mark.long),
        pytest.param("own-server", "client", 500, marks=pytest.mark.long),
    ],
)
def test_a_dragged_window_neither_freezes_the_other_player_nor_moves_the_server(table, dragger, frames):
    ada, ben = table.gather()
    dragged, other = (ada, ben) if dragger == "host" else (ben, ada)
    dragged.type("drag")
    dragged.expect("Dragging")
    other.type(f"watch {frames}")
    other.expect("Moved")
    assert "Host: Ben" not in other.output

    dragged.type("drop")
    expect_play(table, dragged)
    table.quit(dragged)


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("name", samples("gold"))
def test_a_kicked_player_sees_the_reason_and_gets_no_more_answers(table, name):
    table.wrappers = [PROGRAMS / "kicking.py"]
    ada, ben = table.gather()
    expect_play(table, ben)
    ada.send_signal(signal.SIGUSR1)
    ada_id, ben_id = ada.expect(r"(\S+) has kicked (\S+)\n").groups()
    ben.expect("(?i)you .*(removed|kicked)")
    ben.kill()  # a client that keeps sending would divert the answers from the probe

    client = run_beside_ada(table, PROGRAMS / "sample_client.py", name, ben_id, ada_id)
    assert client.expect(r"Answered: (\w+)\n")[1] == "False"
    expect_play(table, ada)
    assert "Traceback" not in ada.output + ben.output


@pytest.mark.long
@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("name", SOCKET_SAMPLES)
def test_a_server_starts_once_another_program_frees_its_port(table):
    other_program = run_beside_ada(table, "-c", HOLD_PORT)
    other_program.expect("Bound")
    ada = table.start("Ada")
    ada.expect("cannot run the server: another program is using its port")
    other_program.kill()
    expect_play(table, ada)


@pytest.mark.long
@pytest.mark.parametrize("name", SOCKET_SAMPLES)
def test_a_server_that_restarts_on_the_same_computer_gets_its_port_back(table, observer):
    players = table.gather()
    expect_play(table, players[1])
    pids = [each.pid for each in players]
    host = pids.index(observer.wait_for_pair(pids).pid)
    since = len(players[host].output)

    # The host of two loses its lease, and later continues alone, while its old connections are still closing.
    table.lan.cut(1 - host)
    players[host].expect("paused", since)
    players[host].expect("Host: |The game has resumed", len(players[host].output))
    expect_play(table, players[host])
    assert "using its port" not in players[host].output
