"""`simulate` runs real sessions and phones, and finds the bugs that are planted in them."""

import itertools
from collections import Counter
from dataclasses import replace

import pytest

from failover import UsageError
from failover.rooms.host import guests
from failover.rooms.machine import RoomMachine
from failover.rooms.protocol.answers import GuestAnswer, Outcome
from failover.rooms.session.session import Session, SessionState
from failover.testing import FaultKind, Faults, Violation, simulate
from failover.testing.simulation.rooms import phone
from failover.testing.simulation.simulated_network import Link
from tests.simulation.support.taps import StreamedTaps, Taps
from tests.support.tiers import long, long_after, seeds_until
from tests.unit.rooms.support.games import Diary, OpenDiary

BATCHES = [range(3), *(range(start, start + 25) for start in range(100, 300, 25))]
PARTITIONS = Faults(every_s=4.0, kinds=frozenset({FaultKind.PARTITION, FaultKind.HEAL}))
SLOW_DISKS = Faults(kinds=frozenset({FaultKind.SLOW_DISK}), link=Link(delay_s=(0.02, 0.06)))
QUITS = Faults(kinds=frozenset({FaultKind.CLOSE, FaultKind.RESTART}))


each_batch = pytest.mark.parametrize(
    ("seeds", "runs"),
    [(range(10), 1), *(pytest.param(seeds, len(seeds), marks=pytest.mark.long) for seeds in BATCHES)],
    ids=str,
)
"""CI stops as soon as its runs have covered the test's subject, and the long tier runs whole batches."""


def check_taps(events, seeds, runs, **options):
    """Simulate at least `runs` seeds with two phones, and check that a match and each of `events` occurred."""
    counts = Counter()

    def missing():
        return [each for each in ("matches", *events) if not counts[each]]

    for seed in seeds_until(lambda: not missing(), seeds, at_least=runs):
        report = simulate(Taps, guests=2, seeds=[seed], **options)
        counts.update(report.counts, matches=report.matches)
    assert missing() == []


@each_batch
@pytest.mark.filterwarnings("ignore:no match started")
def test_guests_lose_and_repeat_no_move(seeds, runs):
    check_taps(["guest's move confirmed", "phone went dark", "room resumed"], seeds, runs)


@each_batch
@pytest.mark.filterwarnings("ignore:no match started")
def test_players_who_continue_alone_lose_no_move_without_consent(seeds, runs):
    check_taps(["Rejoined"], seeds, runs, splits=True)


def test_a_guests_retry_that_shares_its_log_entry_with_streamed_ticks_is_no_violation():
    retries = 0
    for seed in range(20):
        report = simulate(StreamedTaps, guests=4, members=2, faults=SLOW_DISKS, seeds=[seed], seconds=5)
        retries += report.counts["guest's retry applied"]
        if retries >= 6:
            return
    pytest.fail(f"only {retries} retries were applied")


class Impatient(OpenDiary):
    continue_after_s = 3


def simulate_outages(seed):
    """Run one seed, and return how many computers continued alone without being asked to."""
    numbers, lines = itertools.count(), []

    def play(room, rng):
        room.send(Diary.write, f"move {next(numbers)}")

    def check(journal):
        moves = [line for line in journal.lines if ": move" in line]
        assert len(moves) == len(set(moves))

    faults = replace(Faults.draw(seed), every_s=(1.0, 4.0, 10.0)[seed % 3])
    members = 3 if seed % 4 == 3 else 2
    options = {"play": play, "check": check, "faults": faults, "members": members, "trace": lines.append}
    report = simulate(Impatient, splits=True, seeds=[seed], seconds=40, **options)
    if not report.matches:  # every player quit in the lobby, so this run proves nothing
        return 0
    return max(0, report.counts["GenerationBegan"] - sum("calls continue_alone" in line for line in lines))


@pytest.mark.parametrize("seeds", long_after(1, BATCHES), ids=str)
@pytest.mark.filterwarnings("ignore:no match started")
def test_computers_that_continue_by_themselves_lose_and_repeat_no_move(seeds):
    continued = []
    for seed in seeds_until(lambda: any(continued), range(seeds.start, seeds.stop + 10), at_least=len(seeds)):
        continued.append(simulate_outages(seed))
    assert sum(continued) > 0


@pytest.mark.parametrize("splits", [*long(False), True])
def test_a_seed_replays_exactly_and_leaves_nothing_behind(splits, rooms_folder, capsys, caplog):
    first, second = [], []
    for lines in (first, second):
        simulate(Taps, guests=2, splits=splits, seeds=[4], seconds=10, trace=lines.append)
    assert first == second
    assert list(rooms_folder.glob("*")) == []
    assert (capsys.readouterr().err, caplog.text) == ("", "")


def test_laptops_become_screens_if_the_phones_need_every_seat():
    scores = []
    simulate(Taps, guests=99, check=scores.append, faults=Faults.none(), seeds=[0], seconds=2)
    assert len(scores[0].taps) == Taps.max_players
    assert all(each.startswith(b"guest") for each in scores[0].taps)


@pytest.mark.parametrize("is_forgotten", [int.__eq__, *long(int.__lt__)], ids=["the last call", "earlier calls"])
@pytest.mark.parametrize("game", [Taps, StreamedTaps])
def test_a_planted_bug_that_repeats_a_guests_move_is_found(game, is_forgotten, monkeypatch):
    run_once = guests.run_once

    def run_again(draft, call, dispatch):
        player = draft.room.find_guest(call.caller.token_hash)
        if player is not None and is_forgotten(call.number, draft.room.guests[player.id].number):
            draft.attempt(lambda: dispatch(call.command, player.id))
        return run_once(draft, call, dispatch)

    monkeypatch.setattr(guests, "run_once", run_again)
    # A gateway answers an earlier call itself, unless it is behind the host. With these odds, most runs have one.
    monkeypatch.setattr(phone, "RESET_PROBABILITY", 0.5)
    monkeypatch.setattr(phone, "LATE_S", (0.0, 0.2, 0.4))
    faults = Faults(every_s=2.0, kinds=frozenset({FaultKind.SLOW_LINK}))
    with pytest.raises(Violation, match=r"(?s)of phone \d changed the room twice.*guests=4"):
        simulate(game, guests=4, faults=faults, seeds=range(20))


@pytest.mark.parametrize("game", [Taps, *long(StreamedTaps)])
def test_a_planted_bug_that_takes_a_new_call_for_a_retry_is_found(game, monkeypatch):
    run_once = guests.run_once

    def skip_some(draft, call, dispatch):
        if call.number % 3:
            return run_once(draft, call, dispatch)
        return call.number, call.call_id, GuestAnswer(None, Outcome()).encode()

    monkeypatch.setattr(guests, "run_once", skip_some)
    with pytest.raises(Violation, match="confirmed moves were lost: call"):
        simulate(game, guests=1, members=1, faults=Faults.none(), seconds=5)


def test_a_planted_bug_that_deletes_a_saved_room_is_found(monkeypatch):
    async def depart_unconfirmed(session, member):
        session.state = SessionState.LEFT

    monkeypatch.setattr(Session, "_depart", depart_unconfirmed)
    with pytest.raises(Violation, match="deleted a saved room that the others need"):
        simulate(Diary, faults=QUITS)


def test_a_planted_bug_that_gives_up_moves_unasked_is_found(monkeypatch):
    monkeypatch.setattr(RoomMachine, "was_move", lambda machine: False)
    monkeypatch.setattr(RoomMachine, "is_move", lambda machine, command, sender: False)
    seeds = [*range(6, 50), *range(6)]  # the search starts at a seed that exposes the bug
    with pytest.raises(Violation, match="confirmed moves were lost"):
        simulate(Taps, members=2, splits=True, faults=PARTITIONS, seeds=seeds)


class Unsendable(Taps):
    def view(self, score, player):
        return object()


def test_a_view_that_a_phone_cannot_receive_fails_the_run():
    with pytest.raises(Violation, match=r"sending Unsendable\.view to a guest raised"):
        simulate(Unsendable, guests=1, faults=Faults.none())


@pytest.mark.parametrize(
    ("game", "options", "message"),
    [
        (Diary, {"guests": 1}, r"set Diary\.guests = True"),
        (Taps, {"guests": True}, "a number of phones"),
        (Taps, {"splits": True, "witness": True}, "separate calls"),
        (dict, {"guests": 1}, "only with a Game"),
    ],
)
def test_options_that_would_have_no_effect_are_refused(game, options, message):
    with pytest.raises(UsageError, match=message):
        simulate(game, **options)
