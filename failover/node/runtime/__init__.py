"""The engine that owns the Raft core and the network, the main loop, and the threads beside it."""
