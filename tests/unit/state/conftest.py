"""Makes the helpers in `tests/unit/node` importable for the tests of the replicated state."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "node"))
