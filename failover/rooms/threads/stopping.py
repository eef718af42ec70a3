"""Makes another thread raise an exception in the game's code, and keeps that code from continuing.

An asynchronous exception would be simpler, but it can strike anywhere, and so leak a lock of `logging` or of this
library. It also lets a thread that wakes much later run its `finally` and `except` blocks, which would change the
stored variables of another call. So this monitors the instructions of the game's functions on the thread's stack.
Other code finishes normally, and the game's code can still leave a `with` block.
"""

import opcode
import sys
import threading
import traceback
from collections import Counter
from types import CodeType

from failover.util.standard_library import is_standard

_FREE_TOOL_IDS = (4, 3)
"""The others are reserved for debuggers, coverage, profilers and optimizers."""
_EFFECTS = ("STORE_", "DELETE_", "CALL", "BINARY_OP", "JUMP_BACKWARD")
"""The instructions that can change something, or loop. An exception's way out of a `with` block has none."""

_lock = threading.Lock()
"""Guards the changes to these tables."""
_stoppers: dict[int, Stopper] = {}
_users: Counter[CodeType] = Counter()


class Stopped(BaseException):
    """Raised in the thread."""


class Stopper:
    """Takes effect at once. Call `close` once the thread has left the game's code."""

    def __init__(self, ident: int) -> None:
        self.allows_cleanup = True
        """Whether the code may run its handlers for `Stopped`. Clear this before anything else runs."""
        self.has_raised = False
        self._ident = ident
        top = sys._current_frames().get(ident)
        frames = [frame for frame, _ in traceback.walk_stack(top)] if top else []
        self._codes = {each.f_code for each in frames if _is_games(each.f_globals.get("__name__", ""))}
        with _lock:
            _stoppers[ident] = self
            _users.update(self._codes)
            _monitor(self._codes)

    def close(self) -> None:
        """Let the functions run at full speed again. Any thread may call this, more than once."""
        with _lock:
            if _stoppers.get(self._ident) is self:
                del _stoppers[self._ident]
                _users.subtract(self._codes)
                _monitor(self._codes)


def _is_games(module: str) -> bool:
    return module.partition(".")[0] != "failover" and not is_standard(module)


def _monitor(codes: set[CodeType]) -> None:
    monitoring = sys.monitoring
    tool = next((each for each in _FREE_TOOL_IDS if monitoring.get_tool(each) in (None, __name__)), None)
    if tool is None:
        return
    if monitoring.get_tool(tool) is None:
        monitoring.use_tool_id(tool, __name__)
        monitoring.register_callback(tool, monitoring.events.INSTRUCTION, _on_instruction)
    for code in codes:
        monitoring.set_local_events(tool, code, monitoring.events.INSTRUCTION if _users[code] else 0)


def _on_instruction(code: CodeType, offset: int) -> None:
    """A thread resumes after a call or at the start of a loop, where an exception leaks no `with` block's lock."""
    stopper = _stoppers.get(threading.get_ident())
    if stopper is None:
        return
    if not stopper.has_raised:
        stopper.has_raised = True
        raise Stopped
    is_cleaning_up = stopper.allows_cleanup and isinstance(sys.exception(), Stopped)
    if opcode.opname[code.co_code[offset]].startswith(_EFFECTS) and not is_cleaning_up:
        raise Stopped
