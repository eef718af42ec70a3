"""Lets a packaged game's executable act as one of the library's child processes."""

import sys

from failover.util.portability import SERVER_ARGUMENT


def freeze_support() -> None:
    """Enable fast crash detection in a game that is packaged with PyInstaller or a similar tool.

    Call this function at the top of the main script, before the script parses arguments or opens a window.

    Fast crash detection (the exit notice) relies on a helper process, the watchdog. A packaged game has no
    separate Python interpreter, so the library starts the game's own executable as the watchdog. In the watchdog
    process, this function never returns. The same goes for the process of a server script (see `share_hosting`).
    In every other process it returns at once.

    Without this call, a packaged game has no watchdog, and a crashed host is replaced only after the usual
    timeout. A game that is built with `failover pack` does not need the call.
    """
    import multiprocessing  # noqa: PLC0415  # only packaged games need it

    multiprocessing.freeze_support()  # for the workers of a server script
    if sys.argv[1:2] == [SERVER_ARGUMENT]:
        from failover.hosting.server.packed import run_script  # noqa: PLC0415  # a packed sidecar lacks it

        run_script()
    from failover.node.hosting import watchdog_command  # noqa: PLC0415  # a script must not load `node`

    watchdog_command.run_watchdog_if_requested()
