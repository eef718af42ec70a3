"""The `/metrics` endpoint: the member's Prometheus metrics, computed at each scrape."""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client import CollectorRegistry, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.exposition import CONTENT_TYPE_LATEST
from prometheus_client.registry import Collector

from failover.service.http.messages import Answer, Request
from failover.service.http.served import Served


async def metrics(served: Served, _: Request, path: str) -> Answer:
    """Handle `GET /metrics`: return the metrics in the Prometheus text format."""
    registry = CollectorRegistry()
    registry.register(_Figures(served))
    return Answer(200, generate_latest(registry), CONTENT_TYPE_LATEST)


class _Figures(Collector):
    def __init__(self, served: Served) -> None:
        self._served = served

    def collect(self) -> Iterable[Metric]:
        """Yield the current metrics. Called by `prometheus_client`."""
        served, status, picture = self._served, self._served.member.status(), self._served.picture
        gauges = {
            "is_host": ("1 on the host", served.member.is_host),
            "has_host": ("1 if this member knows who hosts", status.host is not None),
            "term": ("Raft's term; it rises with each change of host", status.term),
            "commit_index": ("Entries accepted by a majority", status.commit_index),
            "applied_index": ("Entries in this member's state", status.applied_index),
            "durable_index": ("Entries on this member's disk", status.durable_index),
            "members": ("Members of the cluster", len(status.members)),
            "members_connected": (
                "Of these, heard in the last two seconds",
                sum(m.is_connected for m in status.members),
            ),
            "is_disk_troubled": ("1 while the disk refuses writes", bool(status.trouble)),
            "keys": ("Keys in the dictionary", len(picture.dictionary)),
            "messages_waiting": ("Messages in the queue that nobody holds", picture.queue.ready_count),
            "messages_held": ("Messages that somebody works on", picture.queue.held_count),
            "http_waiting": ("Streams and waiting calls open over HTTP", served.waiting),
        }
        for name, (words, value) in gauges.items():
            yield GaugeMetricFamily(f"failover_{name}", words, float(value))
        if status.failures_survived is not None:
            words = "Voters that may fail now, and there is still a host; only on the host"
            yield GaugeMetricFamily("failover_failures_survived", words, status.failures_survived)
        trips = GaugeMetricFamily("failover_round_trip_seconds", "To another member and back", labels=("member",))
        for member in status.members:
            if member.round_trip_ms is not None:
                trips.add_metric((member.name,), member.round_trip_ms / 1_000)
        yield trips
        dropped = CounterMetricFamily("failover_dropped", "What was dropped, by reason", labels=("reason",))
        for reason, count in status.dropped.items():
            dropped.add_metric((reason,), count)
        yield dropped
        answers = CounterMetricFamily("failover_http_answers", "HTTP answers", labels=("method", "status"))
        for (method, code), count in served.answers.items():
            answers.add_metric((method, str(code)), count)
        yield answers
