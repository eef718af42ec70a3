"""Tells Python's own modules from a game's."""

import sys
import traceback
from pathlib import Path

_FOLDER = str(Path(traceback.__file__).parent)


def is_standard(module_name: str) -> bool:
    """Return whether an imported module is Python's own. A game may have a `wave.py` or a `turtle.py` too."""
    package = module_name.partition(".")[0]
    if package not in sys.stdlib_module_names:
        return False
    file = str(getattr(sys.modules.get(package), "__file__", ""))
    return not file.endswith(".py") or file.startswith(_FOLDER)
