"""Stop the README's commands if Python is too old, before they create a virtual environment with it.

The pip that comes with Apple's Python fails with an error that does not mention the version. This file must stay
valid in old versions of Python 3.
"""

import sys

NEEDED = (3, 14)

if sys.version_info < NEEDED:
    sys.exit(
        "failover needs Python {}.{} or newer, but this is Python {}.{}. ".format(*NEEDED, *sys.version_info)
        + "Install it from https://www.python.org/downloads/, or on Linux with pyenv or uv, "
        + "and repeat the command in a new terminal."
    )
