"""A game with its own TCP server loses and repeats no confirmed move, and its clients follow the host."""

import itertools
import re
import signal
from contextlib import ExitStack

import pytest

from tests.support.tiers import long
from tests.system.network.support.homes import Router
from tests.system.network.support.laptops import NAMES, Laptops
from tests.system.network.support.namespaces import inside, ip, run
from tests.system.network.support.relayed_cluster import RelayProcess

DISK_SIZE = 8 << 20
NO_UDP_OVER_IPV4 = """
table ip no_udp {
    chain input {
        type filter hook input priority filter
        iifname eth0 ip protocol udp drop
    }
}
"""


class Players(Laptops):
    """Laptops that run `programs/own_server.py`."""

    _move_numbers = itertools.count()

    def arguments(self, number):
        return "-m", "tests.system.network.programs.own_server", NAMES[number], *filter(None, [self.code])

    def gather(self, count):
        for number in range(len(self.running), count):
            self.start(number)
            self.play(number)

    def play(self, number):
        """Make a move, and return all moves of the world that the server confirms."""
        word = f"{NAMES[number]}{next(self._move_numbers)}"
        return self.ask(number, f"move {word}", f"(?<=world after {word}:).*\n").split()

    def wait_for_host(self):
        """Wait until the game would survive the loss of any laptop, and return the host's number."""
        report = self.wait_for_pair() if len(self.running) == 2 else self._observer.wait_for_host()
        return NAMES.index(report.name)

    def others(self, number):
        return sorted(self.running.keys() - {number})

    def check_history(self, given_up=()):
        """Check that every laptop can play, and that each confirmed move still has its place."""
        output = "".join(each.output for each in self.started)
        confirmed = re.findall(r"confirmed: (\w+) (\d+)\n", output)
        expected = {(int(place), word) for word, place in confirmed if word not in given_up}
        assert expected and "Traceback" not in output, output
        for number in self.running:
            moves = self.play(number)
            assert expected <= set(enumerate(moves))
            assert len(moves) == len(set(moves))
            assert set(moves).isdisjoint(given_up)
        if not given_up:
            self.check_no_warnings()
        self._check_roles()

    def _check_roles(self):
        all_epochs = []
        for program in self.started:
            events = re.findall(r"(BecomeHost|StopHost): (.*)\n", program.output)
            epochs = [epoch for kind, epoch in events if kind == "BecomeHost"]
            alternating = [(kind, epoch) for epoch in epochs for kind in ("BecomeHost", "StopHost")]
            assert events in (alternating, alternating[:-1])
            all_epochs += epochs
        assert len(all_epochs) == len(set(all_epochs))


@pytest.fixture
def game(lan, tmp_path, observer):
    with Players(lan.namespaces, tmp_path, observer) as game:
        yield game


@pytest.mark.parametrize("victim", ["host", *long("client")])
@pytest.mark.parametrize("fault", ["link", *long("kill", "freeze", "power")])
@pytest.mark.parametrize("count", [3, *long(2)])
def test_play_continues_when_a_laptop_is_lost_and_when_it_returns(lan, game, count, fault, victim):
    game.gather(count)
    for number in game.running:
        game.ask(number, "autoplay", r"confirmed: \d")
    host = game.wait_for_host()
    lost = host if victim == "host" else game.others(host)[0]
    program = game.running[lost]

    if fault in ("link", "power"):
        lan.cut(lost)
    if fault in ("kill", "power"):
        program.kill()
    if fault == "freeze":
        program.send_signal(signal.SIGSTOP)
    for number in game.others(lost):
        game.play(number)

    lan.mend(lost)
    if fault in ("kill", "power"):
        game.start(lost)
    else:
        program.send_signal(signal.SIGCONT)
    game.play(lost)
    game.check_history()


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("change", ["stale", *long("")], ids=["changed", "unchanged"])
@pytest.mark.parametrize("count", [3, *long(2)])
def test_a_save_fails_if_the_next_host_has_loaded_since_the_last_poll(game, count, change):
    game.gather(count)
    host = game.wait_for_host()
    game.play(host)
    frozen = game.running[host]
    other = game.running[game.others(host)[0]]
    since = len(other.output)
    frozen.type(f"freeze {change}")
    if count == 2:  # the relaxed timing has a very long countdown
        other.expect("Type 'alone'", since)
        other.type("choose alone")
    successor = other.expect(rf"HostChanged: (?!{NAMES[host]})(\w+) ", since)[1]
    game.running[NAMES.index(successor)].expect("BecomeHost")

    frozen.send_signal(signal.SIGCONT)
    assert frozen.expect(r"late save: (\w+)\n")[1] in ("NotHost", "OutcomeUnknown")
    frozen.expect("(?s)late save.*StopHost")
    assert "stale" not in game.play(host)
    game.check_history()


@pytest.mark.long
@pytest.mark.parametrize("rejoining", ["host", "client"])
def test_both_sides_of_a_cut_path_keep_their_saves_until_one_rejoins(lan, game, rejoining):
    game.gather(2)
    common = game.play(0)
    host = game.wait_for_host()
    for number in (0, 1):
        lan.drop_incoming(number, {1 - number})
    worlds = [game.play(number) for number in (0, 1)]
    assert [each[:-1] for each in worlds] == [common, common]

    for number in (0, 1):
        lan.drop_incoming(number, ())
    for number in (0, 1):
        game.running[number].expect("Type 'rejoin'")
    later = [game.play(number) for number in (0, 1)]
    assert [each[:-1] for each in later] == worlds

    loser = host if rejoining == "host" else 1 - host
    game.ask(loser, "choose rejoin", "(?s)StopHost.*HostChanged")
    game.running[loser].expect("MovesDiscarded")
    given_up = later[loser][len(common) :]
    game.check_history(given_up)

    game.wait_for_pair()
    game.running.pop(1 - loser).kill()  # the laptop that rejoined must not serve its old world again
    game.check_history(given_up)


def test_ipv4_sockets_find_the_host_when_the_members_are_connected_over_ipv6(lan, game):
    for number, namespace in enumerate(lan.namespaces):
        ip(namespace, f"addr add fd77::{number + 1}/64 dev eth0 nodad")
        run(*inside(namespace), "nft", "-f", "-", text=NO_UDP_OVER_IPV4)
    game.start(0)
    game.code = game.running[0].expect(r"ticket: (\S+)\n")[1]  # the lookup of a code needs IPv4
    game.gather(3)
    game.running.pop(game.wait_for_host()).kill()
    game.check_history()


@pytest.mark.usefixtures("relaxed_timing")
@pytest.mark.parametrize("moved", ["host", *long("client")])
def test_clients_reconnect_after_a_change_of_address(lan, game, moved):
    game.gather(3)
    host = game.wait_for_host()
    client = game.others(host)[0]
    since = len(game.running[client].output)
    lan.change_address(host if moved == "host" else client)
    game.running[client].expect("HostChanged", since)
    game.check_history()


@pytest.mark.usefixtures("relaxed_timing")
def test_a_player_is_told_when_only_a_relay_leads_to_the_host(open_homes, tmp_path, observer):
    *places, server = open_homes(Router.RANDOM, Router.RANDOM, Router.NONE).members
    namespaces = [each.namespace for each in places]
    with (
        RelayProcess(server.prefix),
        Players(namespaces, tmp_path, observer, FAILOVER_RELAY=server.address) as game,
    ):
        game.gather(1)
        game.start(1)
        ben = game.running[1]
        ben.expect("HostUnavailable: The host, Ada, .*only through a relay")
        ben.expect("host_address: None, prompt: The host, Ada, .*only through a relay")
        assert "HostChanged" not in ben.output

        game.wait_for_pair()
        game.play(0)
        game.running.pop(0).kill()
        ben.expect("host_address: 127.0.0.1, prompt: None")
        game.check_history()  # the saves did pass through the relay


@pytest.fixture
def small_disks(lan, tmp_path):
    """Give each of two laptops a disk of its own for its saved games."""
    with ExitStack() as stack:
        disks = [tmp_path / name for name in NAMES[:2]]
        for disk in disks:
            disk.mkdir()
            run("mount", "-t", "tmpfs", "-o", f"size={DISK_SIZE}", "none", str(disk))
            stack.callback(run, "umount", "--lazy", str(disk))
        yield disks


def test_a_server_stops_while_its_saves_cannot_commit(small_disks, game):
    game.gather(2)
    host = game.wait_for_host()
    (guest,) = game.others(host)
    server = game.running[host]
    since = len(server.output)

    filler = small_disks[guest] / "filler"
    with pytest.raises(OSError, match="No space left"):
        filler.write_bytes(bytes(DISK_SIZE))
    server.type("autoplay")
    server.expect(f"prompt: The game is paused: the disk of {NAMES[guest]}'s computer", since)
    server.expect("StopHost", since)

    filler.unlink()
    game.check_history()
