"""`failover sidecar`: runs a member in its own process for a game that is written in another language.

- `sidecar` opens the member and listens on the loopback interface.
- `game_watch` shuts the sidecar down when the game exits.
- `listener` accepts connections.
- `connections` implements the two transports: JSON lines over TCP, and WebSocket.
- `game` represents the connected game.
- `messages` has one method for each message that the game can send.
- `pending_calls` tracks the calls that are waiting for their command.
- `state_streamer` streams the replicated state to the game.
- `hosting` forwards the players' requests to the game while the member is the host.
- `machine` is the state machine: a `ServiceMachine` plus the game's commands since its last snapshot.
- `json_text` encodes and decodes values.
- `clients/` holds the client libraries, which users copy into their games with `failover sidecar --client
  LANGUAGE`.

The sidecar also serves the status page and the HTTP API, from `failover.http.member_api`. The protocol is
specified in docs/engines/sidecar-protocol.md.
"""
