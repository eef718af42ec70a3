"""Serves the Prometheus metrics of `failover relay`."""

from collections.abc import Iterable

from prometheus_client import CollectorRegistry, ProcessCollector, start_http_server
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from failover.net.addresses import Address
from failover.net.relay.server import RelayServer
from failover.net.sockets import UdpTransport


def start_metrics(address: Address, server: RelayServer, transport: UdpTransport) -> Address:
    """Serve the metrics from a background thread, and return the bound address. Raises OSError if that fails."""
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    registry.register(_RelayCollector(server, transport))
    http_server, _ = start_http_server(address.port, address.ip, registry)
    return Address(address.ip, http_server.server_port)


class _RelayCollector(Collector):
    def __init__(self, server: RelayServer, transport: UdpTransport) -> None:
        self._server, self._transport = server, transport

    def collect(self) -> Iterable[Metric]:
        """Yield the current metrics. Called by `prometheus_client`."""
        server = self._server
        yield GaugeMetricFamily("failover_relay_members", "Registered members and joiners", server.client_count)
        yield GaugeMetricFamily("failover_relay_codes", "Open short codes", server.slot_count)
        for name, description, value in (
            ("registrations", "Completed registrations", server.registrations),
            ("forwarded_datagrams", "Datagrams forwarded between members", server.forwarded_datagrams),
            ("forwarded_bytes", "UDP payload bytes forwarded between members", server.forwarded_bytes),
        ):
            yield CounterMetricFamily(f"failover_relay_{name}", description, value)
        dropped = CounterMetricFamily("failover_relay_dropped", "Dropped datagrams, by reason", labels=("reason",))
        # Copy the counters first, because the relay's thread may add a key at any time.
        for reason, count in (dict(server.dropped) | dict(self._transport.counters)).items():
            dropped.add_metric((reason,), count)
        yield dropped
