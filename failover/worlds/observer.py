"""The points at which a check can watch the host's world. The checks themselves are in `checks`."""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, nullcontext
from typing import Protocol

from failover.worlds.graph.reader import Loaded
from failover.worlds.graph.writer import Written
from failover.worlds.model import World


class Peers(Protocol):
    """The other players. Each has a hash of each of its uppercase globals, by name."""

    def publish_hashes(self, hashes: dict[str, str]) -> None:
        """Make this player's hashes available."""

    def read_hashes(self) -> Iterable[dict[str, str]]:
        """Return those of each player who is running."""


class Observer:
    """Watches nothing. A `WorkingCopy` reports its calls, and a `LiveWorld` its saves and restores."""

    def compare_with(self, peers: Peers) -> None:
        """Start comparing this program's uppercase globals with those of the other players."""

    def watching_call(self, name: str) -> AbstractContextManager[object]:
        """Surround a call and the encoding of its result. The stored variables are not installed yet."""
        return nullcontext()

    def watching_rules(self) -> AbstractContextManager[object]:
        """Surround only the game's code, inside `watching_call`."""
        return nullcontext()

    def on_call(self, written: Written, reload: Callable[[], Loaded]) -> None:
        """Inspect the result of a successful call. `reload` returns the objects that the next host would get."""

    def on_annotated_call(self, data: bytes) -> None:
        """Likewise, for a game without `state_types`."""

    def on_save(self, world: World, written: Written, reload: Callable[[], Loaded]) -> None:
        """Likewise, for a world that the program has changed by itself."""

    def on_restore(self) -> None:
        """Note that the program has restored its world, so that the next save does not continue the last one."""
