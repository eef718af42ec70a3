"""Encodes CBOR in the game's own thread without losing a Ctrl+C.

For each list, cbor2 6.3 makes an `isinstance` check that runs Python code, and so may run a signal handler. It
passes any exception from that check to `sys.unraisablehook`, and continues. A game that saves in every frame would
therefore sometimes ignore Ctrl+C.
"""

from __future__ import annotations

import sys
import threading

import cbor2


def dumps(value: object) -> bytes:
    """Like `cbor2.dumps`, but raise any `KeyboardInterrupt` or `SystemExit` that it has swallowed."""
    if threading.get_ident() != threading.main_thread().ident:  # signal handlers run only in the main thread
        return cbor2.dumps(value)
    interrupts: list[BaseException] = []
    previous_hook = sys.unraisablehook

    def keep_interrupt(unraisable: sys.UnraisableHookArgs) -> None:
        if isinstance(unraisable.exc_value, KeyboardInterrupt | SystemExit):
            interrupts.append(unraisable.exc_value)
        else:
            previous_hook(unraisable)

    try:
        sys.unraisablehook = keep_interrupt
        return cbor2.dumps(value)
    finally:
        sys.unraisablehook = previous_hook
        if interrupts:
            raise interrupts[0]
