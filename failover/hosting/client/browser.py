"""Opens a page in a browser that is not a descendant of the game, so that nothing that ends the game ends it.

This file runs as a script in a process of its own, because `webbrowser` may also block until the browser exits.
"""

import os
import sys
import webbrowser


def system_environment() -> dict[str, str]:
    """Return the variables for another program, which a packaged game's libraries could break."""
    environment = dict(os.environ)
    if getattr(sys, "frozen", False) and sys.platform == "linux":
        environment["LD_LIBRARY_PATH"] = environment.pop("LD_LIBRARY_PATH_ORIG", "")
    return environment


if __name__ == "__main__":
    os.environ.update(system_environment())
    if sys.platform == "win32" or os.fork() == 0:
        webbrowser.open(sys.argv[1])
