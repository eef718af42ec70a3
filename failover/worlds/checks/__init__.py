"""Observers that report state which the next host would lack."""
