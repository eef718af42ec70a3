"""Decides whether a packed game starts in the folder that holds its data.

A game that opens `maps/map0` needs that. For any other game, it would change the meaning of relative paths on the
command line and of the game's own saved files. By default, a game therefore changes its folder only if it has data
and no other way to find it.
"""

import re
from collections.abc import Iterable
from pathlib import Path

import failover

MARKER = "failover-chdir"
"""The startup hook changes to the data folder if that contains a file of this name."""

_LOCATORS = re.compile(rb"__file__|__path__|_MEIPASS|\b_internal\b|importlib|pkgutil|pyglet\.resource|guest_page")


def locates_its_data(script: Path, sources: Iterable[Path]) -> bool:
    """Return whether the game's own modules, among the packed `sources`, seem to look for their location."""
    library = Path(failover.__file__).parent
    for source in (script, *sources):
        if source.is_relative_to(script.parent) and not source.is_relative_to(library):
            is_own = source == script or (source.suffix == ".py" and not _is_installed(source, script.parent))
            if is_own and _LOCATORS.search(source.read_bytes()):
                return True
    return False


def _is_installed(source: Path, folder: Path) -> bool:
    """Return whether a file belongs to a Python environment inside the game's folder."""
    parents = [folder / each for each in source.relative_to(folder).parents[:-1]]
    return any(each.name == "site-packages" or (each / "os.py").is_file() for each in parents)
