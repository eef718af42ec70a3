"""Makes `tally.py` importable, because pytest's importlib mode does not extend `sys.path`."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))
