"""Without crashes or departures, the host must not change (see `python -m tests.simulation --calm-hours 1`)."""

import sys

import pytest

from failover.net.link_profiles import PROFILES
from tests.simulation.__main__ import main
from tests.simulation.support.spurious_migrations import Conditions, count_migrations

CLUSTERS = [*((profile, 4) for profile in PROFILES), ("office", 2), ("office", 10)]
IN_CI = {("office", 2, 1)}
RUNS = [(*cluster, minutes) for cluster in CLUSTERS for minutes in (1, 20)]


@pytest.mark.parametrize(
    ("profile", "members", "minutes"),
    [pytest.param(*run, marks=() if run in IN_CI else pytest.mark.long) for run in RUNS],
)
def test_the_default_settings_keep_the_host_on_every_profile(profile, members, minutes):
    outcome = count_migrations(Conditions(profile=profile, members=members), 0, 60.0 * minutes)
    assert outcome.false_changes <= (1 if profile == "crowded" else 0), outcome.events
    assert outcome.requests > 25 * members * minutes


def test_the_wired_settings_lose_the_host_on_office_wifi_where_the_defaults_keep_it():
    wired, default = (Conditions(profile="office", settings=name, members=3) for name in ("wired", "default"))
    assert count_migrations(wired, 0, 10.0).false_changes > 0
    assert count_migrations(default, 0, 10.0).false_changes == 0


@pytest.mark.parametrize(
    ("profile", "limit_s"), [("office", 1.0), pytest.param("hotspot", 1.2, marks=pytest.mark.long)]
)
def test_an_unresponsive_host_is_replaced_in_about_a_second(profile, limit_s):
    failovers_s = count_migrations(Conditions(profile=profile, silent_hosts=2), 0, 10.0).failovers_s
    assert len(failovers_s) == 2
    assert all(0.5 < took_s < limit_s for took_s in failovers_s), failovers_s


@pytest.mark.long
def test_the_host_is_kept_when_a_tenth_of_all_round_trips_fail():
    outcome = count_migrations(Conditions(delay_s=0.02, jitter_s=0.02, loss=0.05), 0, 60.0)
    assert outcome.events == []
    assert outcome.happened["lost"] > 200


def test_a_spurious_migration_is_printed_with_the_command_that_replays_it(monkeypatch, capsys):
    options = "--calm-hours 0.002 --profile mac --settings wired --members 2"
    monkeypatch.setattr(sys, "argv", ["simulation", *options.split()])
    assert main() == 1
    printed = capsys.readouterr().out
    assert f"replay: python -m tests.simulation {options} --seed 0 --trace" in printed
    assert "StopHost: lease lost" in printed
