"""Which lines a terminal prints for a sequence of states."""

from dataclasses import replace

import pytest

from failover import Choice, Prompt
from failover.rooms import HostMigrated, Paused, PhaseChanged, Resumed
from failover.ui import OverlayState
from failover.ui.transcript import HOLD_S, Transcript

RUNNING = OverlayState("K7QF-3MDA", "", "Ada", None, (), False, "", (), is_match_over=False, is_closed=False)
PAUSE = Paused(("Ada",))


class Terminal:
    def __init__(self, **options):
        self.transcript = Transcript(**options)
        self.now = 0.0
        self.poll()

    def poll(self, *events, after_s=0.0, notices=(), text="", **changes):
        self.now += after_s
        prompt = Prompt(text, (), None, is_urgent=True) if text else None
        return self.transcript.update(replace(RUNNING, prompt=prompt, **changes), notices, events, self.now)


def test_a_pause_that_does_not_last_prints_nothing():
    terminal = Terminal()
    assert terminal.poll(PAUSE, text=str(PAUSE)) == []
    assert terminal.transcript.next_update(terminal.now) == HOLD_S
    assert terminal.poll(Resumed(), after_s=HOLD_S / 2) == []
    assert terminal.poll(after_s=HOLD_S) == []
    assert terminal.transcript.next_update(terminal.now) is None


def test_a_pause_that_follows_a_resume_at_once_is_printed_again():
    terminal = Terminal()
    for _ in range(2):
        terminal.poll(PAUSE, text=str(PAUSE))
        assert terminal.poll(text=str(PAUSE), after_s=HOLD_S) == [str(PAUSE)]
        assert terminal.poll(Resumed(), PAUSE, text=str(PAUSE)) == []
        assert terminal.poll(Resumed()) == ["The game has resumed."]


def test_a_countdown_is_printed_once():
    terminal = Terminal()
    lines = [terminal.poll(text=f"Play continues within {5 - each} s.", after_s=1) for each in range(4)]
    assert lines == [[], ["Play continues within 4 s."], [], []]


def test_the_reason_for_closing_is_not_held_back():
    assert Terminal().poll(text="You were removed.", is_closed=True) == ["You were removed."]


def test_a_host_is_not_named_ahead_of_the_notice_about_the_migration():
    notice = "Ada crashed. Ben is now the host."
    for has_host_events, delay_s in ((True, 10), (False, HOLD_S / 2)):
        terminal = Terminal(has_host_events=has_host_events)
        assert terminal.poll(host_name="Ben") == terminal.poll(host_name="Ben", after_s=delay_s) == []
        assert terminal.poll(HostMigrated("Ben"), host_name="Ben", notices=[notice]) == [notice]
        assert terminal.poll(host_name="Ben", after_s=10) == []


def test_a_room_names_a_host_that_no_event_reports():
    terminal = Terminal(has_host_events=False)
    terminal.poll(host_name="Ben")
    assert terminal.poll(host_name="Ben", after_s=HOLD_S) == ["Ben is the host."]


def test_the_lobby_after_a_match_leaves_the_game_time_to_print_the_result():
    terminal = Terminal()
    over = {"is_match_over": True, "lobby_text": "Waiting."}
    assert terminal.poll(PhaseChanged("playing"), PhaseChanged("over"), **over) == []
    assert terminal.poll(after_s=HOLD_S, **over)[0].startswith("In the lobby")


def test_a_name_with_a_period_is_not_taken_for_the_end_of_a_sentence():
    terminal = Terminal()
    for names in (("Dr. Who",), ("Dr. Who", "Mrs. Peel"), ("Dr. Who", "Mrs. Peel", "J. R.")):
        text = str(Paused(names))
        assert [*terminal.poll(text=text), *terminal.poll(text=text, after_s=HOLD_S)] == [text]


@pytest.mark.parametrize(
    ("changes", "expected"),
    [
        ({}, ["The game has resumed."]),
        ({"host_name": "Ben"}, ["Ben is the host."]),
        ({"is_closed": True}, []),
    ],
)
def test_a_wait_for_the_server_is_ended_by_one_line(changes, expected):
    terminal = Terminal()
    for _ in range(2):
        terminal.poll(text="Waiting for the server on Ada's computer.", after_s=HOLD_S)
    lines = terminal.poll(HostMigrated(changes.get("host_name", "Ada")), **changes)
    assert [*lines, *terminal.poll(after_s=HOLD_S, **changes)] == expected


def test_the_choice_to_wait_is_confirmed():
    transcript = Transcript()
    wait = Choice("wait", "Keep waiting", "", 0, print)
    transcript.update_blocked(Prompt(f"{PAUSE} Play continues within 9 s.", (wait,), 9, is_urgent=True), (), 0)
    stopped = Prompt(str(PAUSE), (), None, is_urgent=True)
    assert transcript.update_blocked(stopped, (), 1) == ["The countdown has stopped."]


@pytest.mark.parametrize("cause", ["KeyError: 7 (server.py, line 5)", "it exited with status 1", "it is out"])
def test_a_failure_is_not_repeated_when_a_wait_joins_it_or_leaves_it(cause):
    transcript = Transcript()
    failure = f"The server has stopped: {cause}."
    wait = "Waiting for the server on Ben's computer."
    prompts = [Prompt(text, (), None, is_urgent=True) for text in (failure, f"{failure} {wait}", failure)]
    assert [transcript.update_blocked(each, (), 0) for each in prompts] == [[failure], [wait], []]


@pytest.mark.parametrize(
    ("has_keyboard", "lines"),
    [(True, ["Send it. Type /ticket to show the ticket."]), (False, ["Send it.", "Ticket: failover1-abc"])],
)
def test_the_ticket_is_offered_once_and_is_printed_if_no_command_can_be_typed(has_keyboard, lines):
    terminal = Terminal()
    terminal.transcript.has_keyboard = has_keyboard
    offer = {"reach_text": "Send it.", "needs_ticket": True, "ticket": "failover1-abc"}
    assert terminal.poll(**offer) == []
    assert terminal.poll(after_s=HOLD_S, **offer) == lines
    assert terminal.poll(after_s=HOLD_S) == terminal.poll(after_s=HOLD_S) == []
    assert terminal.poll(**offer) == terminal.poll(after_s=HOLD_S, **offer) == []
    after_kick = terminal.poll(**offer | {"code": "T9XB-3MDA", "ticket": "failover1-new"})
    assert ("Ticket: failover1-new" in after_kick) is not has_keyboard


def test_a_player_who_cannot_type_after_keeping_a_game_learns_how_to_choose_again():
    terminal = Terminal()
    terminal.transcript.has_keyboard = False
    keep, rejoin = (Choice(name, name, "", 0, print) for name in ("keep", "rejoin"))
    asked = Prompt("The game has split.", (keep, rejoin), None, is_urgent=True)
    kept = replace(asked, choices=(rejoin,), is_urgent=False)
    lines = [terminal.transcript.follow_prompt(each, now) for now, each in enumerate((asked, asked, kept, kept))]
    assert lines[-1] == ["You kept this game. To choose again, quit and continue it."]


def test_a_wait_that_offers_a_restart_ends_with_a_line():
    transcript = Transcript()
    restart = Choice("restart", "Try again", "", 0, lambda choice: None)
    prompt = Prompt("No computer can run the server.", (restart,), None, is_urgent=True)
    assert transcript.follow_prompt(prompt, 0) == [prompt.text, "  Type /restart: Try again."]
    assert transcript.follow_prompt(None, 1) + transcript.follow_prompt(None, 2) == [str(Resumed())]
