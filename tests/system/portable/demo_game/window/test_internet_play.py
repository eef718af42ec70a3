"""Hexhold's relay and port mapping settings, its wording for failed joins, and its crash warning."""

import json
import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

import failover
from demo_game.cli import main
from demo_game.client.config import SessionConfig
from demo_game.client.error_text import opening_error
from demo_game.play.network_text import (
    BEHIND,
    IN_WINDOW,
    ONLY_LINK,
    TOO_MANY_OFFLINE,
    TWO_COMPUTERS,
    TWO_UNPROTECTED,
    WARN_AFTER_S,
    CrashWarning,
    code_reach,
    tolerance,
)
from demo_game.window.data.saved import Saved
from demo_game.window.screens.lobby import Lobby
from demo_game.window.screens.menu import Menu
from demo_game.window.screens.network_card import Network
from failover.doctor.checks import Findings
from failover.net.addresses import Address
from failover.net.port_mapping.protocol import Mapping, MappingFailed
from failover.net.relay.client import _REFUSALS, RelayClient
from failover.node.bootstrap.join_diagnosis import diagnose_no_response
from tests.support.waiting import wait_for
from tests.unit.demo_game.support.desk import Desk, in_settings, shown
from tests.unit.demo_game.support.scenes import RELAY, RELAY_DOWN, TICKET, played, status_of, table_of, with_relay

RELAYED = "127.0.0.1:9"


@pytest.fixture
def opened(monkeypatch):
    """Replace the library's entry points with ones that fail, and return the options that they receive."""
    calls = []

    def refuse(*_, **options):
        calls.append(options)
        raise failover.PortInUse("not opened")

    monkeypatch.setattr("failover.member_thread.open_member", refuse)
    monkeypatch.setattr(failover, "open_witness", refuse)
    return calls


def network_of(options):
    return options["relay"], options["settings"].port_mapping


def open_table(desk, opened, **how):
    desk.game.open_table(**how)
    wait_for(lambda: desk.game.client.error, "the attempt to fail")
    return network_of(opened[-1])


@pytest.mark.parametrize("typed", [{"relay": RELAYED, "key": "sesame"}, {"relay": f"sesame@{RELAYED}"}])
def test_the_settings_are_saved_and_used_and_the_key_is_never_shown(tmp_path, opened, typed):
    desk = in_settings(tmp_path, **typed)
    assert RELAYED in shown(desk) and "sesame" not in shown(desk)
    desk.press("close")
    desk.press("map_port")
    restarted = Desk(tmp_path)
    assert open_table(restarted, opened) == (f"sesame@{RELAYED}", True)
    assert "sesame" not in repr((restarted.game.saved.settings, restarted.game.client.config))


def test_the_command_line_keeps_the_switch_on(tmp_path):
    desk = Desk(tmp_path)
    desk.game.saved.given_map_port = True
    desk.game.show(Menu(desk.game))
    desk.press("map_port")
    assert "--map-port keeps it on" in shown(desk) and not Saved(tmp_path).settings.map_port


def test_the_menu_checks_the_network_with_the_saved_relay_and_copies_a_report(tmp_path, monkeypatch):
    asked = []

    async def examine(relays, port, *, may_map):
        asked.append(list(map(str, relays)))
        return Findings(7777, ("192.168.1.10",), mapping=Mapping(Address("11.22.1.1", 7777), 120, "UPnP"))

    monkeypatch.setattr("failover.doctor.checks.examine", examine)
    desk = Desk(tmp_path)
    desk.game.show(Menu(desk.game))
    desk.game.saved.change(relay=RELAYED, relay_key="sesame")
    desk.press("check")
    assert "briefly opens a port" in shown(desk) and not asked
    desk.press("start")
    desk.game.top.check.wait()
    assert desk.game.step() and "You can host friends in other homes. To do that, turn on" in shown(desk)
    desk.press("report")
    assert asked == [[RELAYED]] and "the router can forward [address]:7777" in desk.clipboard


def test_an_empty_setting_leaves_the_relay_to_the_environment_and_the_ticket(tmp_path, opened):
    assert open_table(Desk(tmp_path), opened, ticket=TICKET) == (None, False)


@pytest.mark.parametrize(
    ("typed", "error"),
    [
        ({"relay": "https://relay.invalid", "key": "sesame"}, "not a URL"),
        ({"relay": "relay.invalid:99999"}, "the port must be"),
        ({"relay": RELAYED, "key": "open sesame"}, "cannot contain spaces"),
    ],
)
def test_an_invalid_relay_is_explained_and_not_saved(tmp_path, typed, error):
    desk = in_settings(tmp_path, **typed)
    desk.press("close")
    assert error in shown(desk) and "sesame" not in shown(desk)
    desk.press("close")
    assert not desk.game.overlays and Saved(tmp_path).settings.relay == ""


def test_an_invalid_saved_relay_does_not_prevent_a_game(tmp_path, opened):
    (tmp_path / "settings.json").write_text(json.dumps({"relay": "https://relay.invalid"}))
    assert "not a URL" in shown(in_settings(tmp_path))
    desk = Desk(tmp_path)
    assert open_table(desk, opened) == (None, False)
    assert "relay in Settings is invalid" in desk.game.toast_messages[0]


@pytest.mark.parametrize("given", ["127.0.0.2", ""])
def test_the_command_line_overrides_the_saved_relay(tmp_path, opened, given):
    desk = Desk(tmp_path)
    desk.game.saved.change(relay=RELAYED)
    desk.game._opener = lambda *_: SessionConfig("Ada", tmp_path, relay=given)
    assert open_table(desk, opened) == (given, False)


def test_a_solo_game_in_the_window_uses_no_relay_even_when_resumed_by_its_folder(tmp_path, opened):
    desk = Desk(tmp_path)
    desk.game.saved.change(relay=RELAYED, map_port=True)
    assert open_table(desk, opened, solo=True) == ("", False)
    (tmp_path / "game.db").touch()
    desk.game.saved.remember(tmp_path, "Ada", "round 2", solo=True)
    assert open_table(desk, opened, folder=tmp_path) == ("", False)


@pytest.mark.parametrize(
    "command", ["host --headless", "join X --terminal", "bot X", "witness X", "solo --headless"]
)
def test_every_command_passes_on_its_network_options_except_solo(tmp_path, opened, command):
    CliRunner().invoke(main, [*command.split(), "--data", str(tmp_path), "--relay", RELAYED, "--map-port"])
    assert network_of(opened[0]) == (("", False) if "solo" in command else (RELAYED, True))


@pytest.mark.parametrize(("bind", "uses_mdns"), [("127.0.0.1", False), ("::", True)])
def test_a_game_on_loopback_does_not_use_mdns_which_binds_all_interfaces(tmp_path, opened, bind, uses_mdns):
    CliRunner().invoke(main, ["host", "--headless", "--data", str(tmp_path), "--bind", bind])
    assert opened[0]["settings"].lan_discovery is uses_mdns


def test_an_invalid_relay_option_is_a_one_line_error_without_the_key(monkeypatch):
    monkeypatch.setattr(socket.socket, "sendto", lambda *_: pytest.fail("validation must send nothing"))
    result = CliRunner().invoke(main, ["host", "--relay", "sesame@https://relay.invalid"])
    assert result.exit_code == 2 and result.output.count("\n") == 1
    assert "not a URL" in result.output and "sesame" not in result.output


def no_response(ip, *, own="192.168.1.10", relay=None, is_absent=False):
    """Return the library's own diagnosis for a ticket with one address."""
    contact = SimpleNamespace(member=b"", addresses=(Address(ip, 7777),))
    peers = SimpleNamespace(relay_server=relay, is_absent_from_relay=lambda *_: is_absent)
    return diagnose_no_response([contact], peers, SimpleNamespace(local_addresses=(Address(own, 1),)), 10, 0)


def relay_client(*, refusal="", addresses=("x",), is_registered=False):
    client = SimpleNamespace(name=RELAYED, _session=None, refusal=refusal, _addresses=addresses)
    return SimpleNamespace(name=RELAYED, is_registered=is_registered, problem=RelayClient.problem.fget(client))


@pytest.mark.parametrize(
    ("error", "cause", "words"),
    [
        (no_response("11.22.1.1"), "behind_nat", "a router or a firewall is blocking you"),
        (no_response("10.0.0.2"), "private_address", "own network. To play between homes, the host needs"),
        (no_response("192.168.1.11"), "private_address", "The host's firewall may be blocking it"),
        (no_response("127.0.0.1"), "private_address", "only on the computer that created it"),
        (no_response("10.0.0.2", relay=relay_client(is_registered=True), is_absent=True), "game_ended", "ended"),
        (no_response("10.0.0.2", relay=relay_client(is_registered=True)), "ticket_refused", "no longer valid"),
        (no_response("10.0.0.2", relay=relay_client()), "relay_unavailable", "does not respond"),
        (no_response("10.0.0.2", relay=relay_client(addresses=())), "relay_unavailable", "check its spelling"),
        *(
            (no_response("10.0.0.2", relay=relay_client(refusal=each)), "relay_unavailable", each)
            for _, each in _REFUSALS.values()
        ),
    ],
    ids=lambda value: str(value)[-24:],
)
def test_the_library_diagnoses_reach_the_player_in_plain_words(error, cause, words):
    text = opening_error(error)
    advice = f" For port mapping, the host must {IN_WINDOW.map_port}. If that fails, let a friend host."
    how = advice if "port mapping" in error.player_text else ""
    assert (error.cause, text) == (cause, error.player_text + how)
    assert words in text and ":7777" not in text


def test_a_code_that_needs_a_relay_names_the_setting():
    assert opening_error(failover.Unreachable("no relay", cause="no_relay")).endswith("relay in Settings.")


def test_an_unknown_diagnosis_is_shown_as_it_is():
    assert opening_error(failover.Unreachable("something new")) == "Something new."


@pytest.mark.parametrize(
    ("relay", "in_lobby", "in_dialog"),
    [
        (None, 'turn on "Play with friends in other homes" in the menu, or set a relay in Settings', "No relay"),
        (RELAY, "Works over the internet", "connected · 23 ms ping"),
        (RELAY_DOWN, "Works only on this network right now", "the relay is not responding"),
    ],
)
def test_the_lobby_and_the_network_dialog_show_the_state_of_the_relay(tmp_path, relay, in_lobby, in_dialog):
    desk = Desk(tmp_path)
    desk.game.client = with_relay(played(table_of(3, 0), ticket=TICKET, code="T9XB-K7QF-3MDA"), relay)
    desk.game.show(Lobby(desk.game))
    assert "T9XB-K7QF-3MDA" in shown(desk) and in_lobby in shown(desk)
    desk.game.client.code = ""
    desk.game.open_overlay(Network(desk.game))
    assert in_dialog in shown(desk)


def test_with_port_mapping_the_lobby_offers_the_ticket_instead_of_a_relay(tmp_path):
    desk = Desk(tmp_path)
    client = desk.game.client = with_relay(played(table_of(3, 0), ticket=TICKET, code="K7QF-3MDA"), None)
    client.config = replace(client.config, map_port=True)
    desk.game.show(Lobby(desk.game))
    assert "can try the ticket" in shown(desk) and "set a relay" not in shown(desk)
    problem = MappingFailed("UPnP is off").player_text
    client.status = replace(client.status, mapping_problem=problem, host=client.status.member)
    assert problem in shown(desk) and "can try the ticket" not in shown(desk)


def test_a_game_between_homes_does_not_claim_that_its_code_works_here():
    status = status_of(table_of(2, 0))
    own, friend = status.members
    status = replace(status, members=(own, replace(friend, link=replace(friend.link, path="direct"))))
    assert code_reach(status, IN_WINDOW).startswith("Works in only one player's home.")


def test_the_crash_warning_names_a_player_who_has_no_vote_yet():
    status = replace(status_of(table_of(3, 0)), failures_survived=0)
    *voters, newcomer = status.members
    status = replace(status, members=(*voters, replace(newcomer, kind="learner", votes=False)))
    warning = CrashWarning()
    for now in (0, WARN_AFTER_S):
        warning.update(status, now)
    assert warning.text == BEHIND.format(newcomer.name)


def test_an_unknown_relay_problem_is_shown_as_it_is():
    status = replace(status_of(table_of(3, 0)), relay=replace(RELAY_DOWN, problem="it is new", cause="new"))
    assert code_reach(status, IN_WINDOW).endswith("right now: it is new.")


@pytest.mark.parametrize(
    ("players", "gone", "survived", "text"),
    [(3, (), 0, ONLY_LINK), (5, (1, 2), 0, TOO_MANY_OFFLINE), (2, (), 0, ""), (3, (1,), 0, ""), (3, (), 1, "")],
)
def test_the_crash_warning_appears_once_after_a_delay_and_ends_with_its_cause(players, gone, survived, text):
    status, warning = replace(status_of(table_of(players, 0), gone), failures_survived=survived), CrashWarning()
    announced = [warning.update(status, now) for now in (0, WARN_AFTER_S - 1, WARN_AFTER_S, WARN_AFTER_S + 1)]
    assert (announced, warning.text) == ([False, False, bool(text), False], text)
    warning.update(replace(status, failures_survived=1), 60)
    warning.update(status, 61)
    assert warning.text == ""


@pytest.mark.parametrize(
    ("gone", "survived", "survives_crash", "notes", "summary"),
    [
        (
            (2,),
            0,
            True,
            [TWO_COMPUTERS, TWO_COMPUTERS],
            "Survives a crashed game. A lost computer causes a pause.",
        ),
        ((2,), 0, False, ["", TWO_UNPROTECTED], "Cannot survive another failure."),
        ((1, 2), 0, False, ["", ""], "Cannot survive another failure."),
        ((), 1, True, ["", ""], "Survives the loss of 1 computer at a time."),
    ],
)
def test_two_computers_get_a_note_on_what_they_survive_but_no_warning(
    gone, survived, survives_crash, notes, summary
):
    status = replace(status_of(table_of(3, 0), gone), failures_survived=survived, survives_crash=survives_crash)
    warning = CrashWarning()
    for now, note in zip((0, WARN_AFTER_S), notes, strict=True):
        assert not warning.update(status, now)
        assert warning.note == note
    assert tolerance(status) == summary
