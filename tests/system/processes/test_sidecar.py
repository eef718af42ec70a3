"""Tests `failover sidecar` as a real process: authentication, its life cycle and reconnecting games."""

import json
import os
import signal
import socket
import sys
import time

import pytest
from click.testing import CliRunner

from failover.cli.sidecar import sidecar
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.sidecars import sidecars


@pytest.fixture
def start(relaxed_timing):
    with sidecars() as start:
        yield start


def test_only_one_game_can_connect_and_it_needs_the_token(start):
    running = start("--create")
    stranger = running.connect()
    assert stranger.ask("request", body=1)["error"] == "UsageError"
    assert stranger.ask("hello", token="0" * 32)["error"] == "Refused"
    game = running.play()
    stranger.say("hello", id=1, token=running.said["token"])
    game.hear("ping")
    game.say("pong")
    assert "one at a time" in stranger.hear(lambda message: message.get("id") == 1)["words"]
    game.close()
    assert stranger.ask("hello", token=running.said["token"])["value"] == {"protocol": 1}


def test_the_sidecar_hands_over_and_exits_once_its_game_and_its_parent_are_gone(start, observer):
    running = start("--create", "--name", "ada")
    game = running.play()
    other = start("--ticket", game.ask("invite")["value"], "--name", "ben").play()
    other.hear("ready")
    observer.wait_for_host(voters=2)
    running.process.stdin.close()
    assert game.ask("request", body="the starter alone is gone")["type"] == "command"
    game.close()
    # The message about the first host may still be unread.
    change = other.hear(lambda message: message["type"] == "host_changed" and message["reason"] != "founded")
    assert change["reason"] == "handed over"
    assert running.process.wait(DEADLINE_S) == 0


def test_a_game_has_time_to_connect_even_if_the_sidecars_stdin_is_closed(start):
    running = start("--create")
    running.process.stdin.close()
    time.sleep(1)
    assert running.play().ask("request", body=1)["type"] == "command"


def test_the_game_survives_a_page_reload(start):
    running = start("--create")
    for number in range(3):
        game = running.play()
        game.ask("request", body=number)
        assert [each["body"] for each in game.heard if each["type"] == "command"] == list(range(number + 1))
        game.close()
    assert running.process.wait(DEADLINE_S) == 0


def test_a_restarted_game_replaces_a_frozen_one(start):
    running = start("--create")
    frozen = running.play()
    frozen.ask("request", body="before")
    again = running.play()
    assert again.hear("command")["body"] == "before"
    assert frozen.is_closed()


def test_a_failed_open_is_reported_to_the_game_which_may_retry(start):
    game = start().play()
    refused = game.ask("open", ticket="failover1-cut-off")
    assert refused["error"] == "BadTicket"
    assert game.ask("open", create=True, name="ada")["value"] is None
    assert game.ask("open", create=True)["error"] == "UsageError"
    assert game.hear("opened")["name"] == "ada"


def test_a_game_receives_the_error_when_its_sidecar_cannot_join(start):
    running = start("--ticket", "failover1-cut-off")
    game = running.connect()
    assert game.ask("hello", token=running.said["token"])["error"] == "BadTicket"
    assert game.is_closed()
    status, words = running.wait()
    assert status == 1
    assert words.startswith("Error: ")
    assert words.count("\n") == 1


def test_the_port_and_the_token_are_in_a_file_that_only_its_user_can_read(start, tmp_path):
    file = tmp_path / "sidecar.json"
    running = start("--ready-file", str(file))
    assert json.loads(file.read_text()) == running.said
    if sys.platform != "win32":
        assert file.stat().st_mode & 0o777 == 0o600
    running.process.terminate()
    assert running.wait()[0] == 0
    assert not file.exists()


def test_a_game_resumes_from_its_storage_file_after_its_sidecar_is_killed(start, tmp_path):
    storage = ("--storage", str(tmp_path / "ada.db"))
    running = start("--create", *storage)
    game = running.play()
    game.ask("request", body="before")
    running.process.kill()
    assert game.is_closed()
    again = start(*storage).play()
    again.hear("ready")
    assert [each["body"] for each in again.heard if each["type"] == "command"] == ["before"]


def test_with_survivor_continues_one_of_two_sidecars_plays_on_after_the_other_is_killed(start, tmp_path):
    def options(name):
        return "--survivor-continues", "--settings", "internet", "--name", name, "--storage", str(tmp_path / name)

    running = start("--create", *options("ada"))
    ada = running.play()
    ben = start("--ticket", ada.ask("invite")["value"], *options("ben")).play()
    ada.ask("request", body="before")
    wait_for(lambda: all(game.ask("status")["value"]["survives_crash"] for game in (ada, ben)), "the watchdogs")
    running.process.kill()
    assert ben.ask("request", body="alone")["type"] == "command"
    back = start(*options("ada")).play()
    back.ask("request", body="back")
    assert [each["body"] for each in back.heard if each["type"] == "command"] == ["before", "alone", "back"]
    assert not {each["type"] for each in ben.heard + back.heard} & {"quorum_lost", "generation_began", "rejoined"}


def test_survivor_continues_is_refused_with_settings_that_keep_voters():
    result = CliRunner().invoke(sidecar, ["--survivor-continues", "--settings", "steady"])
    assert result.exit_code == 2 and "cannot be combined with these --settings" in result.output


@pytest.mark.long
def test_a_frozen_game_blocks_no_other_member_and_misses_no_commands(start):
    running = start("--create")
    frozen = running.play()
    other = start("--ticket", frozen.ask("invite")["value"]).play()
    for number in range(300):  # 18 MB, far more than the kernel buffers for a client that does not read
        assert other.ask("request", body=[number, "x" * 60_000])["type"] == "command"
    frozen.hear(lambda message: message["type"] == "command" and message["body"][0] == 299)
    assert [each["body"][0] for each in frozen.heard if each["type"] == "command"] == list(range(300))


def test_the_sidecar_exits_cleanly_on_sigterm(start):
    running = start("--create")
    game = running.play()
    os.kill(running.process.pid, signal.SIGTERM)
    assert game.is_closed()
    status, words = running.wait()
    assert status == 0
    assert "Traceback" not in words


def test_the_sidecar_exits_on_sigterm_while_searching_for_a_game_to_join(start):
    running = start("--ticket", "K7QF-3MDA")
    running.process.terminate()
    assert running.process.wait(DEADLINE_S) == 0


def test_close_is_answered_before_the_sidecar_exits(start):
    running = start("--create")
    assert running.play().ask("close")["value"] is None
    assert running.process.wait(DEADLINE_S) == 0


def test_an_oversized_line_closes_only_its_own_connection(start):
    running = start("--create")
    game = running.play()
    game.send(b'"' + b"x" * 300_000)
    assert game.is_closed()
    assert any("262144" in message.get("words", "") for message in game.heard)
    assert running.play().ask("request", body=1)["type"] == "command"


def test_a_browser_page_without_the_token_reads_nothing(start):
    running = start("--create")
    with socket.create_connection(("127.0.0.1", running.said["port"])) as page:
        page.sendall(b"GET /status HTTP/1.1\r\nhost: localhost\r\norigin: http://example.org\r\n\r\n")
        assert page.recv(100).startswith(b"HTTP/1.1 401")


@pytest.mark.long
def test_the_survivor_continues_alone_and_a_restarted_player_rejoins_it(start, tmp_path, observer):
    storage = ("--storage", str(tmp_path / "ben.db"), "--name", "ben")
    ada = start("--create", "--name", "ada").play()
    running = start("--ticket", ada.ask("invite")["value"], *storage)
    ben = running.play()
    ben.ask("request", body="together")
    observer.wait_for_host(voters=2)
    running.process.kill()
    assert ada.hear("quorum_lost")["missing"] == ["ben"]
    assert ada.ask("loss")["value"]["entries"] == 0
    assert "value" in ada.ask("continue_alone")
    ada.ask("request", body="alone")
    again = start(*storage).play()
    alone = again.hear(lambda message: message["type"] == "command" and message["body"] == "alone")
    assert again.ask("request", body="together again")["index"] > alone["index"]
    ada.hear(lambda message: message["type"] == "command" and message["body"] == "together again")


@pytest.mark.long
def test_both_games_of_a_split_are_notified_and_one_can_rejoin_the_other(start, tmp_path, observer):
    def run(name, *options):
        running = start("--storage", str(tmp_path / f"{name}.db"), "--name", name, *options)
        return running, running.play()

    def play_alone(game, body):
        game.hear("quorum_lost")
        assert "value" in game.ask("continue_alone")
        game.ask("request", body=body)

    first, ada = run("ada", "--create")
    second, ben = run("ben", "--ticket", ada.ask("invite")["value"])
    observer.wait_for_host(voters=2)
    second.process.kill()
    play_alone(ada, "Ada's")
    first.process.kill()
    _, ben = run("ben")
    play_alone(ben, "Ben's")
    _, ada = run("ada")
    met = [game.hear(lambda message: message.get("is_split")) for game in (ada, ben)]
    assert [each["name"] for each in met] == ["ben", "ada"]
    assert ada.ask("rejoin", generation="not hex")["error"] == "UsageError"
    ada.say("rejoin", generation=met[0]["generation"])
    assert ada.hear("rejoined")["kept_entries"] == 1
    ada.hear(lambda message: message["type"] == "command" and message["body"] == "Ben's")


def test_the_hosts_game_is_asked_to_admit_each_joiner(start, tmp_path):
    settings = tmp_path / "settings.toml"
    settings.write_text("confirm_identity = true")
    ada = start("--create", "--settings", str(settings)).play()
    ticket = ada.ask("invite", uses=2)["value"]
    options = ("--settings", str(settings))
    ben, eve = start(*options).play(), start(*options).play()
    for game, name, answer in ((eve, "eve", "reject"), (ben, "ben", "admit")):
        game.say("open", id=1, ticket=ticket, name=name)
        asked = ada.hear(lambda message, who=name: message["type"] == "join_requested" and message["name"] == who)
        ada.ask(answer, member=asked["member"])
    assert eve.hear(lambda message: message.get("id") == 1)["error"] == "NotAdmitted"
    assert ben.hear(lambda message: message.get("id") == 1)["value"] is None
    assert ada.hear("member_joined")["name"] == "ben"


def test_a_game_is_found_on_the_lan_and_joined_by_its_code(start):
    ada, ben = start("--create").play(), start().play()
    code = ada.ask("short_code", listed="Ada's street")["value"]
    assert {"title": "Ada's street", "code": code}.items() <= ben.ask("games")["value"][0].items()
    assert ben.ask("open", ticket=code, name="ben")["value"] is None
    assert ada.hear("member_joined")["name"] == "ben"


def test_the_application_id_and_the_member_limit_decide_who_sees_and_joins_a_game(start):
    options = ("--application-id", "org.example.street", "--max-members", "2")
    ada, stranger, running = start("--create", *options).play(), start().play(), start(*options)
    ben, cleo = running.play(), start(*options).play()
    ticket = ada.ask("invite", uses=3)["value"]
    code = ada.ask("short_code", listed="Ada's street")["value"]
    assert code in [each["code"] for each in ben.ask("games")["value"]]
    assert code not in [each["code"] for each in stranger.ask("games")["value"]]
    refused = stranger.ask("open", ticket=ticket)
    assert refused["error"] == "NotAdmitted"
    assert refused["words"] == "This invitation is for a different game (org.example.street)."
    assert ben.ask("open", ticket=ticket, name="ben")["value"] is None
    assert ada.hear("member_connected")["name"] == "ben"
    assert cleo.ask("open", ticket=ticket)["words"] == "The game is full (2 players)."
    running.process.kill()
    assert ada.hear("member_disconnected")["name"] == "ben"


def test_a_player_who_leaves_permanently_receives_a_stopped_message(start):
    ada = start("--create").play()
    running = start("--ticket", ada.ask("invite")["value"], "--name", "ben")
    ben = running.play()
    ben.hear("ready")
    ben.say("leave")
    assert ben.hear("stopped")["error"] is None
    assert ben.is_closed()
    assert running.wait()[0] == 0
    assert ada.hear("member_left")["name"] == "ben"
