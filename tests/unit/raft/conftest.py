"""Adds this directory to `sys.path` so that tests can import the helpers; pytest's importlib mode does not."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))
