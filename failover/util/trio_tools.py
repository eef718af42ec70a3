"""Helpers for trio: KeyboardInterrupt protection, a nursery that unwraps exceptions, and calls from threads.

Python can raise KeyboardInterrupt at any point in the main thread. For example, the interrupt could come between
appending a log entry and submitting its disk write. If the running function is marked as protected, trio defers
the interrupt to a checkpoint in the main task. Ctrl+C then ends the member's `async with` block cleanly.

Everything that a protected function calls is protected too. Only public entry points and the top-level functions
of tasks therefore need to be marked.
"""

import inspect
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

import trio


def ki_protected[T](marked: T) -> T:
    """Protect a function, or all methods and properties of a class, from KeyboardInterrupt.

    The protection adds no overhead to calls.
    """
    members = list(vars(marked).values()) if inspect.isclass(marked) else [marked]
    for member in members:
        for function in _functions_of(member):
            trio.lowlevel.enable_ki_protection(inspect.unwrap(function))
    return marked


def _functions_of(member: Any) -> list[Any]:
    """Return the plain functions that implement a method or property, or an empty list for any other attribute."""
    if isinstance(member, property):
        return [each for each in (member.fget, member.fset) if each is not None]
    if isinstance(member, staticmethod | classmethod):
        member = member.__func__
    return [member] if inspect.isfunction(member) else []


@ki_protected
@asynccontextmanager
async def open_unwrapping_nursery() -> AsyncIterator[trio.Nursery]:
    """Open a nursery that raises a lone exception directly, instead of wrapping it in an ExceptionGroup.

    Callers can therefore catch the exception with a plain `except`.
    """
    error: BaseException | None = None
    try:
        async with trio.open_nursery() as nursery:
            yield nursery
    except BaseExceptionGroup as group:
        error = group.exceptions[0] if len(group.exceptions) == 1 else group
    if error is not None:
        raise error  # raise outside the `except` block, to preserve the error's own cause and context


def trio_caller() -> Callable[[Callable[[], None]], None]:
    """Return a function with which any thread can run a callback in the current trio event loop.

    The callback runs immediately if the caller is in that loop, and never if the loop has ended.
    """
    token = trio.lowlevel.current_trio_token()

    def run_soon(callback: Callable[[], None]) -> None:
        if trio.lowlevel.in_trio_run() and trio.lowlevel.current_trio_token() is token:
            callback()
        else:
            with suppress(trio.RunFinishedError):
                token.run_sync_soon(callback)

    return run_soon
