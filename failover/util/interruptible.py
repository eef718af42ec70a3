"""Encodes CBOR in the game's own thread without losing a Ctrl+C.

For each tag, named tuple and simple value, cbor2 6.4 makes an `isinstance` check that runs Python code, and so may
run a signal handler. It passes any exception from that check to `sys.unraisablehook`, and continues. An
unannotated tuple is stored as a tag, so a game that publishes one in every frame would sometimes ignore Ctrl+C.
If the signal arrives in a file's method or in a hook, cbor2 raises an error of its own, with that as the cause.
"""

import sys
import threading
from collections.abc import Callable
from typing import Any


def call[T](function: Callable[..., T], *args: Any, **options: Any) -> T:
    """Call a function of cbor2, and raise any `KeyboardInterrupt` or `SystemExit` that it has hidden."""
    if threading.get_ident() != threading.main_thread().ident:  # signal handlers run only in the main thread
        return function(*args, **options)
    interrupts: list[BaseException] = []
    previous_hook = sys.unraisablehook

    def keep_interrupt(unraisable: sys.UnraisableHookArgs) -> None:
        if isinstance(unraisable.exc_value, KeyboardInterrupt | SystemExit):
            interrupts.append(unraisable.exc_value)
        else:
            previous_hook(unraisable)

    try:
        sys.unraisablehook = keep_interrupt
        return function(*args, **options)
    except Exception as error:
        if isinstance(error.__cause__, KeyboardInterrupt | SystemExit):
            interrupts.append(error.__cause__)
        raise
    finally:
        sys.unraisablehook = previous_hook
        if interrupts:
            raise interrupts[0] from None
