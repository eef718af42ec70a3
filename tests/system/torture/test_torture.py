"""Runs the torture test for half a minute, and checks that it detects injected bugs."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.waiting import DEADLINE_S
from tests.system.network.support.namespaces import NoLab, udp_socket
from tests.system.torture.support.planted import BUGS
from tests.system.torture.support.runner import Torture
from tests.system.torture.support.testbed import Ground, check_machine

SHORT_S = 9.0
SEEDS_MAX = 4
FOUND_AS = {
    "replies_before_commit": {"lost", "not linearizable"},
    "applies_what_is_asked_again": {"doubled"},
    "host_ignores_its_end": {"two hosts"},
    "host_does_not_look_at_its_clock": {"two hosts", "not linearizable"},
    "reads_wait_for_nothing": {"not linearizable"},
    "disk_says_too_early_that_it_has_stored": {"lost", "diverged", "two hosts"},
    "machine_is_not_deterministic": {"diverged"},
    "forked_child_keeps_the_lease": {"two hosts"},
    "closed_pipe_counts_as_exit": {"two hosts"},
}

Run = Callable[..., dict[str, Any]]


def require_ground(require: Callable[[bool, str], None]) -> None:
    """Skip the test if this computer cannot run the torture test."""
    try:
        check_machine()
    except NoLab as error:
        require(False, f"cannot run the torture test on this computer: {error}")


@pytest.fixture
def run(require, tmp_path: Path) -> Run:
    """Return a function that runs the torture test in a fresh folder and returns its report."""
    require_ground(require)

    def torture(seed: int, *arguments: Any, **options: Any) -> dict[str, Any]:
        folder = tmp_path / f"seed-{seed}"
        folder.mkdir()
        return Torture(seed, *arguments, folder=folder, **options).run()

    return torture


def test_half_a_minute_of_random_faults_causes_no_violations(run):
    report = run(1, 0.5)
    assert not report["violations"], "\n".join([*report["found"], f"evidence: {report['evidence']}"])
    assert report["operations"] > 0
    assert report["replacements"]


@pytest.mark.long  # whether a fault exposes the bug depends on real timing
@pytest.mark.parametrize("bug", BUGS)
def test_an_injected_bug_is_detected(run, bug):
    def finds(seed: int) -> bool:
        report = run(seed, 0.0, planted=bug, storm_s=SHORT_S)
        return any(report["by_kind"].get(kind) for kind in FOUND_AS[bug])

    assert any(map(finds, range(SEEDS_MAX)))


def test_the_testbed_partitions_the_network_fills_disks_and_cleans_up(require, tmp_path):
    require_ground(require)
    began = time.monotonic()
    with Ground(2, tmp_path) as ground:
        here, there = (
            udp_socket(ground.namespaces[number], port=7777, timeout_s=DEADLINE_S) for number in range(2)
        )
        here.sendto(b"hello", (ground.address(1), 7777))
        assert there.recv(64) == b"hello", "the first datagram, which resolves the address, was lost"
        cuts = [ground.cut([(1, 0)]), ground.cut([(1, 0)])]
        here.sendto(b"lost", (ground.address(1), 7777))
        ground.mend(cuts[0])
        here.sendto(b"lost still", (ground.address(1), 7777))
        ground.mend(cuts[1])
        here.sendto(b"heard", (ground.address(1), 7777))
        assert there.recv(64) == b"heard"
        for number in range(2):
            ground.fill(number)
        with pytest.raises(OSError, match="No space"):
            (ground.disks[0] / "more").write_bytes(bytes(4096))
        ground.free(0)
        (ground.disks[0] / "more").write_bytes(bytes(4096))
        assert ground.was_full(0, began)
        assert not ground.was_full(0, time.monotonic())
        ground.heal()
        (ground.disks[1] / "more").write_bytes(bytes(4096))
        here.close()
        there.close()
    assert not any(
        path.exists()
        for path in (*(disk / "more" for disk in ground.disks), *map(namespace_file, ground.namespaces))
    )


def namespace_file(name: str) -> Path:
    return Path("/run/netns", name)
