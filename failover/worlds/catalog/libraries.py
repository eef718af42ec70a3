"""Recognizes the objects of other libraries, and knows what some of them need. It imports none of them."""

import json
import re
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import lru_cache
from pathlib import Path
from typing import Any

from failover.util.standard_library import is_standard
from failover.worlds.catalog import classes
from failover.worlds.format import FormName

SPRITE_GROUPS = "_Sprite__g"
"""The attribute in which a pygame sprite keeps its groups."""
TOOLKITS = ("networkx", "numpy", "pygame", "pyglet", "pymunk")
"""Packages that are never a game's model, and so should not be listed as a whole."""
SITE_FOLDERS = ("site-packages", "dist-packages")
PACKED_DISTRIBUTIONS = "failover-distributions.json"
"""Replaces the metadata in a packed game, whose own modules share one folder with its libraries."""
OPENGL_ADVICE = (
    "needs an OpenGL context, but a room runs the rules and loads the state in a thread that has none; keep "
    "positions and image names in plain objects, and create sprites in the drawing code (docs/rooms/libraries.md)"
)
PYMUNK_ADVICE = (
    "keep positions and velocities in plain objects, and build a new Space from them in each tick "
    "(docs/rooms/libraries.md)"
)
_READERS: dict[str, Callable[[Any], object]] = {
    "_io.BytesIO": lambda stream: stream.getvalue(),
    "_io.StringIO": lambda stream: stream.getvalue(),
    "argparse.Namespace": repr,
    "pygame.mask.Mask": lambda mask: bytes(memoryview(mask)),
    "sqlite3.Connection": lambda connection: connection.total_changes,
}
"""Images are missing, because the code that draws them changes them too."""


def package_of(cls: type) -> str:
    """Return the name of the top-level package or module that defines a class."""
    return str(cls.__module__).partition(".")[0]


def is_infrastructure(cls: type) -> bool:
    """Return whether a class is from this library or the standard one, such as a thread or a socket."""
    package = package_of(cls)
    return package == "failover" or (is_standard(package) and package != "types")


def is_installed(package: str) -> bool:
    """Return whether an imported package was installed, as with pip. Packing a game does not change the answer."""
    if package in TOOLKITS:
        return True
    return any(each.name in SITE_FOLDERS for each in _folders_of(package)) or bool(distribution_of(package))


def distribution_of(package: str) -> str:
    """Return the name of the distribution that has installed an imported package, or "" if there is none."""
    for folder in _folders_of(package):
        if name := distributions_in(folder).get(package):
            return name
    return ""


@lru_cache
def distributions_in(folder: Path) -> dict[str, str]:
    """Return the distribution of each top-level package or module that is installed in a folder."""
    with suppress(OSError, ValueError):
        return dict(json.loads((folder / PACKED_DISTRIBUTIONS).read_bytes()))
    found: dict[str, str] = {}
    for record in folder.glob("*.dist-info/RECORD"):
        with suppress(OSError, ValueError):
            packages = re.findall(r"^\w+", record.read_text(encoding="utf-8"), re.MULTILINE)
            found |= dict.fromkeys(packages, record.parent.stem)
    return found


def describe_packed(sources: Iterable[Path]) -> str:
    """Return the contents of `PACKED_DISTRIBUTIONS` for a program that is built from these files."""
    found = {}
    for source in sources:
        for top in (source, *source.parents):
            if top.parent.name in SITE_FOLDERS:
                package = top.name.partition(".")[0]
                found[package] = distributions_in(top.parent).get(package, package)
                break
    return json.dumps(found, sort_keys=True)


def _folders_of(package: str) -> list[Path]:
    module = sys.modules.get(package)
    locations = getattr(module, "__path__", None) or [getattr(module, "__file__", None)]
    return [Path(each).parent for each in locations if each]


def _extends(cls: type, package: str, *names: str) -> bool:
    return any(base.__name__ in names and package_of(base) == package for base in cls.__mro__)


def is_system_resource(cls: type) -> bool:
    """Return whether a class is a connection, a thread or an open file, which no adapter can move elsewhere."""
    return (
        _extends(cls, "_socket", "socket")
        or _extends(cls, "threading", "Thread")
        or _extends(cls, "asyncio", "StreamReader", "StreamWriter", "BaseTransport")
        or (_extends(cls, "_io", "_IOBase") and not _extends(cls, "_io", "StringIO", "BytesIO"))
    )


def is_drawable(cls: type) -> bool:
    """Return whether a class is one of pyglet's sprites, shapes, labels or models."""
    return _extends(cls, "pyglet", "Sprite", "ShapeBase", "TextLayout", "Model", "VertexList")


def needs_opengl(cls: type) -> bool:
    """Return whether only a thread with an OpenGL context can create the instances of a class."""
    return is_drawable(cls) or _extends(cls, "pyglet", "Batch", "Texture", "ShaderProgram", "BaseWindow")


def is_physics_space(cls: type) -> bool:
    """Return whether a class is pymunk's space, which keeps the solver's contacts in native memory."""
    return _extends(cls, "pymunk", "Space")


def is_physics_object(cls: type) -> bool:
    """Return whether a class is pymunk's space, or something that a space holds."""
    return _extends(cls, "pymunk", "Space", "Body", "Shape", "Constraint")


def is_network_graph(cls: type) -> bool:
    """Return whether a class is one of networkx's four graphs, and not a subclass."""
    return package_of(cls) == "networkx" and cls.__name__ in ("Graph", "DiGraph", "MultiGraph", "MultiDiGraph")


def is_sprite_group(cls: type) -> bool:
    """Return whether a class is one of pygame's groups."""
    return _extends(cls, "pygame", "AbstractGroup")


def needs_pygame_ce(forms: Sequence[FormName]) -> bool:
    """Return whether this computer has plain pygame, and a state holds objects that only pygame-ce can use.

    Such a sprite may load without an error, and then lack its `rect` or fail to join a group.
    """
    sprite = getattr(sys.modules.get("pygame.sprite"), "Sprite", None)
    if sprite is None or getattr(sys.modules.get("pygame"), "IS_CE", False) or _has_private_rect(sprite):
        return False
    return any(map(_needs_pygame_ce, forms))


def _has_private_rect(sprite: type) -> bool:
    return "_Sprite__rect" in classes.declared_attributes(sprite)


def _needs_pygame_ce(form: FormName) -> bool:
    if "pygame.FRect" in (form.name, form.codec):
        return True
    if form.name == "pygame.sprite:OrderedUpdates" and not form.is_constant:
        return "_spritelist" not in form.attributes
    return "_Sprite__g" in form.attributes and "_Sprite__rect" in form.attributes and "rect" not in form.attributes


def is_random_source(cls: type) -> bool:
    """Return whether a class generates random numbers, which may just as well differ on the next host."""
    return cls.__module__ == "random" or cls.__module__.startswith("numpy.random")


def read_unstorable(value: object) -> object:
    """Return a value that changes with the contents of a library's object that cannot be stored, or else None."""
    read = _READERS.get(f"{type(value).__module__}.{type(value).__name__}")
    with suppress(Exception):  # it has been closed
        return read and read(value)
    return None
