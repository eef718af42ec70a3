"""Distinguishes a failure of the game's code from a request to stop the program.

The next host runs a call again if it has stopped this one, and would stop too. The library therefore catches every
`BaseException` from the game's code, even `SystemExit`, and re-raises only those that came from outside.
"""

import inspect
import signal
import sys
import threading
import traceback
from itertools import pairwise


def is_interruption(error: BaseException) -> bool:
    """Return whether an exception comes from a signal such as Ctrl+C, or from trio's cancellation."""
    errors = leaves(error)
    cancelled = getattr(sys.modules.get("trio"), "Cancelled", ())  # a server script need not load trio
    return any(map(_is_from_signal, errors)) or all(isinstance(each, cancelled) for each in errors)


def leaves(error: BaseException) -> list[BaseException]:
    """Return the exceptions in a group and its subgroups, or else the exception itself."""
    found = [error]
    for each in found:
        if isinstance(each, BaseExceptionGroup):
            found.extend(each.exceptions)
    return [each for each in found if not isinstance(each, BaseExceptionGroup)]


def message_of(error: BaseException) -> str:
    """Return `str(error)`, which can run the game's code and fail in turn."""
    try:
        return str(error)
    except BaseException as failure:
        if is_interruption(failure):
            raise
        return "(the message cannot be shown)"


def describe(error: BaseException) -> str:
    """Return an exception's type and message."""
    return f"{type(error).__name__}: {message_of(error)}"


def _is_from_signal(error: BaseException) -> bool:
    if isinstance(error, Exception) or threading.current_thread() is not threading.main_thread():
        return False
    if isinstance(error, KeyboardInterrupt) and signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        return True  # this handler is written in C, and leaves no frame in the traceback
    # Any other handler, including trio's, receives the frame that it has interrupted as an argument.
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    for caller, callee in pairwise(frames):
        _, varargs, _, variables = inspect.getargvalues(callee)
        values = list(variables.values())
        if varargs and type(variables.get(varargs)) is tuple:
            values += variables[varargs]
        if any(each is caller for each in values):
            return True
    return False
