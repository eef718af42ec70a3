"""The table (the lobby and game state as one immutable value) and the state machine that replicates it."""
