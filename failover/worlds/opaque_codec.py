"""Stores the worlds of a server script in the player's process, which lacks the game's classes.

A sealed world holds a `SavedWorld` whole, so the process that loads it can fit it to its own classes:

    0xFF                  not valid CBOR, so a program without a server script cannot misread the rest
    size (4 bytes)        of the header
    header                the CBOR array [shape, constants, version]
    data

The first byte alone is the world of a new game, which has no save yet.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from failover import MalformedBytes
from failover.worlds.annotated.conversion import Converter, Mismatch, decode_untrusted, encode
from failover.worlds.annotated.layouts import Layout
from failover.worlds.codec import WorldCodec
from failover.worlds.model import Model, OnDrop, SavedWorld, World
from failover.worlds.static.cache import StaticCache

NO_WORLD = b"\xff"
_HEADER_AT = 5


class OpaqueCodec(WorldCodec):
    """Its state is a sealed world. It seals any world of another codec that it restores."""

    layout = Layout("objects", "sealed")
    shape = layout.digest

    def __init__(self, model: Model) -> None:
        self.model = model
        self.converter = Converter(Any, "state")

    def capture(self, world: World) -> bytes:
        return bytes(world.state)

    def restore(
        self, saved: SavedWorld, on_drop: OnDrop = lambda path: None, cache: StaticCache | None = None
    ) -> World:
        """Return a sealed world."""
        return World(saved.data if saved.shape == self.shape else seal(saved))

    def migrate(self, saved: SavedWorld, convert: Callable[[Any], Any], on_drop: OnDrop) -> World:
        """Leave the conversion to the process that loads the world."""
        return self.restore(saved)

    def largest_part(self, world: World) -> str:
        """Return "", because the parts are unknown."""
        return ""


def seal(saved: SavedWorld) -> bytes:
    """Return the sealed form of a graph."""
    header = encode([saved.shape, saved.constants, saved.version])
    return NO_WORLD + len(header).to_bytes(4) + header + saved.data


def unseal_untrusted(sealed: bytes, *, is_from_peer: bool = False) -> SavedWorld | None:
    """Reverse `seal`, or return None for `NO_WORLD`. Raises Mismatch."""
    if sealed == NO_WORLD:
        return None
    data_at = _HEADER_AT + int.from_bytes(sealed[1:_HEADER_AT])
    with suppress(MalformedBytes):
        match decode_untrusted(sealed[_HEADER_AT:data_at]):
            case [str(shape), bytes(constants), int(version)] if sealed.startswith(NO_WORLD):
                return SavedWorld(sealed[data_at:], shape, constants, version, is_from_peer=is_from_peer)
    raise Mismatch("is damaged", "state")
