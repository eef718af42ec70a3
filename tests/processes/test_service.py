"""`failover run` on three machines runs its command on at most one of them at a time, despite faults."""

from __future__ import annotations

from tests.lab.namespaces import NoLab
from tests.processes import service_faults
from tests.processes.torture.ground import check_machine


def test_a_command_never_runs_on_two_machines_at_once_and_restarts_after_each_fault(require):
    try:
        check_machine()
    except NoLab as error:
        require(False, f"network namespaces are unavailable: {error}")
    seen = service_faults.run(list(service_faults.FAULTS), with_stall=False)
    assert not seen["wrong"], "\n".join(seen["wrong"])
    assert seen["moved_while_idle"] == 0
