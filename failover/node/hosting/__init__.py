"""Runs the server function, reports host migrations, and speeds up failover on a crash or sleep."""
