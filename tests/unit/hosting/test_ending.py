"""The transitions of the state machine that ends a game."""

from dataclasses import replace

import pytest

from failover.hosting.availability import STEP_S
from failover.hosting.ending import (
    LAGGING_S,
    LAST_MESSAGES_S,
    REOPENED_S,
    EndFacts,
    Ending,
    EndPhase,
    Stage,
)

TEXT = "Ada wins."


class Game:
    """Stands for the supervisor."""

    def __init__(self, *, has_tunnel):
        self.ending = Ending()
        self.facts = EndFacts(
            text="",
            has_tunnel=has_tunnel,
            is_client_reading=True,
            is_rejoin_offered=False,
            is_resolving_code=False,
        )
        assert self.observe() is EndPhase.PLAYING

    def observe(self, **changes):
        self.facts = replace(self.facts, **changes)
        self.ending.advance(self.facts)
        is_hidden = self.ending.phase in (EndPhase.PLAYING, EndPhase.RECEIVING)
        assert self.ending.text == ("" if is_hidden else TEXT)
        return self.ending.phase

    def wait(self, seconds):
        for _ in range(round(seconds / STEP_S)):
            self.ending.step(STEP_S, has_ended=bool(self.facts.text))
            self.observe()
        return self.ending.phase


@pytest.fixture
def played():
    game = Game(has_tunnel=True)
    assert game.observe(text=TEXT) is EndPhase.RECEIVING
    return game


@pytest.fixture
def reopened():
    game = Game(has_tunnel=False)
    assert game.observe(text=TEXT) is EndPhase.SEARCHING
    return game


def test_time_passes_only_after_the_end():
    game = Game(has_tunnel=True)
    assert game.wait(60) is EndPhase.PLAYING
    assert game.ending.stage is Stage.RUNNING


def test_the_server_gets_a_whole_second_even_if_the_first_step_comes_at_once(played):
    played.wait(STEP_S)
    for _ in range(round(1 / STEP_S)):
        assert played.ending.stage is Stage.LAST_MESSAGES
        assert not played.ending.has_server_finished(has_tunnels=False)
        played.wait(STEP_S)
    assert played.ending.stage is Stage.DRAINING


def test_the_server_runs_until_its_tunnels_have_closed_or_the_time_is_up(played):
    played.wait(LAST_MESSAGES_S)
    assert played.ending.has_server_finished(has_tunnels=False)
    played.wait(LAGGING_S - STEP_S)
    assert not played.ending.has_server_finished(has_tunnels=True)
    played.wait(STEP_S)
    assert played.ending.has_server_finished(has_tunnels=True)


def test_a_client_without_a_connection_can_still_get_the_last_datagrams(played):
    assert played.observe(is_client_reading=False) is EndPhase.RECEIVING
    assert played.wait(LAST_MESSAGES_S - STEP_S) is EndPhase.RECEIVING
    assert played.wait(STEP_S) is EndPhase.FINAL


def test_the_text_waits_until_the_client_has_read_everything_and_then_stays(played):
    assert played.wait(LAST_MESSAGES_S + 1) is EndPhase.RECEIVING
    assert played.observe(is_client_reading=False) is EndPhase.FINAL
    assert played.observe(is_client_reading=True) is EndPhase.FINAL


def test_a_client_that_never_reads_delays_the_text_only_for_a_while(played):
    assert played.wait(LAST_MESSAGES_S + LAGGING_S - STEP_S) is EndPhase.RECEIVING
    assert played.wait(STEP_S) is EndPhase.FINAL


def test_a_player_who_has_played_to_the_end_is_not_offered_another_copy(played):
    assert played.observe(has_tunnel=False, is_rejoin_offered=True) is EndPhase.FINAL


def test_a_reopened_copy_searches_before_it_is_final(reopened):
    assert reopened.wait(REOPENED_S - STEP_S) is EndPhase.SEARCHING
    assert reopened.wait(STEP_S) is EndPhase.FINAL


def test_a_typed_code_prolongs_the_search(reopened):
    reopened.observe(is_resolving_code=True)
    assert reopened.wait(60) is EndPhase.SEARCHING
    assert reopened.observe(is_resolving_code=False) is EndPhase.FINAL


@pytest.mark.parametrize("found_after_s", [0, 60])
def test_another_copy_is_offered_until_the_player_keeps_this_one(reopened, found_after_s):
    reopened.wait(found_after_s)
    reopened.observe(is_rejoin_offered=True)
    assert reopened.wait(60) is EndPhase.OFFERING
    assert reopened.observe(is_rejoin_offered=False) is EndPhase.FINAL


def test_a_player_who_has_joined_another_copy_gets_its_end_from_the_start(reopened):
    reopened.observe(is_rejoin_offered=True)
    reopened.wait(60)
    assert reopened.observe(text="", is_rejoin_offered=False, has_tunnel=True) is EndPhase.PLAYING
    reopened.wait(STEP_S)
    assert reopened.observe(text=TEXT) is EndPhase.RECEIVING
    assert reopened.observe(has_tunnel=False) is EndPhase.FINAL


def test_only_a_transition_is_reported_as_a_change(played):
    assert not played.ending.advance(played.facts)
    assert played.ending.advance(replace(played.facts, has_tunnel=False))


def test_closing_waits_for_each_player_who_has_neither_seen_the_end_nor_disconnected(played):
    ending = played.ending
    assert ending.has_lagging_players(set())  # no step has listed the players yet
    played.wait(STEP_S)
    ending.record_players({b"Ben", b"Cyn"}, lambda player: player == b"Ben")
    ending.record_players(set(), lambda player: False)  # continuing alone has left them behind
    assert ending.has_lagging_players(set())
    assert not ending.has_lagging_players({b"Cyn"})
    ending.record_players(set(), lambda player: player == b"Cyn")
    assert not ending.has_lagging_players(set())
