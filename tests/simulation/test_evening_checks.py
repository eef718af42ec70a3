"""The checks of the evening simulator find the bugs that are planted in rooms."""

from contextlib import contextmanager
from dataclasses import replace

import pytest

from failover import Interruption
from failover.net.peers import Peers
from failover.node.recovery.pauses.continuation import Continuation
from failover.rooms import SplitEnded
from failover.rooms.guests.gateway import Gateway
from failover.rooms.machine import RoomMachine
from failover.rooms.player import connectivity, kicking
from failover.testing import Violation
from tests.simulation.support.evenings import splits, together
from tests.simulation.support.evenings.people import Guest
from tests.simulation.support.evenings.trial import SILENCE_S, EveningTrial
from tests.support.tiers import long_except

OUTAGES_S = [11 + n / 2 for n in range(44)]
"""After about one in seven of these, both sides connect as joiners just before they connect as members."""


@contextmanager
def match_of_two():
    """Return a match of two laptops, which serve phones."""
    trial = EveningTrial(0, members=2, trace=print)
    with trial.evening.running():
        ada, ben = trial.friends
        ada.open(None, "creates the room")
        trial.settle(1)
        trial.join(ben)
        ada.call(ada.room.start)
        trial.settle(1.5)
        yield trial


@pytest.fixture
def trial():
    with match_of_two() as trial:
        yield trial


def test_a_move_that_is_given_up_unasked_is_found(monkeypatch, trial):
    monkeypatch.setattr(RoomMachine, "was_move", lambda machine: False)
    monkeypatch.setattr(RoomMachine, "is_move", lambda machine, command, sender: False)
    for step in (trial.lose_wifi, trial.continue_alone, trial.move):
        for friend in trial.friends:
            step(friend)
        trial.settle(3)
    with pytest.raises(Violation, match="confirmed moves were lost"):
        trial.promises.check_moves(trial.reunite())


def test_a_split_among_players_who_resume_together_is_found(monkeypatch):
    async def fork_here(continuation, fork):
        await fork()

    monkeypatch.setattr(Continuation, "choose", fork_here)
    trial = EveningTrial(0, members=3, trace=print)
    with trial.evening.running():
        ada, ben, cyn = trial.friends
        ada.open(None, "creates the room")
        trial.settle(1)
        for friend in (ben, cyn):
            trial.join(friend)
        ada.call(ada.room.start)
        trial.settle(1.5)
        for friend in (ben, cyn, ada):
            trial.move(friend)
            trial.settle(0.5)
            trial.close(friend)
            trial.await_exit(friend)
        for friend in (ben, cyn):
            trial.resume(friend)
        trial.settle(4)
        with pytest.raises(Violation, match="players who shared one history have split"):
            together.continue_and_check(trial.promises, [ben, cyn], [ben], trial.rng)


def play_apart(trial, seconds):
    """Split the game, restore the Wi-Fi after this long, and keep both copies."""
    ben = trial.friends[1]
    trial.lose_wifi(ben)
    began = trial.evening.now
    trial.settle(SILENCE_S)
    for friend in trial.friends:
        trial.continue_alone(friend)
    trial.evening.expect(lambda: all(each.is_playing for each in trial.friends), 10, "no two games")
    for friend in trial.friends:
        trial.move(friend)
    trial.evening.wait(began + seconds - trial.evening.now)
    trial.regain_wifi(ben)
    for friend in trial.friends:
        trial.evening.expect(lambda friend=friend: splits.can_keep(friend), 40, "no split")
        trial.keep_this_game(friend)
    trial.settle(4 * splits.STEADY_S)


def send_over_the_latest_connection(peers, joiner, message, now):
    connections = filter(None, (peers._responder.joiners.get(joiner), peers._members.get(joiner)))
    latest = max(connections, key=lambda each: each.last_received_at or 0.0)
    latest.send_join(peers._context.codec.encode(message), now)


def test_a_split_that_flickers_is_found(monkeypatch):
    def try_each_outage():
        for seconds in OUTAGES_S:
            with match_of_two() as trial:
                play_apart(trial, seconds)

    monkeypatch.setattr(Peers, "send_to_joiner", send_over_the_latest_connection)
    with pytest.raises(Violation, match="the end of a split was false"):
        try_each_outage()


@pytest.mark.parametrize("seconds", long_except([11.0, 13.5, 14.0], OUTAGES_S))
def test_a_split_is_steady_whichever_handshake_comes_first(trial, seconds):
    play_apart(trial, seconds)
    assert not any(isinstance(event, SplitEnded) for each in trial.friends for event in each.events)


def test_silence_that_is_reported_as_the_end_of_a_split_is_found(monkeypatch, trial):
    play_apart(trial, 10)
    monkeypatch.setattr(connectivity, "describe_split_end", lambda event: str(SplitEnded()))
    trial.lose_wifi(trial.friends[1])
    with pytest.raises(Violation, match="the end of a split was false"):
        trial.settle(10)


def test_a_repeated_question_is_found(monkeypatch, trial):
    play_apart(trial, 10)
    after = Interruption.after
    monkeypatch.setattr(Interruption, "after", lambda *args: replace(after(*args), _declined=()))
    trial.lose_wifi(trial.friends[1])
    trial.settle(10)
    trial.regain_wifi(trial.friends[1])
    with pytest.raises(Violation, match="a question is repeated"):
        trial.settle(40)


def test_a_kept_game_can_be_given_up_after_a_silence(trial):
    ada, ben = trial.friends
    play_apart(trial, 10)
    trial.lose_wifi(ben)
    trial.settle(10)
    assert (str(ada.events[-1]), ada.room.prompt) == ("Ben's game can no longer be reached.", None)
    trial.regain_wifi(ben)
    trial.evening.expect(lambda: ada.room.is_split and ben.room.is_split, 40, "no split")
    assert [each.name for each in ben.room.prompt.choices] == ["rejoin"] and not ben.room.prompt.is_urgent
    trial.choose_the_other_game(ben)
    trial.evening.expect(lambda: ada.is_with(ben) and not ada.room.is_split, 10, "no reunion")
    assert [str(each) for each in ada.events if isinstance(each, SplitEnded)][-1] == "The game is no longer split."


def test_a_kick_that_does_not_keep_the_player_out_is_found(monkeypatch, trial):
    async def do_nothing(*arguments):
        pass

    monkeypatch.setattr(kicking, "remove_member", do_nothing)
    trial.kick(trial.friends[0])
    with pytest.raises(Violation, match="a kicked player is back in the same seat"):
        trial.settle(1)


def test_a_phone_that_is_not_told_of_a_pause_is_found(monkeypatch, trial):
    heartbeat = Gateway._heartbeat
    all_is_well = {"is_paused": False, "interruption": ""}
    monkeypatch.setattr(Gateway, "_heartbeat", lambda gateway: heartbeat(gateway) | all_is_well)
    phone = Guest(trial.evening.party, 0)
    trial.evening.phones.append(phone)
    phone.start()
    trial.settle(1)
    for friend in trial.friends:
        friend.disk.is_full = True
    phone.tap()
    with pytest.raises(Violation, match="moves stall without a reason: call 1 of phone 0"):
        trial.settle(1)
