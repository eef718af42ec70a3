"""Deterministic simulation: runs real members on simulated computers in virtual time, reproducibly from a seed."""
