"""`failover run` on three machines runs its command on at most one of them at a time, despite faults."""

import shutil

import pytest

from tests.system.network.support.namespaces import NoLab
from tests.system.processes.programs import nginx_faults, service_faults
from tests.system.torture.support.testbed import check_machine


@pytest.fixture(autouse=True)
def namespaces(require):
    try:
        check_machine()
    except NoLab as error:
        require(False, f"network namespaces are unavailable: {error}")


@pytest.mark.long
def test_nginx_never_listens_on_two_machines_when_its_supervisor_fails(require):
    require(shutil.which("nginx") is not None, "nginx is not installed")
    faults = ["kill supervisor", "kill member + kill supervisor", "stop member + stop supervisor"]
    seen = nginx_faults.run(faults, options=["--no-pid-namespace"])
    assert seen["samples"] and not seen["overlaps"], seen["logs"]


def test_a_command_never_runs_on_two_machines_at_once_and_restarts_after_each_fault():
    seen = service_faults.run(list(service_faults.FAULTS), with_stall=False)
    assert not seen["wrong"], "\n".join(seen["wrong"])
    assert seen["moved_while_idle"] == 0
