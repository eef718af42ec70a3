"""The releases whose libraries the tests take from the Git history."""

PREVIOUS = "92765021"
"""0.7.0, the only older release that shares a cluster with the current library."""
