"""Runs a program as a user would in a terminal: reads what it prints, types into it, and kills it.

For a child that answers requests in JSON, see `children.py`.
"""

import re
import subprocess
import tempfile
import weakref
from contextlib import suppress
from pathlib import Path
from typing import Any, ClassVar

from tests.support.waiting import DEADLINE_S, wait_for


class Program(subprocess.Popen):
    """A process whose output is collected. Leaving the `with` block kills it.

    `options` are those of `Popen`. The output includes standard error, unless `stderr=None` leaves that to pytest.
    It goes to a file, which needs no reader thread, and is complete as soon as the process has exited.
    """

    recent: ClassVar[list[Program]] = []
    """The programs that the current test has started. If it fails, `conftest.py` reports their output."""

    def __init__(self, *command: str | Path, **options: Any) -> None:
        self._lines_read = 0
        with tempfile.NamedTemporaryFile(prefix="output-", delete=False) as file:
            self._output_path = Path(file.name)
            weakref.finalize(self, _remove, self._output_path)
            streams = {"stdin": subprocess.PIPE, "stdout": file, "stderr": subprocess.STDOUT}
            super().__init__(command, encoding="utf-8", **(streams | options))
        self.recent.append(self)

    @property
    def output(self) -> str:
        return self._output_path.read_text(encoding="utf-8", errors="replace")

    @property
    def lines(self) -> list[str]:
        """The complete lines of the output."""
        return self.output.split("\n")[:-1]

    def expect(self, pattern: str, since: int = 0) -> re.Match[str]:
        """Wait for `pattern` anywhere in `output[since:]`. It can span lines, or match an incomplete line."""
        return wait_for(lambda: re.search(pattern, self.output[since:]), lambda: self._describe(pattern))

    def next_line(self, pattern: str = ".*") -> re.Match[str]:
        """Wait for an unread line that contains `pattern`. That line and all earlier ones then count as read."""
        return wait_for(lambda: self.poll_line(pattern), lambda: self._describe(pattern))

    def poll_line(self, pattern: str) -> re.Match[str] | None:
        """Like `next_line`, but return None instead of waiting."""
        for count, line in enumerate(self.lines[self._lines_read :], 1):
            if match := re.search(pattern, line.strip()):
                self._lines_read += count
                return match
        return None

    def skip_lines(self) -> None:
        """Count all lines so far as read."""
        self._lines_read = len(self.lines)

    def type(self, *lines: str) -> None:
        print(*lines, sep="\n", file=self.stdin, flush=True)

    def finish(self) -> int:
        """Close the program's input, wait for it to exit, and return its exit status."""
        self.stdin.close()
        return self.wait(DEADLINE_S)

    def stop(self, signal: int) -> int:
        """Send a signal, wait for the program to exit, and return its exit status."""
        self.send_signal(signal)
        return self.wait(DEADLINE_S)

    def kill(self) -> None:
        """Kill the process, but not its children, and wait for it. The output remains readable."""
        super().kill()
        self.wait()
        if self.stdin is not None:
            with suppress(OSError):  # a failed write has left data in the buffer
                self.stdin.close()

    def __exit__(self, *_: object) -> None:
        self.kill()

    def _describe(self, pattern: str) -> str:
        return f"{pattern!r} from a program with the exit status {self.poll()}:\n{self.output[-3000:]}"


def _remove(path: Path) -> None:
    with suppress(OSError):  # Windows refuses while a child of the program has the file open
        path.unlink()
