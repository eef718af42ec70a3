"""The lobby and game state as one immutable value, the `Table`, and the state machine that updates it."""
