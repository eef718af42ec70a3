"""The HTTP API and status page of a member that runs a `ServiceMachine`.

The service and the sidecar both serve it.

- `routes` lists the endpoints, `router` dispatches requests to them, and `auth` controls access.
- `app_state` is the state that the handlers share.
- `service_control` is what the handlers need from a service that supervises a command.
- `log_stream` streams the library's log to HTTP clients.
- `page/` holds the static files.

Requires the `service` extra. The API is documented in docs/services/http-api.md.
"""
