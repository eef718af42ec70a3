"""Wording for host migrations, shared by the window and the terminal."""

from __future__ import annotations

CAUSE_VERBS = {"handed over": "handed over", "crashed": "crashed", "silent": "timed out"}
"""Maps `failover.HostChanged.cause` to a verb that describes what the previous host did."""
