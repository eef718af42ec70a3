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
- `state` combines a dictionary and a queue from `failover.machines` into one state machine.
- `receipts` lets HTTP clients consume items from the queue.
- `idempotency_cache` deduplicates retried writes.
- `http/` serves one member's API (`serve_http`) and a status page for all members (`serve_monitor`).
- `page/` holds the static files.
- `log_stream` streams the library's log to HTTP clients.

Requires the `service` extra: `pip install 'failover[service]'`. The API is documented in docs/reference/http.md.
"""

from __future__ import annotations

from failover.service.http.monitor import serve_monitor
from failover.service.http.server import serve_http
from failover.service.state import ServiceMachine, ServiceView, dictionary_of, queue_of

ServicePicture = ServiceView  # the name in earlier releases

__all__ = [
    "ServiceMachine",
    "ServicePicture",
    "ServiceView",
    "dictionary_of",
    "queue_of",
    "serve_http",
    "serve_monitor",
]
