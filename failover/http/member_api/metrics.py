"""The `/metrics` endpoint: the member's Prometheus metrics, computed at each scrape."""

from collections.abc import Iterable

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST
from prometheus_client.registry import Collector

from failover.http.member_api.app_state import AppState
from failover.http.messages import Request, Response


async def metrics(app: AppState, _: Request, path: str) -> Response:
    """Handle `GET /metrics`: return the metrics in the Prometheus text format."""
    registry = CollectorRegistry()
    registry.register(_MemberCollector(app))
    return Response(200, generate_latest(registry), CONTENT_TYPE_LATEST)


class _MemberCollector(Collector):
    def __init__(self, app: AppState) -> None:
        self._app = app

    def collect(self) -> Iterable[Metric]:
        """Yield the current metrics. Called by `prometheus_client`."""
        app, status, view = self._app, self._app.member.status(), self._app.view
        gauges = {
            "is_host": ("1 if this member is the host", app.member.is_host),
            "has_host": ("1 if this member knows of a host", status.host is not None),
            "term": ("Current Raft term; increases with each election", status.term),
            "commit_index": ("Index of the last log entry known to be committed", status.commit_index),
            "applied_index": ("Index of the last log entry applied on this member", status.applied_index),
            "durable_index": ("Index of the last log entry stored durably on this member", status.durable_index),
            "members": ("Number of members in the cluster", len(status.members)),
            "members_connected": ("Number of reachable members", sum(m.is_connected for m in status.members)),
            "is_disk_troubled": ("1 while writes to storage are failing", bool(status.storage_error)),
            "other_cluster": ("1 if a second cluster uses the same cluster file", bool(status.other_cluster)),
            "keys": ("Number of keys in the dictionary", len(view.dictionary)),
            "messages_waiting": ("Number of queued messages waiting for a consumer", view.queue.ready_count),
            "messages_held": ("Number of messages being processed by a consumer", view.queue.held_count),
            "http_waiting": ("Number of open HTTP event streams and long polls", app.waiting),
        }
        for name, (description, value) in gauges.items():
            yield GaugeMetricFamily(f"failover_{name}", description, float(value))
        description = "Number of members that can fail at once without losing the quorum"
        yield GaugeMetricFamily("failover_failures_survived", description, status.failures_survived)
        trips = GaugeMetricFamily(
            "failover_round_trip_seconds", "Round-trip time to each member", labels=("member", "id")
        )
        for member in status.members:
            if member.round_trip_ms is not None:
                trips.add_metric((member.name, member.member.hex()), member.round_trip_ms / 1_000)
        yield trips
        connected = GaugeMetricFamily(
            "failover_member_up", "1 if the member is reachable", labels=("member", "id")
        )
        for member in status.members:
            connected.add_metric((member.name, member.member.hex()), member.is_connected)
        yield connected
        if app.coordinator is not None:
            yield from app.coordinator.metrics(status)
        dropped = CounterMetricFamily(
            "failover_dropped", "Dropped packets and messages, by reason", labels=("reason",)
        )
        for reason, count in status.dropped.items():
            dropped.add_metric((reason,), count)
        yield dropped
        answers = CounterMetricFamily("failover_http_answers", "HTTP responses sent", labels=("method", "status"))
        for (method, code), count in app.response_counts.items():
            answers.add_metric((method, str(code)), count)
        yield answers
