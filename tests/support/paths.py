"""Locations in the checkout."""

from pathlib import Path

ROOT = Path(__file__).parents[2]
RELEASED_DATA = ROOT / "tests" / "unit" / "api" / "data"
"""The files that released versions of the library wrote."""
