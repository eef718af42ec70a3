"""Makes Quit on macOS (Cmd+Q, the menu or the Dock) close the window instead of ending the process.

AppKit calls `exit` unless the application's delegate objects, and pyglet's delegate does not. `pyglet.app.run`
would then never return, and no cleanup would run.
"""

import sys
from collections.abc import Callable

_TERMINATE_CANCEL = 0
_methods: list[object] = []
"""Keeps the ctypes callbacks alive, because a method cannot be removed from an Objective-C class."""


def close_on_quit(close: Callable[[], None]) -> None:
    """Call `close` when the user quits on macOS. Call this once, after creating the window."""
    if sys.platform == "darwin":
        from pyglet.libs.darwin.cocoapy import runtime  # noqa: PLC0415 - macOS only

        def should_terminate(delegate: int, selector: int, application: int) -> int:
            close()
            return _TERMINATE_CANCEL

        delegate_class = runtime.get_class("_AppDelegate")
        _methods.append(
            runtime.add_method(delegate_class, "applicationShouldTerminate:", should_terminate, b"Q@:@")
        )
