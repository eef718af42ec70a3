"""The exit notice on real processes: it is sent when the host's process has ended, and at no other time."""

import signal
import sys
import time
from contextlib import suppress
from dataclasses import replace
from functools import partial

import psutil
import pytest

from failover import Settings
from failover.node.membership.presence import POLL_INTERVAL_S
from tests.support.instrumentation import RELAXED
from tests.support.waiting import DEADLINE_S, wait_for
from tests.system.processes.support.cluster_checks import events_of
from tests.system.support.children import Child

WORKER = "tests.system.processes.programs.exiting_worker"
_PROMISE_S = 10 * DEADLINE_S
ENDLESS = Settings(timing=replace(RELAXED.timing, promise_s=_PROMISE_S, promise_max_s=_PROMISE_S))
"""No promise expires during a test, so only an exit notice can cause a failover."""


def watchdog_of(child):
    (watchdog,) = psutil.Process(child.pid).children()
    return watchdog


def has_ended(process):
    with suppress(psutil.NoSuchProcess):
        return not process.is_running() or process.status() == psutil.STATUS_ZOMBIE
    return True


def cause_of_failover(cluster, host, strike):
    """Call `strike`, wait until the survivors work again, and return the cause that they report."""
    seen = {child: len(events_of(child, "HostChanged")) for child in cluster.members if child is not host}
    strike()
    causes = set()
    for child, count in seen.items():
        causes.add(wait_for(lambda: events_of(child, "HostChanged")[count:], "a new host")[0]["cause"])  # noqa: B023
        assert "reply" in child.ask("request", body="after")
    (cause,) = causes
    return cause.strip("'")


def test_a_crashed_host_is_replaced_without_a_timeout_and_restarts_on_its_port(open_cluster):
    cluster = open_cluster(3, ENDLESS, worker=WORKER)
    for crash in (Child.kill, lambda host: host.send("segfault")):
        host = cluster.wait_until_watched()
        watchdog, port = watchdog_of(host), host.ask("status")["port"]
        assert cause_of_failover(cluster, host, partial(crash, host)) == "crashed"
        status, _ = host.wait_for_end()
        assert cluster.bring_back(host).ask("status")["port"] == port
        wait_for(partial(has_ended, watchdog), "the watchdog to exit")
        cluster.wait_until_complete()
    assert status == -signal.SIGSEGV


def test_a_killed_watchdog_is_replaced(open_cluster):
    cluster = open_cluster(3, ENDLESS)
    host = cluster.wait_until_watched()
    first, commitment = watchdog_of(host), host.ask("status")["commitment"]
    first.kill()
    wait_for(lambda: host.ask("status")["commitment"] not in (None, commitment), "a new watchdog")
    assert not first.is_running(), "it was left as a zombie"
    cluster.wait_until_watched()
    assert cause_of_failover(cluster, host, host.kill) == "crashed"


@pytest.mark.parametrize("runs_hooks", [True, False], ids=["with fork hooks", "without fork hooks"])
def test_a_forked_child_has_no_lease_and_does_not_delay_the_notice(open_cluster, tmp_path, runs_hooks):
    cluster = open_cluster(3, ENDLESS, worker=WORKER)
    host, report = cluster.wait_until_watched(), tmp_path / "report"
    try:
        cause = cause_of_failover(
            cluster, host, lambda: host.send("fork_and_exit", report=str(report), runs_hooks=runs_hooks)
        )
        assert wait_for(lambda: report.exists() and report.read_text()) == f"{runs_hooks} False False 0.0"
    finally:
        report.unlink(missing_ok=True)
    assert cause == "crashed"


@pytest.mark.long
@pytest.mark.parametrize("action", ["exec", "close_descriptors"])
def test_a_closed_pipe_ends_the_watchdog_without_a_notice(open_cluster, action):
    cluster = open_cluster(3, worker=WORKER)
    host = cluster.wait_until_watched()
    watchdog = watchdog_of(host)
    assert cause_of_failover(cluster, host, lambda: host.send(action)) == "silent"
    wait_for(lambda: has_ended(watchdog), "the watchdog to exit")
    assert host.is_running()


@pytest.mark.long
def test_a_process_that_ends_long_after_closing_its_pipe_is_still_reported(open_cluster):
    cluster = open_cluster(3, ENDLESS, worker=WORKER)
    host = cluster.wait_until_watched()
    watchdog = watchdog_of(host)

    def exit_slowly():
        host.send("exec")
        wait_for(lambda: not watchdog.net_connections(), "the watchdog to free the port")
        host.kill()

    assert cause_of_failover(cluster, host, exit_slowly) == "crashed"


@pytest.mark.long
def test_a_stopped_host_and_a_killed_process_tree_fall_back_to_the_timeout(open_cluster):
    cluster = open_cluster(3)
    host = cluster.wait_until_watched()
    assert cause_of_failover(cluster, host, lambda: host.signal(signal.SIGSTOP)) == "silent"
    host.signal(signal.SIGCONT)
    cluster.wait_until_complete()
    host = cluster.wait_until_watched()
    assert cause_of_failover(cluster, host, host.kill_tree) == "silent"


def test_a_host_that_relies_on_the_length_of_its_lease_sends_no_notice(open_cluster):
    """Programs that predate the notice use `Host.lease_s` to bound work that outlives their process."""
    cluster = open_cluster(3, RELAXED, worker=WORKER)
    host = cluster.wait_until_watched()

    def read_lease_and_crash():
        assert host.ask("read_lease")["lease_s"] > 0
        host.kill()

    assert cause_of_failover(cluster, host, read_lease_and_crash) == "silent"


def has_child_processes(cluster):
    time.sleep(2 * POLL_INTERVAL_S)  # a watchdog would have been started by now
    return any(psutil.Process(member.pid).children() for member in cluster.members)


def test_the_setting_turns_the_watchdog_off(open_cluster):
    assert not has_child_processes(open_cluster(2, replace(RELAXED, exit_notice=False)))


@pytest.fixture
def frozen_game(tmp_path):
    """Return an executable that acts like a frozen game, and leaves a `.started` file when it runs."""
    game = tmp_path / "game"
    game.write_text(
        f"#!{sys.executable}\n"
        "open(__file__ + '.started', 'w').close()\n"
        "import failover\n"
        "failover.freeze_support()\n"
        "open(__file__ + '.played', 'w').close()\n"
    )
    game.chmod(0o700)
    return game


def test_a_frozen_game_that_opts_in_is_its_own_watchdog(open_cluster, frozen_game):
    cluster = open_cluster(3, ENDLESS, worker=WORKER, frozen_as=str(frozen_game), opts_in=True)
    host = cluster.wait_until_watched()
    watchdog = watchdog_of(host)
    assert cause_of_failover(cluster, host, host.kill) == "crashed"
    wait_for(lambda: has_ended(watchdog), "the watchdog to exit")
    assert frozen_game.with_suffix(".started").exists()
    assert not frozen_game.with_suffix(".played").exists()


def test_a_frozen_game_that_does_not_opt_in_never_starts_itself(open_cluster, frozen_game):
    cluster = open_cluster(2, worker=WORKER, frozen_as=str(frozen_game), opts_in=False)
    assert not has_child_processes(cluster)
    assert not frozen_game.with_suffix(".started").exists()
