"""Controls child processes with JSON lines: requests go to a child's stdin, and responses come from its stdout.

A request has a `number`, an operation name in `do`, and the operation's arguments. The response repeats the
number. Most children announce that they are ready with an unsolicited response numbered 0.
"""

import json
import os
import queue
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import Any

import psutil

from tests.support.paths import ROOT
from tests.support.waiting import DEADLINE_S


class ChildFailed(Exception):
    """A child process exited, reported an error or did not respond in time."""


class Child:
    """A child process of a benchmark or test. Every wait has a timeout, and leaving the `with` block kills the
    process.
    """

    def __init__(
        self,
        module: str,
        options: dict[str, Any],
        prefix: Sequence[str] = (),
        root: Path = ROOT,
        *,
        python: Sequence[str] = (sys.executable,),
        environment: Mapping[str, str] | None = None,
    ) -> None:
        """Start `module` in the source tree `root`; `prefix` is a wrapper command such as `ip netns exec NAME`."""
        command = [*prefix, *python, "-m", module, json.dumps(options)]
        self.name = str(options.get("name", module))
        self._errors: list[str] = []
        self._answers: queue.SimpleQueue[dict[str, Any] | None] = queue.SimpleQueue()
        self._kept: dict[int, dict[str, Any]] = {}
        self._number = 0
        self._process = subprocess.Popen(
            command,
            cwd=root,
            env=environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            bufsize=1,
        )
        self._readers = [
            threading.Thread(target=read, daemon=True) for read in (self._read_answers, self._read_errors)
        ]
        for reader in self._readers:
            reader.start()

    @property
    def pid(self) -> int:
        """The process ID."""
        return self._process.pid

    def send(self, do: str, **arguments: Any) -> int:
        """Send a request without waiting for the response, and return the number to pass to `wait`."""
        self._number += 1
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(json.dumps({"number": self._number, "do": do, **arguments}) + "\n")
            self._process.stdin.flush()
        except OSError, ValueError:  # the pipe is closed
            raise ChildFailed(self._exit_message(do)) from None
        return self._number

    def wait(self, number: int, seconds: float = DEADLINE_S) -> dict[str, Any]:
        """Wait for the response with this number and return it. Responses may arrive in any order."""
        until = time.monotonic() + seconds
        while number not in self._kept:
            try:
                answer = self._answers.get(timeout=max(0.0, until - time.monotonic()))
            except queue.Empty:
                raise ChildFailed(f"{self.name} did not respond within {seconds:g} s") from None
            if answer is None:
                raise ChildFailed(self._exit_message("response"))
            self._kept[answer["number"]] = answer
        answer = self._kept.pop(number)
        if "error" in answer:
            raise ChildFailed(f"{self.name}: {answer['error']}")
        return answer

    def ask(self, do: str, seconds: float = DEADLINE_S, **arguments: Any) -> dict[str, Any]:
        """Send a request and return its response."""
        return self.wait(self.send(do, **arguments), seconds)

    def is_running(self) -> bool:
        """Return True if the process has not exited."""
        return self._process.poll() is None

    def kill(self) -> float:
        """Kill the process with SIGKILL, and return the CLOCK_MONOTONIC time just before the signal."""
        moment = time.monotonic()
        self._process.kill()
        self._end()
        return moment

    def kill_tree(self) -> float:
        """Like `kill`, but kill its descendants first, so that its watchdog cannot send the exit notice."""
        for descendant in psutil.Process(self.pid).children(recursive=True):
            descendant.kill()
        return self.kill()

    def signal(self, number: signal.Signals) -> float:
        """Send a signal to the process, and return the CLOCK_MONOTONIC time just before it was sent."""
        moment = time.monotonic()
        os.kill(self._process.pid, number)
        return moment

    def wait_for_end(self, seconds: float = DEADLINE_S) -> tuple[int, list[str]]:
        """Wait for the process to exit, and return its exit status and the last lines of its stderr."""
        try:
            self._end(seconds)
        except subprocess.TimeoutExpired:
            raise ChildFailed(f"{self.name} did not exit within {seconds:g} s") from None
        return self._process.returncode, list(self._errors)

    def close(self) -> None:
        """Close the process's stdin so that it exits, and kill it if it does not exit in time."""
        if self._process.stdin is not None and not self._process.stdin.closed:
            with suppress(OSError):
                self._process.stdin.close()
        try:
            self._end()
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._end()

    def __enter__(self) -> Child:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._process.kill()
        self._end()

    def _end(self, seconds: float = DEADLINE_S) -> None:
        """Wait for the process to exit, then join the reader threads and close the pipes."""
        self._process.wait(seconds)
        for reader in self._readers:
            reader.join(seconds)
        pipes = [self._process.stdin]
        # A surviving descendant keeps the output pipes open, and closing a pipe would block on its reader.
        if not any(reader.is_alive() for reader in self._readers):
            pipes += [self._process.stdout, self._process.stderr]
        for pipe in pipes:
            if pipe is not None:
                with suppress(OSError):
                    pipe.close()

    def _exit_message(self, doing: str) -> str:
        return f"{self.name} exited (pending: {doing}): {''.join(self._errors[-20:]).strip() or 'stderr is empty'}"

    def _read_answers(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self._answers.put(json.loads(line))
        self._answers.put(None)

    def _read_errors(self) -> None:
        assert self._process.stderr is not None
        for line in self._process.stderr:
            self._errors.append(line)
            del self._errors[:-50]
