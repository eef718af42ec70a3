"""A room survives crashes down to its last player, but one of two players never continues after silence."""

import os
import shutil
import signal
import sys

import pytest

from tests.support.paths import ROOT
from tests.support.releases import PREVIOUS
from tests.support.tiers import long
from tests.support.waiting import wait_for
from tests.system.support.children import Child
from tests.system.support.room_party import Party

FIVE = ("Ada", "Ben", "Cyn", "Dev", "Eve")
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs SIGSTOP or logind")


@pytest.fixture
def party(tmp_path):
    with Party(tmp_path, bind="127.0.0.1") as party:
        yield party


@pytest.mark.long
@pytest.mark.parametrize("order", ["hosts first", "guests first", "spectator last"])
def test_players_are_killed_down_to_the_last_and_all_return(party, order):
    party.start_match(*FIVE, "Away")
    party.join("Spectator")
    assert party.status("Spectator")["seat"] is None
    party.move()
    party.running.pop("Away").close()
    killed = []
    while len(party.running) > 1:
        party.wait_until_crash_is_survived()
        if order == "spectator last":
            victim = next(iter(party.running))
        elif len(party.running) == 3 and "Spectator" in party.running:
            victim = "Spectator"
        else:
            victim = party.pick(is_host=order == "hosts first")
        party.kill_during_play(victim)
        killed.append(victim)
    (last,) = party.running
    party.wait_until(last, lambda status: status["connected"] == [last])
    party.check_history()
    party.kill(last)

    party.join(last, "Away", *killed, "Newcomer")
    party.move()
    party.wait_until_crash_is_survived()
    party.check_history()
    assert party.alarms() == []


@pytest.mark.parametrize("names", long(FIVE[:3], FIVE), ids=len)
def test_players_who_return_before_the_last_survivor_wait_and_lose_nothing(party, names):
    party.start_match(*names)
    while len(party.running) > 1:
        party.wait_until_crash_is_survived()
        party.kill_during_play(party.pick(is_host=True))
    (last,) = party.running
    party.kill(last)
    early = [name for name in names if name != last]
    for name in early:
        party.launch(name)
    for name in early:
        party.wait_until(name, lambda status: status["is_paused"])
    party.join(last)
    for name in early:
        party.wait_until_seated(name)
    party.check_resumes()


@pytest.mark.long
@pytest.mark.parametrize("is_host", [True, False], ids=["host", "guest"])
def test_the_code_of_a_lobby_works_after_one_of_two_is_killed(party, is_host):
    party.join("Ada", "Ben")
    party.wait_until_crash_is_survived()
    victim = party.pick(is_host=is_host)
    party.kill(victim)
    party.join("Cyn", victim)
    party.wait_until_crash_is_survived()
    party.start_match()
    party.move()
    assert party.check_history() == 3
    assert party.alarms() == []


@pytest.mark.parametrize("rounds", [2, *long(20)])
def test_two_players_are_killed_in_turn(party, rounds):
    party.start_match("Ada", "Ben")
    party.kill_in_turn(rounds)


@pytest.mark.long
@linux_only
@pytest.mark.parametrize("is_host", [True, *long(False)], ids=["host", "guest"])
def test_freezing_one_of_two_pauses_the_other(party, is_host):
    party.start_match("Ada", "Ben")
    party.wait_until_crash_is_survived()
    frozen, other = party.pick(is_host=is_host), party.pick(is_host=not is_host)
    with party.playing():
        party.running[frozen].signal(signal.SIGSTOP)
        party.check_stays_paused(other)
        party.running[frozen].signal(signal.SIGCONT)
    party.check_resumes()


@linux_only
@pytest.mark.parametrize("is_host", [True, *long(False)], ids=["host", "guest"])
def test_closing_the_lid_of_one_of_two_leaves_the_other_playing(tmp_path, require, is_host):
    from tests.support.logind import MockLogind, private_bus

    require(shutil.which("dbus-daemon") is not None, "dbus-daemon is not installed")
    sleeper, other = ("Ada", "Ben") if is_host else ("Ben", "Ada")

    def launch(program, options):
        bus = {"DBUS_SYSTEM_BUS_ADDRESS": address} if options["name"] == sleeper else {}
        return Child(program, options, environment=os.environ | bus)

    with (
        private_bus() as (address, _),
        MockLogind(address) as logind,
        Party(tmp_path, launch=launch, bind="127.0.0.1") as party,
    ):
        party.start_match("Ada", "Ben")
        party.wait_until_crash_is_survived()
        assert party.pick(is_host=is_host) == sleeper
        wait_for(logind.inhibitors, "the inhibitor")
        with party.playing():
            logind.announce(True)
            wait_for(lambda: not logind.inhibitors(), "the release of the inhibitor")
            party.running[sleeper].signal(signal.SIGSTOP)
            party.running[other].ask("rest")
            party.wait_until(other, lambda status: status["connected"] == [other])
            party.running[other].ask("move")
            party.running[sleeper].signal(signal.SIGCONT)
            logind.announce(False)
        party.wait_until_seated(sleeper)
        party.wait_until_crash_is_survived()
        party.kill_during_play(other)  # the sleeper is a full partner again
        party.check_history()
        assert party.alarms() == []


@pytest.mark.parametrize("release", [PREVIOUS])
@pytest.mark.parametrize("victim", ["Ada", *long("Ben")], ids=["released", "current"])
def test_a_room_of_two_survives_a_kill_if_one_has_the_previous_release(tmp_path, released, victim):
    def launch(program, options):
        return Child(program, options, root=released if options["name"] == "Ada" else ROOT)

    with Party(tmp_path, launch=launch, bind="127.0.0.1") as party:
        party.start_match("Ada", "Ben")
        party.wait_until_crash_is_survived()
        party.kill_during_play(victim)
        party.check_history()
        assert party.alarms() == []
