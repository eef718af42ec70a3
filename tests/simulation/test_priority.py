"""CI runs this folder beside the real-time tests, which is safe only if every worker yields the CPU to them."""

import os

import pytest


@pytest.mark.only_on("linux", reason="SCHED_IDLE is a Linux policy")
def test_a_worker_has_idle_priority_if_that_was_asked_for(pytestconfig):
    assert os.sched_getscheduler(0) == os.SCHED_IDLE or not pytestconfig.getoption("--idle-priority")
