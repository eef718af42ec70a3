"""Plays one round of an evening, and checks that longer ones detect injected bugs."""

import pytest

from tests.system.network.support.namespaces import NoLab
from tests.system.torture.support.evening import FAULTS, SCRIPT_FAULTS, WORKLOADS, Evening
from tests.system.torture.support.evening_bugs import BUGS
from tests.system.torture.support.rematch_evening import RematchEvening, evening_class

SEEDS_MAX = 4


@pytest.fixture
def play(require, tmp_path):
    def play(workload, seed, minutes=0, script=None, **options):
        script = script or evening_class(workload)
        folder = tmp_path / f"seed-{seed}"
        folder.mkdir()
        try:
            return script(workload, seed, minutes, folder, **options).run()
        except NoLab as error:
            require(False, f"cannot run the torture test on this computer: {error}")

    return play


@pytest.mark.parametrize("workload", WORKLOADS)
def test_a_round_with_every_kind_of_fault_causes_no_violations(play, workload):
    report = play(workload, 1, fault_s=3)
    # After such short faults, a long wait would only show a busy computer. An endless one still fails.
    found = [each for each in report["found"] if not each.startswith("no reason")]
    assert not found, "\n".join([*found, f"evidence: {report['evidence']}"])
    assert {*FAULTS, "join", "kick", "leave"} <= report["actions"].keys()
    if workload == "script":
        assert {*SCRIPT_FAULTS, "end"} <= report["actions"].keys()
        assert report["launched_clients"]
        assert report["lobbies"] >= 2
        assert report["matches"] >= 2
        assert report["lingered_into_next_match"]


class LateReturn(Evening):
    """Two players return after a newcomer has taken over the game and kicked its creator."""

    def _play(self):
        self._gather()
        ada, ben, cyn = self._players
        self._depart("close", ben)
        self._depart("close", cyn)
        self._join()
        self._recover()
        ada.is_kicked = True
        self._recover()
        self._return()
        self._return()
        self._recover()


class LateReturnAfterLobby(LateReturn, RematchEvening):
    pass


@pytest.mark.long
@pytest.mark.parametrize("workload", WORKLOADS)
def test_players_who_have_met_no_current_member_need_the_current_code_only_behind_a_firewall(play, workload):
    """Without one, the newcomer's connection attempts lead them back. Only the workload "script" has firewalls."""
    report = play(workload, 1, script=LateReturnAfterLobby if workload == "script" else LateReturn)
    assert not report["found"], f"evidence: {report['evidence']}"
    assert ("enter the current code" in report["actions"]) == (workload == "script")


@pytest.mark.long  # whether a fault exposes the bug depends on real timing
@pytest.mark.parametrize("name", BUGS)
def test_an_injected_bug_is_detected(play, name):
    bug = BUGS[name]
    reports = (play(bug.workload, seed, minutes=0.8, planted=name) for seed in range(SEEDS_MAX))
    assert any(report["by_kind"].get(bug.found_as) for report in reports)
