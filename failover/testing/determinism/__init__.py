"""Checks that a state machine behaves identically in two separate processes."""
