"""Makes this folder's helpers importable, because pytest's importlib mode does not add it to `sys.path`."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))
