"""Wording for host migrations, shared by the window and the terminal."""

from __future__ import annotations

CAUSE_VERBS = {"handed over": "handed over", "crashed": "crashed", "silent": "timed out"}
"""Maps the cause of a host migration to a verb for display, such as "timed out" in "Ada timed out".

The keys are the values of `failover.HostChanged.cause`.
"""
