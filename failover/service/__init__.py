"""Runs a highly available service on a few computers. Each member serves the shared state over HTTP.

Layout:

- `cluster_file` parses the configuration that all computers share.
- `tls` loads the certificates that the cluster file names.
- `machine` runs one computer's member and HTTP server.
- `coordinator` moves the host role to a computer that can run the command, and exchanges `reports` about it.
- `health` assesses the service as a whole.
- `command_runner` restarts the user's command while this computer's member is the host, and `command_process` runs
  it once.
- `command_supervisor` stops the command before another member can become the host. It runs as a separate process,
  so it works even if the member crashes or hangs. `protection` chooses what the kernel does if both fail.
- `checks` implements the command's health checks.
- `metrics` exports the state of the command to Prometheus.
- `server` serves one member's API (`serve_http`), and `gate` answers for a member that is still waiting to join.
- `monitor` serves a status page for all members (`serve_monitor`), through `reverse_proxy`.

The API itself is in `failover.http.member_api`, and the state machine in `failover.machines.service`.

Requires the `service` extra: `pip install 'failover[service]'`. For the API, see docs/services/http-api.md.
"""

from failover.machines.service.state import ServiceMachine, ServiceView, dictionary_of, queue_of
from failover.service.monitor import serve_monitor
from failover.service.server import serve_http

__all__ = [
    "ServiceMachine",
    "ServiceView",
    "dictionary_of",
    "queue_of",
    "serve_http",
    "serve_monitor",
]
