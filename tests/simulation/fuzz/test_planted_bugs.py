"""Mutation tests for the full-stack fuzz targets: each target's own seeds must expose a bug planted for it."""

from collections.abc import Callable
from typing import Any
from unittest.mock import patch

import pytest

from failover.messages import JoinRequest
from failover.node.dispatcher import Dispatcher
from failover.raft.messages import Message
from failover.state import replica
from tests.simulation.fuzz.targets.table import TARGETS


def drops_in_silence(self: Dispatcher, sender: Any, message: object) -> None:
    """Handle a joiner's `JoinRequest`, but drop its other messages without counting them."""
    if isinstance(message, JoinRequest):
        self._components.joiners.on_request(sender, message)


def believes_former_members(self: Dispatcher, sender: Any, message: Any) -> None:
    """Pass a removed member's Raft messages to the core."""
    if isinstance(message, Message):
        self._components.loop.command(lambda core, now: core.receive(sender, message, now))


def trusts_a_snapshot(values: list[Any]) -> tuple[int, int]:
    """Read the versions from a snapshot's tables without validating their shape."""
    return values[2][9], values[2][10]


PLANTED: dict[str, tuple[object, str, Callable[..., object]]] = {
    "guests": (Dispatcher, "on_joiner_message", drops_in_silence),
    "removed": (Dispatcher, "_on_departed_message", believes_former_members),
    "joined": (replica, "versions_in_untrusted", trusts_a_snapshot),
    "stored_snapshots": (replica, "versions_in_untrusted", trusts_a_snapshot),
}


@pytest.mark.parametrize("name", PLANTED)
def test_a_planted_bug_is_found(name: str) -> None:
    part, method, bug = PLANTED[name]
    with patch.object(part, method, bug):
        assert any(fails(TARGETS[name].run, seed) for seed in TARGETS[name].seeds())


def fails(run: Callable[[bytes], None], seed: bytes) -> bool:
    """Return True if the target raises an exception for this input."""
    try:
        run(seed)
    except Exception:
        return True
    return False
