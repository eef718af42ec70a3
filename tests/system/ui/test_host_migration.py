"""Host migration with real windows: the game continues when the host quits, crashes, freezes or is cut off."""

import signal
import sys
import time

import pytest

from demo_game.play.network_text import TWO_COMPUTERS
from demo_game.window.screens.board import BLOCK_S
from failover.raft.timing import LEASE_FRACTION
from tests.conftest import Require
from tests.support.instrumentation import RELAXED
from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S
from tests.system.network.support.lan import Lan
from tests.system.network.support.namespaces import NoLab, check_machine, inside
from tests.system.support.program import Program
from tests.system.ui.support.games import (
    QUICK,
    end_turn,
    game_of,
    host_of,
    hosted,
    joined,
    joined_by_code,
    moved_from,
    play_on,
    play_until_digests_match,
    started,
    turn_of,
    wait_for_votes,
)
from tests.system.ui.support.screen import Screen

pytestmark = pytest.mark.usefixtures("blank_windows")


def test_game_continues_after_the_host_is_killed_and_the_host_can_rejoin(screen: Screen, monkeypatch) -> None:
    # Mesa's shader cache runs a thread at the lowest priority. If that thread is the last to exit, it frees the
    # process's memory, which takes seconds on a busy computer, and the timeout fires before the exit notice.
    monkeypatch.setenv("MESA_SHADER_CACHE_DISABLE", "true")
    windows = game_of(screen, "Björn", "Chloé")
    play_on(windows)
    play_until_digests_match(windows)
    host = host_of(windows)
    left = [window for window in windows if window is not host]
    killed_at = time.monotonic()
    host.kill()
    for window in left:
        target, gap_ms, cause = moved_from(host, window, killed_at)
        assert target in {other.name for other in left} and cause == "crashed"
        assert gap_ms > 0
        chat = f"{target} is now the host."
        window.see(lambda f, chat=chat: chat in [t[0] for t in f["texts"]] or None, "the migration in the chat")
        window.sees_words(f"Network: {host.name} is offline")
    # The killed player cannot move. The others end their own turns, and a bot takes over after 30 seconds.
    mover = turn_of(left) if left[0].table["seat"] in {w.table["place"] for w in left} else None
    if mover is not None:
        end_turn(mover, left)
    back = screen.open(host.name, "menu", "--anim", "off")
    back.sees_scene("menu")
    back.click("rejoin")
    back.sees_scene("board")
    all_windows = [*left, back]
    back.see(
        lambda f: (f["table"]["place"] >= 0 and not f["table"]["away"][f["table"]["place"]]) or None, "its seat"
    )
    play_on(all_windows)
    play_until_digests_match(all_windows)


@pytest.mark.long
def test_host_that_closes_its_window_hands_over_and_can_rejoin_its_seat(screen: Screen) -> None:
    windows = game_of(screen, "Björn", "Chloé")
    host = host_of(windows)
    left = [window for window in windows if window is not host]
    place, closed_at = host.table["place"], time.monotonic()
    assert host.close() == 0
    for window in left:
        assert moved_from(host, window, closed_at)[2] == "handed over"
    back = screen.open(host.name, "menu", "--anim", "off")
    back.click("rejoin")
    back.sees_scene("board")
    back.see(lambda f: f["table"]["place"] == place or None, "its old seat")


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_host_hands_over_on_sigint_and_sigterm(screen: Screen, number: signal.Signals) -> None:
    windows = game_of(screen, "Björn", "Chloé")
    host = host_of(windows)
    told_at = time.monotonic()
    host.process.send_signal(number)
    assert host.process.wait(timeout=DEADLINE_S) == 0
    other = next(window for window in windows if window is not host)
    assert moved_from(host, other, told_at)[2] == "handed over"


@pytest.mark.long
def test_short_code_remains_valid_after_a_host_migration(screen: Screen) -> None:
    windows = [hosted(screen, players=4)]
    windows += [joined_by_code(screen, name, windows) for name in ("Björn", "Chloé")]
    code = windows[0].table["code"]
    wait_for_votes(windows)
    host = host_of(windows)
    other = next(window for window in windows if window is not host)
    stopped_at = time.monotonic()
    host.process.send_signal(signal.SIGSTOP)
    other.see(lambda f: [m for m in f["table"]["moves"] if m[6] > stopped_at] or None, "another host")
    host.process.send_signal(signal.SIGCONT)
    joined_by_code(screen, "Dora", windows)
    assert windows[0].table["code"] == code


@pytest.mark.long
def test_suspended_host_is_replaced_and_rejoins_when_resumed(screen: Screen) -> None:
    windows = game_of(screen, "Björn", "Chloé")
    host = host_of(windows)
    left = [window for window in windows if window is not host]
    stopped_at = time.monotonic()
    host.process.send_signal(signal.SIGSTOP)
    for window in left:
        moved_from(host, window, stopped_at)
    host.process.send_signal(signal.SIGCONT)
    host.see(lambda f: (not f["table"]["is_host"] and f["table"]["hosts"] >= 2) or None, "the other host")
    play_on(windows)


@pytest.mark.long
def test_host_with_a_blocked_ui_thread_remains_the_host(screen: Screen) -> None:
    windows = game_of(screen, "Björn", options=("--dev",))
    host = host_of(windows)
    other = next(window for window in windows if window is not host)
    hosts, term = host.table["hosts"], other.see(lambda f: f["table"]["term"] or None, "a term")
    began = time.monotonic()
    host.keys("b", "F2")  # the window handles the second key after the first has blocked it
    host.sees_overlay("network")
    assert time.monotonic() - began >= BLOCK_S > LEASE_FRACTION * RELAXED.timing.promise_s, "longer than a lease"
    host.keys("F2")
    host.sees_scene("board")
    play_on(windows)
    assert other.table["hosts"] == hosts and other.table["term"] == term
    assert host.table["is_host"]


@pytest.mark.long
def test_dev_button_crashes_the_host(screen: Screen) -> None:
    windows = game_of(screen, "Björn", "Chloé", options=("--dev",))
    host = host_of(windows)
    other = next(window for window in windows if window is not host)
    pulled_at = time.monotonic()
    other.click("plug")
    assert host.process.wait(timeout=DEADLINE_S) == -signal.SIGKILL
    moved_from(host, other, pulled_at)
    other.keys("n")
    other.sees_words("Next host: ")


@pytest.mark.long
def test_host_that_is_cut_off_from_the_network_is_replaced_and_rejoins(screen: Screen, require: Require) -> None:
    try:
        check_machine("ip")
    except NoLab as reason:
        require(False, str(reason))
    lan = Lan(3)
    lan.open()
    try:
        names, windows = ("Ada", "Björn", "Chloé"), []
        for number, name in enumerate(names):
            within = inside(lan.namespaces[number])
            if windows:
                ticket = windows[0].table["ticket"]
                windows.append(screen.open(name, "join", ticket, "--anim", "off", within=within))
            else:
                windows.append(screen.open(name, "host", "--players", "3", *QUICK, within=within))
                windows[0].see(lambda f: (f["table"] or {}).get("ticket") or None, "a ticket")
            windows[-1].sees_scene("lobby")
        started(windows)
        wait_for_votes(windows)
        host = host_of(windows)
        left = [window for window in windows if window is not host]
        cut_at = time.monotonic()
        lan.cut(names.index(host.name))
        for window in left:
            moved_from(host, window, cut_at)
        host.sees_words("This computer is offline")
        assert host.table["banner"][0] == "alone" and not host.table["is_host"]
        lan.mend(names.index(host.name))
        host.see(lambda f: f["table"]["banner"][:1] != ["alone"] or None, "a quorum")
        play_until_digests_match(windows)
        play_on(windows)
    finally:
        screen.close()
        lan.close()


@pytest.mark.long
def test_two_players_and_a_witness_survive_a_power_cut(screen: Screen) -> None:
    ada = hosted(screen, players=2)
    bjorn = joined_by_code(screen, "Björn", [ada])
    command = [
        sys.executable,
        "-m",
        "demo_game",
        "witness",
        ada.table["ticket"],
        "--data",
        str(screen.folder / "w"),
    ]
    with Program(*command, cwd=ROOT) as witness:
        told = witness.next_line()[0]
        assert "vot" in told.lower(), told
        windows = [ada, bjorn]
        started(windows)
        ada.keys("F2")
        ada.sees_words("Witness")
        ada.sees_words("Survives the loss of 1 computer")
        ada.keys("F2")
        host = host_of(windows)
        other = bjorn if host is ada else ada
        killed_at = time.monotonic()
        host.lose_power()
        moved_from(host, other, killed_at)
        assert other.table["is_host"]
        if other.table["place"] == other.table["seat"]:
            end_turn(other, [other])


@pytest.mark.long
def test_headless_player_reports_its_state_digest(screen: Screen) -> None:
    ada = hosted(screen, players=2)
    command = [sys.executable, "-m", "demo_game", "join", ada.table["ticket"], "--headless", "--name", "Bo"]
    with Program(*command, "--data", screen.folder / "bo", cwd=ROOT, stderr=None):
        ada.sees_words("2 of 2 seats taken")
        started([ada])
        play_until_digests_match([ada], headless=1)


@pytest.mark.long
def test_one_of_two_players_plays_on_after_a_crash_but_is_asked_after_a_power_cut(screen: Screen) -> None:
    windows = [hosted(screen, players=2)]
    windows.append(joined_by_code(screen, "Björn", windows))
    for window in windows:
        window.see(lambda f: TWO_COMPUTERS in " ".join(t[0] for t in f["texts"]), "the note about two computers")
    started(windows)
    wait_for_votes(windows)
    crashed = host_of(windows)
    survivor = next(window for window in windows if window is not crashed)
    place, killed_at = crashed.table["place"], time.monotonic()
    crashed.kill()
    assert moved_from(crashed, survivor, killed_at)[0] == survivor.name
    survivor.see(lambda f: f["table"]["away"][place], "the crashed player's seat to be marked as away")
    back = screen.open(crashed.name, "menu", "--anim", "off")
    back.click("rejoin")
    back.sees_scene("board")
    back.see(lambda f: f["table"]["place"] == place and not f["table"]["away"][place], "its old seat")
    windows = [survivor, back]
    wait_for_votes(windows)
    # The survivor may have shown a pause, because a killed window can take seconds to exit on a busy computer.
    assert not survivor.facts["overlays"]
    assert not [text for _, text in back.facts["banners"] if "Waiting" in text]

    host = host_of(windows)
    other = next(window for window in windows if window is not host)
    host.lose_power()
    other.sees_words(f"Waiting for {host.name}. Continuing in")
    other.click("wait")
    other.sees_words(f"Waiting for {host.name}…")
    assert other.table["banner"][0] == "alone"
    turn = other.table["turn"]
    if other.table["seat"] == other.table["place"]:
        other.keys("space")
        time.sleep(0.5)
        assert other.table["turn"] == turn, "without a quorum nothing is accepted"
    other.click("alone")
    other.sees_overlay("alone")
    verdicts = ("The others may have newer moves.", "This computer is missing ")
    other.see(lambda f: any(t[0].startswith(verdicts) for t in f["texts"]), "whether moves would be lost")
    other.click("continue")
    other.see(lambda f: f["table"]["is_host"] or None, "the host role")
    back = screen.open(host.name, "menu", "--anim", "off")
    back.click("rejoin")
    back.sees_scene("board")
    both = [other, back]
    play_until_digests_match(both)
    play_on(both)


@pytest.mark.long
def test_listed_game_can_be_joined_and_its_lobby_survives_a_host_crash(screen: Screen) -> None:
    host = hosted(screen, "--listed")
    others = []
    for name in ("Björn", "Chloé"):
        window = screen.open(name, "menu", "--anim", "off")
        joined(window, lambda: window.click("game 0"))  # noqa: B023 - called at once
        others.append(window)
    watcher = screen.open("Dmitri", "join", host.table["ticket"], "--anim", "off")
    watcher.sees_words("Spectating. All seats are taken.")
    wait_for_votes([host, *others])
    code = host.table["code"]
    host.kill()
    new = host_of(others)
    assert new.table["code"] == code
    for window in others:
        assert window.facts["scene"] == "lobby"
        window.sees_words("3 of 3 seats taken")
    third = screen.open("Ada", "menu", "--anim", "off")
    third.click("rejoin")
    third.sees_scene("lobby")
    started([*others, third])
    watcher.sees_scene("board")
    watcher.sees_words("Spectating")


@pytest.mark.long
def test_joining_an_unreachable_game_can_be_canceled(screen: Screen) -> None:
    host = hosted(screen)
    ticket = host.table["ticket"]
    host.kill()
    window = screen.open("Björn", "join", ticket, "--anim", "off")
    window.sees_scene("opening")
    window.click("cancel")
    window.sees_scene("menu")
    window.click("host")
    window.sees_scene("lobby")
    window.close()
    again = screen.open("Björn", "join", ticket, "--anim", "off")
    again.sees_scene("opening")
    assert again.close() == 0
