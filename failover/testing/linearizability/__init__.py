"""Linearizability checking: compares a history of client operations with a sequential model."""
