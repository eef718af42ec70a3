"""Setup for the tests of the built-in state machines, which also use the fixtures of the parent directory."""

from __future__ import annotations

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))  # pytest's importlib mode does not extend `sys.path`
