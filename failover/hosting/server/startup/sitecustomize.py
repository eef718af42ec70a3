"""Python runs this before a server script, so that the players also learn of an error above `attach`.

The script must start as it does under `python server.py`. This module therefore removes its folder from the search
path, runs any module that it has shadowed, and imports nothing that gevent or eventlet must patch first.
"""

import os
import sys
from importlib import import_module
from types import TracebackType


def _report_uncaught(kind: type[BaseException], error: BaseException, frames: TracebackType | None) -> None:
    try:
        if os.getpid() == _script_pid:
            import_module("failover.hosting.server.reports").report_early_crash(error)
    finally:
        _previous_hook(kind, error, frames)


def _import_shadowed_module() -> None:
    this_module = sys.modules.pop(__name__)
    try:
        import_module(__name__)
    except ModuleNotFoundError as error:
        if error.name != __name__:
            raise
    finally:
        sys.modules.setdefault(__name__, this_module)


if __name__ == "sitecustomize":
    os.environ["PYTHONPATH"] = os.environ["PYTHONPATH"].partition(os.pathsep)[2]
    sys.path.remove(os.path.dirname(__file__))
    _script_pid = os.getpid()
    _previous_hook = sys.excepthook
    sys.excepthook = _report_uncaught
    _import_shadowed_module()
