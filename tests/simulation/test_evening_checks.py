"""The checks of the evening simulator find the bugs that are planted in rooms."""

import pytest

from failover.node.recovery.pauses.continuation import Continuation
from failover.rooms.guests.gateway import Gateway
from failover.rooms.machine import RoomMachine
from failover.rooms.player import kicking
from failover.testing import Violation
from tests.simulation.support.evenings import together
from tests.simulation.support.evenings.people import Guest
from tests.simulation.support.evenings.trial import EveningTrial


@pytest.fixture
def trial():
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
