"""Runs a server script, or the client of `launch`, in a packaged game's executable.

`failover pack` copies this file into the game, so that the script can start before the library is imported.
"""

import importlib
import io
import os
import runpy
import sys

SERVER_ARGUMENT = "--failover-server"
"""Makes a packaged game run the module in the next argument, with the arguments after that."""


def run_if_requested() -> None:
    """Run the script and exit, if this process was started for that."""
    if sys.argv[1:2] != [SERVER_ARGUMENT]:
        return
    module = sys.argv[2]
    del sys.argv[1:3]
    encoding = os.environ.get("PYTHONIOENCODING", "").partition(":")[0] or None
    for stream in (sys.stdout, sys.stderr):  # a packaged interpreter ignores such variables
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding=encoding, errors="backslashreplace", line_buffering=True)
    try:
        runpy.run_module(module, run_name="__main__", alter_sys=True)
    except Exception as error:  # a windowed build would show a message box, and keep running
        importlib.import_module("failover.hosting.script.reports").report_early_crash(error)
        raise
    sys.exit()
