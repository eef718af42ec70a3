"""Defines what each tier of `python -m tests` runs.

A tier is a sequence of stages. A member that gets no CPU time for 0.8 s is considered to have failed, so CPU-bound
work shares a stage with tests in real time only at idle priority.
"""

import os

Command = tuple[str, ...]
"""A Python module and its arguments."""
Stage = tuple[Command, ...]
"""Commands that run at the same time. The first prints as it goes, the others when they finish."""
Tier = tuple[Stage, ...]

CORES = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
WORKERS = f"--numprocesses={CORES}"
IN_PARALLEL = (WORKERS, "--dist=loadgroup", "--durations=10")

LINT: Stage = (("ruff", "check", "."), ("ruff", "format", "--check", "."))
TYPES = ("mypy",)
VIRTUAL_TIME_FOLDERS = ("tests/integration", "tests/simulation")
SYSTEM_TESTS = ("pytest", "tests/system", *IN_PARALLEL)
# These use the CPU time that the real-time tests leave, so one test can take several times as long as usual.
VIRTUAL_TIME_TESTS = ("pytest", *VIRTUAL_TIME_FOLDERS, *IN_PARALLEL, "--idle-priority", "--timeout=1800")

SCENARIOS = (
    # The guarantees of docs/reference/guarantees.md. 1: at most one host.
    "api/test_hosting.py::test_a_disconnected_host_stops_before_the_next_host_starts",
    # 2: committed commands are never lost, even when two generations meet.
    "api/test_restarts.py::test_all_members_close_and_restart_at_once",
    "api/test_consent.py::test_rejoin_gives_up_only_the_copy_of_the_caller",
    # 3: no request is applied twice.
    "api/test_requests.py::test_requests_are_applied_once_despite_lost_and_duplicated_datagrams",
    # 4: total order, and an event if the states differ.
    "rooms/test_room.py::test_moves_stay_in_order_and_apply_once_across_a_crash_on_a_lossy_network",
    "api/test_divergence.py::test_a_diverged_follower_and_the_host_both_emit_state_diverged",
    # 5: access by invitation only.
    "api/test_life_cycle.py::test_a_single_use_invite_admits_one_member",
    "api/test_life_cycle.py::test_a_removed_member_is_notified_and_cannot_return",
    # 6: bounded resources. The log is compacted even while a member is absent.
    "api/test_restarts.py::test_a_long_absent_member_catches_up_from_a_snapshot",
    "api/test_hosting.py::test_a_host_with_a_full_backlog_is_overloaded_and_stays_the_host",
    # 7: no commits without a quorum.
    "api/test_quorum.py::test_every_member_reports_a_lost_quorum_within_two_promises",
    "api/test_requests.py::test_a_request_without_a_host_ends_with_outcome_unknown",
    # Compatibility.
    "rooms/test_updates.py::test_a_room_from_a_released_version_gains_a_new_field",
)
"""The integration tests that the quick tier includes."""
# Hypothesis marks the property tests itself.
CHEAP = ("-m", "not slow and not long and not hypothesis")
QUICK_TESTS = (
    "pytest",
    *CHEAP,
    WORKERS,
    "--dist=worksteal",
    "tests/unit",
    *(f"tests/integration/{scenario}" for scenario in SCENARIOS),
)
PYTHON_315_TESTS = (
    "pytest",
    "tests/integration/rooms/test_python315.py",
    "tests/system/portable/hosting/test_script_python315.py",
)
"""The tests marked `python315` that are not among the quick tests."""
HOST_KILL = ("pytest", "tests/system/portable/test_host_kill.py")

LOWEST = ("tests.tools.lowest",)
NEWEST = ("tests.tools.newest", "--python", "3.15", "--quick")
WINE = ("tests.tools.wine", "--short")
PACKAGES = ("tests.system.shipping",)

QUICK: Tier = (LINT, (QUICK_TESTS, TYPES), (HOST_KILL,))
PORTABLE: Tier = (
    (("pytest", "tests/unit", "tests/integration", *IN_PARALLEL),),
    (("pytest", "tests/system/portable", *IN_PARALLEL),),
)
REAL_TIME: Tier = ((SYSTEM_TESTS,),)
ALL: Tier = (
    LINT,
    (
        ("pytest", "tests/unit", "--hypothesis-profile=quick", *IN_PARALLEL),
        TYPES,
        (*WINE, "--only=tests"),
        (*LOWEST, "--only=tests"),
        (*NEWEST, "--only=tests"),
        (*PACKAGES, "--build"),
    ),
    (SYSTEM_TESTS, VIRTUAL_TIME_TESTS),
    # These play real games in the environments that were built above, two at a time.
    ((*PACKAGES, "--short", "--no-build"), (*WINE, "--only=showcase")),
    ((*LOWEST, "--only=showcase"), (*NEWEST, "--only=showcase")),
)
PROGRESS_FILE = "build/long-tier.txt"
RESUMABLE = (*IN_PARALLEL, f"--progress={PROGRESS_FILE}")
LONG: Tier = (
    # This repeats CI's unit tests, because the property tests among them now try all their examples.
    (("pytest", "-m", "long or not long", "tests/unit", *RESUMABLE),),
    # A single test runs up to 300 seeds, which can take longer than the usual timeout.
    (("pytest", "-m", "long", *VIRTUAL_TIME_FOLDERS, *RESUMABLE, "--timeout=3600"),),
    (("pytest", "-m", "long", "tests/system", *RESUMABLE),),
    (("tests.tools.newest", "--unlocked"),),
    (("tests.tools.toolkits",),),
)
# The simulators are left out: their planted bugs reach branches that correct code never takes.
COVERAGE: Tier = (
    (("pytest", "tests/unit", "tests/integration", "--cov", "--cov-report=", *IN_PARALLEL),),
    (("pytest", "tests/system/portable", "--cov", "--cov-append", "--cov-report=", *IN_PARALLEL),),
    (("coverage", "report"), ("coverage", "html")),
)
