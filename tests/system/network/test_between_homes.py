"""Players in different homes, whose routers run miniupnpd, get by with what their screens show."""

import json
import os
import re
import shutil
import sys
from contextlib import ExitStack, closing
from itertools import count

import pytest

from tests.support import readme
from tests.support.paths import ROOT
from tests.support.power_cut import kill_silently
from tests.support.tiers import grid
from tests.support.waiting import wait_for
from tests.system.network.support.homes import Home, Router
from tests.system.network.support.miniupnpd import miniupnpd
from tests.system.network.support.relayed_cluster import RelayProcess
from tests.system.support.launched import WITHOUT_TOOLKITS
from tests.system.support.program import Program
from tests.system.ui.support.ready_made import ScreensWindow
from tests.system.ui.support.screen import NO_RASTERIZING, Display

pytestmark = pytest.mark.usefixtures("relaxed_timing")

PLAYER = ROOT / "tests" / "system" / "network" / "programs" / "home_player.py"
TICKET = r"failover1-\S+(?=\n)"
SWITCH = "Play with friends in other homes"
NAMES = ("Ada", "Ben", "Cyn")
KINDS = {
    "Ordinary": lambda: Home(Router.CONE),
    "Tracking": lambda: Home(Router.TRACKING),
    "Symmetric": lambda: Home(Router.RANDOM),
    "Carrier-grade": lambda: Home(Router.CONE, carrier=Router.RANDOM),
}
HOSTS = {(False, False): "Neither", (True, False): "The first", (True, True): "Either"}


def read_table():
    """Return the guide's table, as the cells of each pair of homes."""
    lines = (ROOT / "docs" / "network" / "internet-play.md").read_text(encoding="utf-8").splitlines()
    rows = [line.strip("| ").split(" | ") for line in lines if line.startswith("|")][2:]
    return {f"{first}+{second}": cells for first, second, *cells in rows}


TABLE = read_table()


@pytest.fixture
def stack(require):
    require(shutil.which("miniupnpd") is not None, "install the package miniupnpd-nftables")
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def run(stack, tmp_path):
    """Return a function that starts a program, and answers its start screen."""

    def run(place, folder, command, *answers):
        environment = os.environ | {"FAILOVER_ROOMS": str(tmp_path / folder), "PYTHONUNBUFFERED": "1"}
        program = stack.enter_context(Program(*place.prefix, sys.executable, *command, env=environment))
        program.type(*answers)
        return program

    return run


class Pair:
    """The two homes of a row, and a computer with a public address, which runs a relay and can host."""

    def __init__(self, row, open_homes, stack, run, folder):
        *self.places, self.server = open_homes(*(KINDS[each]() for each in row.split("+")), Router.NONE).members
        for place in self.places:
            stack.enter_context(miniupnpd(place.home, folder))
        stack.enter_context(RelayProcess(self.server.prefix))
        self._run = run
        self._numbers = count()

    def start(self, place, answer, *, fitness=1, **options):
        name = f"Player{next(self._numbers)}"
        return self._run(place, name, (PLAYER, json.dumps(options | {"fitness": fitness})), name, answer)

    def visit_each_other(self, **options):
        """Return the two hosts, and the first line that each one's guest reads after entering the ticket."""
        hosts = [self.start(place, "", **options) for place in self.places]
        tickets = [ticket_of(each) for each in hosts]
        guests = [self.start(*each, **options) for each in zip(self.places[::-1], tickets, strict=True)]
        return hosts, [
            each.expect(r"Connecting\.\.\.\n(?:port mapping failed.*\n)?(?!port)(.+)\n")[1] for each in guests
        ]

    def join_third(self, **options):
        host = self.start(self.server, "", fitness=255, **options)
        ticket = ticket_of(host)
        guests = [self.start(place, ticket, **options) for place in self.places]
        for guest in guests:
            guest.expect("is the host")
        return host, guests


def ticket_of(player):
    player.expect("is the host")
    player.type("/ticket")
    return player.expect(TICKET)[0]


def check_play_on(host, guests):
    def is_protected(guest):
        since = len(guest.output)
        guest.type("status")
        return guest.expect(r"protected: (\w+)\n", since)[1] == "True"

    wait_for(lambda: all(map(is_protected, guests)), "a path between the guests")
    host.kill()
    for guest in guests:
        guest.expect("is now the host")


def test_the_table_has_every_pair():
    kinds = list(KINDS)
    assert list(TABLE) == [f"{first}+{second}" for at, first in enumerate(kinds) for second in kinds[at:]]


@pytest.mark.parametrize(
    ("row", "port_mapping"), grid(TABLE, (False, True), in_ci=[("Symmetric+Carrier-grade", True)])
)
def test_who_can_host(open_homes, stack, run, tmp_path, row, port_mapping):
    pair = Pair(row, open_homes, stack, run, tmp_path)
    hosts, lines = pair.visit_each_other(port_mapping=port_mapping)
    has_joined = tuple(each.startswith("Code: ") for each in lines)
    assert HOSTS[has_joined] == TABLE[row][port_mapping], lines
    for host, line, is_reachable in zip(hosts, lines, has_joined, strict=True):
        host.expect("only on this network")
        assert ("Send the ticket to friends in other homes" in host.output) is is_reachable
        if not is_reachable:
            assert "only on the host's own network" in line and "the game needs a relay" in line
        if port_mapping and not is_reachable:
            host.expect(r"carrier-grade NAT\. Let a friend host\.")
    if not all(has_joined):
        _, lines = pair.visit_each_other(port_mapping=port_mapping, relay=pair.server.address)
        assert all(each.startswith("Code: ") for each in lines), lines


@pytest.mark.parametrize(
    ("row", "port_mapping"), grid(TABLE, (False, True), in_ci=[("Ordinary+Symmetric", False)])
)
def test_the_crash_of_a_host_in_a_third_home(open_homes, stack, run, tmp_path, row, port_mapping):
    pair = Pair(row, open_homes, stack, run, tmp_path)
    host, guests = pair.join_third(port_mapping=port_mapping)
    if TABLE[row][2 + port_mapping] == "Pause":
        for player in (host, *guests):
            player.expect("Player0 is the only link between the other players.* the game needs a relay")
        host.type("/players")
        assert "next host" not in host.expect(r"(?s)  Player0: (.*)is the only link")[1]
        host.kill()
        for guest in guests:
            guest.expect("The game is paused")
        host, guests = pair.join_third(port_mapping=port_mapping, relay=pair.server.address)
    check_play_on(host, guests)


def test_a_terminal_leads_from_a_failed_join_to_the_switch_and_a_report(open_homes, stack, run, tmp_path):
    home, other_home = open_homes(Router.CONE, Router.CONE).members
    router = stack.enter_context(miniupnpd(home.home, tmp_path))
    command = (PLAYER, json.dumps({"fitness": 1}))
    turn_on = f'turn on "{SWITCH}" on the start screen'

    ada = run(home, "Ada", command, "Ada", "")
    ada.expect(f"only on this network. To change that, restart the game, and {turn_on}")
    ben = run(other_home, "Ben", command, "Ben", ticket_of(ada))
    ben.expect(f"the host must {turn_on}")
    assert router.forwarded() == {}
    assert ada.finish() == 0

    ada = run(home, "Ada", command, "Ada", "/check")
    ada.expect(r"briefly opens a port(?s:.*)You can host friends in other homes")
    assert router.forwarded() == {}
    ada.type("/report", "/homes", "")
    report = ada.expect(r"(?s)Network check for org.example.visit\n(.*)Type /homes to turn on")[1]
    assert "the router can forward [address]" in report and "Ada is the host" in report
    ada.expect("Send the ticket to friends in other homes")
    ben.type(ticket_of(ada))
    ben.expect("Ada is the host")
    assert len(router.forwarded()) == 1


class Evening:
    """The README's game in three homes. Ben's router lacks UPnP, and Cyn's is symmetric."""

    def __init__(self, open_homes, stack, folder, source=readme.GOLD_PLAY):
        self._homes = open_homes(Router.CONE, Router.CONE, Router.RANDOM)
        self._stack = stack
        self._folder = folder
        self.places = dict(zip(NAMES, self._homes.members, strict=True))
        self._enable_upnp()
        readme.write_launched_game(folder)
        self.play = folder / "play.py"
        self.play.write_text(source)

    def change_public_addresses(self):
        for place in self.places.values():
            self._homes.change_address(place)
        self._enable_upnp()

    def _enable_upnp(self):
        for name in ("Ada", "Cyn"):
            self._stack.enter_context(miniupnpd(self.places[name].home, self._folder))


def gold_of(program):
    return [int(each) for each in re.findall(r"Gold: (\d+)\n", program.output)]


def check_digging(programs):
    for program in programs:
        seen = len(gold_of(program))
        wait_for(lambda: len(gold_of(program)) > seen + 1, lambda: program.output)  # noqa: B023


def cut_power(programs):
    """Return the gold that each player has seen."""
    for program in programs:
        kill_silently(program)
    return [gold_of(each)[-1] for each in programs]


def check_resumed(programs, gold):
    check_digging(programs)
    assert all(gold_of(program)[0] >= before for program, before in zip(programs, gold, strict=True))


def test_three_terminals_survive_the_creator_and_resume_at_new_addresses(
    open_homes, stack, run, tmp_path, observer
):
    source = WITHOUT_TOOLKITS + readme.GOLD_PLAY.replace("=5)", "=5, port_mapping=True)")
    evening = Evening(open_homes, stack, tmp_path, source)

    def start(name, answer):
        return run(evening.places[name], name, [evening.play], name, answer)

    ada = start("Ada", "")
    ticket = ada.expect(rf"Send the ticket to friends in other homes\.\nTicket: ({TICKET})")[1]
    ben = start("Ben", ada.expect(r"Code: (\S+)\n")[1])
    ben.expect("If the host is in another home, ask for a ticket")
    ben.type(ticket)
    cyn = start("Cyn", ticket)
    check_digging([ada, ben, cyn])
    observer.wait_for_host()
    assert "UPnP" not in ben.output.partition("Gold: ")[2], "a guest's router needs no attention"
    ada.kill()
    check_digging([ben, cyn])
    ada = start("Ada", "1")
    check_digging([ada, ben, cyn])
    observer.wait_for_host()
    gold = cut_power([ada, ben, cyn])

    evening.change_public_addresses()
    ada, ben = start("Ada", "1"), start("Ben", "1")
    ticket = ada.expect(f"Ticket: ({TICKET})")[1]
    ada.expect("Send them your ticket")
    ben.expect("Ask one of them for a new ticket, reopen the game on this computer, and enter the ticket")
    assert "Ticket: " not in ben.output
    ben.type(ticket)
    check_resumed([ada, ben, start("Cyn", ticket)], gold)


def test_three_windows_survive_the_creator_and_resume_at_new_addresses(
    open_homes, stack, tmp_path, observer, monkeypatch
):
    for name, value in (NO_RASTERIZING | {"PYTHONUNBUFFERED": "1"}).items():
        monkeypatch.setenv(name, value)
    evening = Evening(open_homes, stack, tmp_path)
    display = stack.enter_context(closing(Display()))

    def start(name):
        window = ScreensWindow(display, tmp_path / name, evening.play, within=evening.places[name].prefix)
        stack.enter_context(window).shows("Your name")
        window.activate()  # a window that appeared later would take the focus from one that is in use
        return window

    def paste_ticket(window):
        window.click("Paste")
        window.hides("XXXX-XXXX")
        window.click("Join")

    ada, ben, cyn = (start(name) for name in NAMES)
    ada.click("Check my network")
    ada.click("Start the check")
    ada.shows(f'You can host friends in other homes. To do that, turn on "{SWITCH}"')
    ada.click("Back")
    for window in (ada, ben, cyn):
        window.click(SWITCH)  # every later run remembers this
    ben.host("Ben")
    ben.shows("did not open a port.* Enable UPnP in the router's settings.* Or let a friend host")
    assert "Send the ticket" not in ben.text
    assert ben.close() == 0
    ada.host("Ada")
    ada.shows("The code works only on this network. Send the ticket to friends in other homes")
    ada.click("Copy ticket")
    cyn.enter_name("Cyn")
    ben = start("Ben")
    for window in (ben, cyn):
        paste_ticket(window)
        window.shows("Host: ")
    ada.shows("Next host")
    ada.start_match()
    observer.wait_for_host()
    ada.kill()
    check_digging([ben.process, cyn.process])
    ada = start("Ada")
    ada.click("Continue with .*")
    check_digging([ada.process])
    observer.wait_for_host()
    gold = cut_power([ada.process, ben.process, cyn.process])

    evening.change_public_addresses()
    windows = ada, ben, cyn = [start(name) for name in NAMES]
    for window in (ben, cyn):
        window.click("Continue with .*")
    ben.shows("Ask one of them for a new ticket")
    cyn.click("Copy ticket")
    cyn.shows("Ticket copied")
    ben.click("Back")
    for window in (ada, ben):
        paste_ticket(window)
    check_resumed([each.process for each in windows], gold)
