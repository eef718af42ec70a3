"""The runtime of a member: the engine that drives Raft and the network, the main loop, and helper threads."""
