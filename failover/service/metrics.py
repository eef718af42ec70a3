"""The Prometheus metrics that a service adds to those of its member."""

from collections.abc import Iterable

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from failover.service.health import Health
from failover.service.reports import STATES, Report


def service_metrics(health: Health, report: Report) -> Iterable[Metric]:
    """Yield the metrics for the service's health and for the report on this machine's command."""
    gauges = {
        "service_up": ("1 if the host's command runs and passes its health checks", health.is_up),
        "service_paused": ("1 while the service is paused for maintenance", health.is_paused),
        "service_warnings": ("Number of warnings that `failover status` shows", len(health.warnings)),
    }
    for name, (description, value) in gauges.items():
        yield GaugeMetricFamily(f"failover_{name}", description, float(value))
    states = GaugeMetricFamily(
        "failover_command_state", "1 for the state of this machine's command", labels=("state",)
    )
    for state in STATES:
        states.add_metric((state,), state == report.state)
    yield states
    yield CounterMetricFamily(
        "failover_command_restarts", "Unplanned exits of this machine's command", report.restarts
    )
    if report.check_ago_s is not None:
        yield GaugeMetricFamily(
            "failover_check_passed", "1 if the last health check passed", not report.check_error
        )
        yield GaugeMetricFamily("failover_check_age_seconds", "Age of the last health check", report.check_ago_s)
