"""A small HTTP/1.1 server that runs in the same trio event loop as a member.

To serve something, describe it as a `Site` and pass that to `serve_site`.

- `messages` defines requests, responses and errors.
- `request_reader` parses requests and limits their size.
- `site` defines `Site`, which is all that the server knows about what it serves.
- `connection` serves one connection, with a timeout on every wait, and `client_stream` detects disconnects.
- `connection_limiter` limits the number of connections.
- `server` listens on a TCP port.
- `routing` finds the route that matches a request.
- `member_api/` is the site that the service and the sidecar serve: a member's HTTP API and status page.

Only `member_api/` knows about members or needs the `service` extra, and the other modules never import it.
"""
