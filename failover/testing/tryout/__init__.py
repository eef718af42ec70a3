"""Runs a game's players as real processes, for `run_script` and `failover try`."""
