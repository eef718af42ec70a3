"""Closes registered file descriptors in forked children, which would otherwise keep locks and ports in use."""

import os
from contextlib import suppress

_open: set[int] = set()


def close_on_fork(descriptor: int) -> None:
    """Register `descriptor` to be closed in every child process that this process forks.

    Children started with `subprocess` do not inherit the descriptor in the first place.
    """
    _open.add(descriptor)


def unregister(descriptor: int) -> None:
    """Stop tracking `descriptor`, which has been closed or is about to be."""
    _open.discard(descriptor)


def _close_all() -> None:
    for descriptor in _open:
        with suppress(OSError):
            os.close(descriptor)
    _open.clear()


if hasattr(os, "register_at_fork"):  # Windows does not fork
    os.register_at_fork(after_in_child=_close_all)
