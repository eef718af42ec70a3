"""The start screen's switch and network check, with measurements and games that the test supplies."""

import logging
from dataclasses import replace
from unittest.mock import Mock

import pytest

from failover import Settings, StopHost
from failover.doctor import checks
from failover.doctor.checks import Findings
from failover.hosting.children.output import log_for_author
from failover.logs import recent_lines
from failover.net.addresses import Address
from failover.net.port_mapping.protocol import Mapping
from failover.node.bootstrap.join_diagnosis import _diagnose_addresses
from failover.node.runtime.event_log import log_event
from failover.ui import Launcher, StartModel, Theme, launcher, screen_launcher
from failover.ui.screen_launcher import ScreenLauncher
from failover.ui.start_view import StartView
from tests.support.waiting import wait_for
from tests.unit.ui.support.windows import FakeToolkit, check_fits, click, text_of

pytestmark = pytest.mark.usefixtures("rooms_folder", "at_exit", "examined", "share_hosting")

SIZE = (540, 460)
SWITCH = "Play with friends in other homes"
PUBLIC = Address("11.22.1.1", 7777)


@pytest.fixture
def share_hosting(monkeypatch):
    function = Mock()
    function.return_value.prompt = None
    monkeypatch.setattr(launcher, "share_hosting", function)
    return function


@pytest.fixture
def at_exit(monkeypatch):
    """Return the calls that the program would make when it exits."""
    calls = []
    recent_lines.clear()
    monkeypatch.setattr(screen_launcher, "atexit", Mock(register=lambda *call: calls.append(call)))
    return calls


@pytest.fixture
def examined(monkeypatch):
    """Return the arguments of each check. The router opens a port if it is asked."""
    calls = []

    async def examine(relays, port, *, may_map):
        calls.append((list(map(str, relays)), port, may_map))
        return Findings(7777, ("192.168.1.10",), mapping=Mapping(PUBLIC, 120, "UPnP") if may_map else None)

    monkeypatch.delenv("FAILOVER_RELAY", raising=False)
    monkeypatch.setattr(checks, "examine", examine)
    return calls


class Window:
    def __init__(self, game="org.example.gold", **options):
        self.launcher = ScreenLauncher(game, server="server.py", **options)
        self.toolkit = FakeToolkit()
        self.model = StartModel(self.launcher)
        self.model.name = "Ada"
        self.view = StartView(self.model, self.launcher, self.toolkit, Theme(), "Gold")
        self.now = 0

    def draw(self, frames=1):
        for _ in range(frames):
            self.now += 0.1
            self.view.update(SIZE, self.now)
        check_fits(self.view, SIZE)
        return text_of(self.view)

    def click(self, name):
        self.draw(frames=10)  # new buttons ignore the mouse for a moment
        assert click(self.view, name)
        return self.draw()

    def host(self):
        self.click("host")
        return wait_for(self.model.poll)

    def check(self):
        self.click("network")
        self.click("check")
        self.launcher.check.wait()
        return self.draw()

    def report(self):
        self.check()
        assert "Report copied" in self.click("report")
        return self.toolkit.clipboard


def mapping_of(share_hosting):
    return share_hosting.call_args.kwargs.get("port_mapping")


def test_the_switch_is_off_until_it_is_chosen_and_is_then_remembered_for_that_game(share_hosting):
    window = Window()
    assert f"{SWITCH} This switch opens a port in your router" in window.draw()
    link = window.host()._link
    for advice in (link.invitation.lan_advice, link.invitation.ticket_advice, link.connectivity.ticket_advice):
        assert SWITCH in advice
    assert mapping_of(share_hosting) is False
    window.click("homes")
    for each, is_on in ((window, True), (Window(), True), (Window("org.example.other"), False)):
        each.host()
        assert mapping_of(share_hosting) is is_on
    Window().click("homes")
    Window().host()
    assert mapping_of(share_hosting) is False


@pytest.mark.parametrize(
    "options",
    [{"port_mapping": True}, {"port_mapping": False}, {"settings": Settings(port_mapping=True)}, {"transport": 1}],
)
def test_the_options_of_the_author_decide_instead(share_hosting, options):
    Window().click("homes")
    window = Window(**options)
    assert SWITCH not in window.draw()
    assert ("Check my network" in window.draw()) is ("transport" not in options)
    assert not isinstance(window.host()._link.crash_warning.remedy, str)
    assert mapping_of(share_hosting) is options.get("port_mapping")


def test_screens_without_the_switch_ignore_the_choice(share_hosting):
    Window().click("homes")
    Launcher("org.example.gold").open("Ada", None)
    assert mapping_of(share_hosting) is None


def test_the_switch_works_for_one_run_if_it_cannot_be_stored(share_hosting, rooms_folder):
    window = Window()
    rooms_folder.touch()
    window.click("homes")
    window.launcher.open("Ada", None)
    assert mapping_of(share_hosting) is True


@pytest.mark.parametrize("address", [PUBLIC, Address("192.168.1.5", 7777)])
@pytest.mark.parametrize("port_mapping", [None, False])
def test_a_failed_join_names_the_switch_only_if_there_is_one(share_hosting, address, port_mapping):
    share_hosting.side_effect = _diagnose_addresses("no response", [address], is_nearby=False)
    window = Window(port_mapping=port_mapping)
    window.model.code = "K7QF-3MDA"
    window.click("join")
    wait_for(lambda: window.model.poll() or window.model.error)
    assert ('If it is on already, use "Check my network"' in window.model.error) is (port_mapping is None)
    assert (f'the host must turn on "{SWITCH}" on the start screen' in window.draw()) is (port_mapping is None)


def test_the_check_announces_the_port_and_starts_only_when_asked(examined):
    window = Window(port=7777, relay="key@relay.example.org")
    assert "It briefly opens a port in your router" in window.click("network")
    click(window.view, "check")  # the second half of a double click
    window.launcher.check.wait()
    assert examined == []
    window.view.on_key("return")
    window.launcher.check.wait()
    assert examined == [(["relay.example.org:7790"], 7777, True)]
    assert f'You can host friends in other homes. To do that, turn on "{SWITCH}"' in window.draw()
    window.view.on_key("escape")
    window.click("homes")
    assert "You can host friends in other homes. Host a game, and send" in window.click("network")


def test_the_check_leaves_the_router_alone_if_the_author_forbids_mapping(examined):
    window = Window(port_mapping=False)
    text = window.check()
    assert examined == [([], 0, False)]
    assert "briefly opens" not in text and "this game opens no port in the router" in text
    assert "skip  Port mapping" in window.click("report") + window.toolkit.clipboard


def test_a_check_that_cannot_run_names_the_cause():
    assert "The check could not run: invalid relay" in Window(relay="https://example.org/").check()


def test_the_report_has_the_log_of_this_run_and_the_last_but_no_secrets(at_exit, rooms_folder, caplog):
    caplog.set_level(logging.WARNING)
    Window().host()
    log_event(StopHost(Mock(), "K7QF-3MDA", None))
    log_for_author(logging.INFO, "server.py crashed with KeyError: 'the password'")
    for function, *arguments in at_exit:
        function(*arguments)
    recent_lines.clear()
    log_event(replace(StopHost(Mock(), "closed", None), error=OSError(f"cannot reach {PUBLIC}")))
    report = Window().report()
    assert "ok    Port mapping   the router can forward [address]:7777 (UPnP)" in report
    first, second = report.partition("Recent log:\n")[2].splitlines()
    assert first.endswith("INFO this member is no longer the host ([code])")
    assert second.endswith("cannot reach [address]:7777")
    (stored,) = rooms_folder.glob("*.log")
    assert stored.read_text(encoding="utf-8") == f"{first}\n"
    assert caplog.records == []  # the program's own logging is unchanged
