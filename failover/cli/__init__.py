"""The `failover` command-line tool: service clusters, the sidecar, the witness and debugging commands."""
