"""Runs a server script, or the client of `launch`, in a packaged game's executable.

As under `python server.py`, the script must start before anything is imported that gevent or eventlet patches.
"""

import io
import os
import runpy
import sys
from typing import NoReturn


def run_script() -> NoReturn:
    """Run the module that follows `SERVER_ARGUMENT` on the command line, and exit."""
    module = sys.argv[2]
    del sys.argv[1:3]
    encoding = os.environ.get("PYTHONIOENCODING", "").partition(":")[0] or None
    for stream in (sys.stdout, sys.stderr):  # a packaged interpreter ignores such variables
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding=encoding, errors="backslashreplace", line_buffering=True)
    try:
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    except Exception as error:  # a windowed build would show a message box, and keep running
        from failover.hosting.server import reports  # noqa: PLC0415

        reports.report_early_crash(error)
        raise
    sys.exit()
