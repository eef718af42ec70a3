"""`failover sidecar`: runs a member in its own process for a game that is written in another language.

- `sidecar` opens the member, listens on the loopback interface, and exits when the game does (`game_watch`).
- `listener` accepts connections, and `connections` implements the two transports: JSON lines over TCP, and
  WebSocket.
- `game` represents the connected game. `messages` has one method for each message that the game may send,
  `state_streamer` streams the replicated state to it, and `hosting` forwards requests to it while it is the host.
- `machine` is the state machine: a `ServiceMachine` plus the game's commands since its last snapshot.
- `json_text` encodes and decodes values. `clients/` holds the client libraries, which users copy into their games
  with `failover sidecar --client LANGUAGE`.

The sidecar also serves the status page and the HTTP API, so it builds on those parts of `failover.service`. The
service never imports the sidecar. The protocol is specified in docs/reference/sidecar.md.
"""
