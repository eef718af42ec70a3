"""Assesses a service as a whole. `failover status`, the status page and the metrics all show this assessment."""

from collections.abc import Callable
from dataclasses import dataclass

import failover
from failover.service import reports
from failover.service.reports import Report

ReportOf = Callable[[failover.MemberId], Report | None]


@dataclass(frozen=True, slots=True)
class Health:
    """What an administrator needs to know first, as one machine sees it."""

    name: str
    """The cluster's name."""
    is_up: bool
    """Whether there is a host, and its command (if the service has one) runs and passes its health checks."""
    is_paused: bool
    summary: str
    warnings: tuple[str, ...]
    """Problems that need attention even if the service is up."""


def assess(name: str, size: int, status: failover.Status, report_of: ReportOf, *, is_paused: bool) -> Health:
    """Combine the member's status and the reports of a cluster's `size` machines into an assessment."""
    is_up, summary = _summarize(status, report_of)
    warnings = [status.other_cluster] if status.other_cluster else []
    if is_paused:
        warnings.append("paused: the command is not started, restarted or failed over until `failover resume`")
    if status.storage_error:
        warnings.append(f"{status.name} cannot write to its storage: {status.storage_error}")
    for member in sorted(status.members, key=lambda each: each.name):
        report = report_of(member.member)
        if not member.is_connected:
            warnings.append(f"{member.name} is down")
        elif report is not None and report.state == reports.FAILED:
            warnings.append(f"the command failed repeatedly on {member.name}: it {report.last_error}")
    if is_up and size >= 3 and status.failures_survived < 1:
        warnings.append("the service would not survive the loss of another machine")
    return Health(name, is_up, is_paused, summary, tuple(warnings))


def _summarize(status: failover.Status, report_of: ReportOf) -> tuple[bool, str]:
    host = next((each for each in status.members if each.is_host and each.is_connected), None)
    if host is None:
        return False, "down: there is no host, because a majority of the voters must be online"
    report = report_of(host.member)
    if report is None:
        return True, f"{host.name} is the host, and has not reported on its command"
    if report.state == reports.RUNNING:
        return True, f"running on {host.name}"
    if report.state == reports.NO_COMMAND:
        known = [report_of(each.member) for each in status.members]
        if all(each is None or each.state == reports.NO_COMMAND for each in known):
            return True, f"{host.name} is the host"
        return False, f"down: the host, {host.name}, has no command, and no other machine is running it"
    state = reports.STARTING if report.state == reports.STANDBY else report.state
    summary = f"down: the command {'has' if state == reports.FAILED else 'is'} {state} on {host.name}"
    if report.check_error:
        return False, f"{summary}; its health check reports: {report.check_error}"
    if report.last_error and state in (reports.RESTARTING, reports.FAILED):
        return False, f"{summary}; it {report.last_error}"
    return False, summary
