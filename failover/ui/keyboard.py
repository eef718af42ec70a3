"""Reads the lines that the player types in a terminal, for the screens and for the program itself."""

import builtins
import io
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, TextIO

from failover import Prompt
from failover.ui.shared_input import SharedInput
from failover.ui.transcript import HOLD_S

POLL_S = 0.05
INTERRUPTED_READ_S = 0.3
"""Windows takes up to 0.1 s to end a read after Ctrl+C."""

Receiver = Callable[[str | None], None]
"""Gets each line without the surrounding whitespace, and None at the end of the input."""


def write(text: str, end: str = "\n") -> None:
    """Print a string, even if the terminal's encoding lacks some of its characters."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    print((text + end).encode(encoding, "replace").decode(encoding), end="", flush=True)  # noqa: T201


def is_in_idle() -> bool:
    """Return whether the program runs in IDLE, which holds back all output while any thread reads its input."""
    return type(sys.stdin).__module__.startswith("idlelib")


class Keyboard:
    """Reads the standard input. A read cannot be canceled, so one thread serves every overlay of the process.

    While that thread runs, `input` and `sys.stdin.readline` get their lines from it, ahead of any overlay. They
    would otherwise compete with it, as in a debugger, or in a menu after the game.
    """

    def __init__(self) -> None:
        self.shared: SharedInput | None = None
        """Replaces `sys.stdin` if a child process will read it too."""
        self._thread: threading.Thread | None = None
        self._lock = threading.Lock()
        """Protects the next five fields. A receiver runs without it."""
        self._receiver: Receiver = lambda line: None
        self._is_receiving: Callable[[], object] = lambda: False
        self._readers: list[list[str]] = []
        """An empty list for each call that is waiting for a line."""
        self._unread: deque[str] = deque()
        """The lines that were typed while nothing was waiting for them."""
        self._has_ended = False
        self._originals: list[tuple[object, str, object]] = []
        """What the thread has replaced. It is restored once the program has read the thread's last line."""
        self._idle_receiver: Receiver | None = None
        self._ask_at: float | None = None

    def ask(self, question: str) -> str:
        """Print a question, and wait for the answer. Raise EOFError at the end of the input."""
        write(question, end="")
        if self._thread is None:
            stream = _open_input()
            source = stream if stream.isatty() else self.shared or stream  # a terminal returns one line at a time
            answer = _cleaned(source.readline())
        else:
            answer = _cleaned(self._next_line())
        if answer is None:
            raise EOFError
        return answer

    def send_lines_to(self, receiver: Receiver, is_receiving: Callable[[], object]) -> None:
        """Pass the further lines to `receiver`, for as long as `is_receiving` returns a true value."""
        if is_in_idle():
            if self._idle_receiver is None:
                write("IDLE takes commands only on request. To type them freely, run the game in a terminal.")
            self._idle_receiver = receiver
            return
        while True:  # the thread may add a line meanwhile, which must not overtake these
            with self._lock:
                self._is_receiving = lambda: False
                if not self._unread:
                    self._receiver = receiver
                    self._is_receiving = is_receiving
                    has_ended = self._has_ended
                    break
                line = self._unread.popleft()
            receiver(_cleaned(line))
        if has_ended:
            receiver(None)
        elif self._thread is None:
            self._start_thread()

    def ask_in_idle(self, prompt: Prompt[Any] | None, *, has_choices: bool) -> None:
        """In IDLE, wait for a line if the player has to choose, and no countdown runs. Call this regularly.

        Nothing is printed during the read, so the choices and the last command's effect must come first.
        """
        if self._idle_receiver is None or not has_choices or (prompt and prompt.seconds_left is not None):
            self._ask_at = None
        elif self._ask_at is None:
            self._ask_at = time.monotonic() + 2 * HOLD_S
        elif time.monotonic() >= self._ask_at:
            self._ask_at = None
            write("Type a command, or press Enter to see what has happened: ", end="")
            self._idle_receiver(_cleaned(_open_input().readline()))

    def on_interrupt(self) -> None:
        """Recover from Ctrl+C. On Windows, it also ends the thread's read, as if the input had ended."""
        if self._thread is not None:
            self._thread.join(INTERRUPTED_READ_S)
            if not self._thread.is_alive():
                self._thread = None
                self._has_ended = False

    def _start_thread(self) -> None:
        _assign(self._originals)
        stream = _open_input()
        readline = (self.shared or stream).readline
        plain_input = builtins.input

        def shared_input(prompt: object = "", /) -> str:
            return self._input(prompt) if sys.stdin is stream else plain_input(prompt)

        replacements: list[tuple[object, str, object]] = [
            (builtins, "input", shared_input),
            (stream, "readline", lambda size=-1: self._next_line()),
            (stream, "close", lambda: None),  # `quit()` calls this, and would wait for the thread's read
        ]
        self._originals = [(owner, name, getattr(owner, name, None)) for owner, name, _ in replacements]
        _assign(replacements)

        def read() -> str:
            with suppress(OSError, ValueError):  # the terminal or the stream has been closed
                return readline()
            return ""

        def run() -> None:
            while line := read():
                self._deliver(line)
            self._deliver("")

        self._thread = threading.Thread(target=run, name="failover keyboard", daemon=True)
        self._thread.start()

    def _deliver(self, line: str) -> None:
        with self._lock:
            self._has_ended = not line
            self._restore_if_drained()
            if line and self._readers:
                self._readers.pop(0).append(line)
                return
            if line and not self._is_receiving():
                self._unread.append(line)
                return
            receiver = self._receiver
        receiver(_cleaned(line))

    def _restore_if_drained(self) -> None:
        if self._has_ended and not self._unread:
            _assign(self._originals)

    def _input(self, prompt: object) -> str:
        write(str(prompt), end="")
        if line := self._next_line():
            return line.removesuffix("\n")
        raise EOFError("EOF when reading a line")

    def _next_line(self) -> str:
        """Wait for a line from the thread, and return it, or "" at the end of the input."""
        answer: list[str] = []
        with self._lock:
            if self._unread:
                line = self._unread.popleft()
                self._restore_if_drained()
                return line
            self._readers.append(answer)
        if self.shared is not None:  # `launch` leaves it turned off
            self.shared.set_reading(True)
        try:
            while not answer and not self._has_ended:
                time.sleep(POLL_S)  # on Windows, Ctrl+C cannot interrupt a wait for a lock
        finally:
            with self._lock:
                self._readers = [each for each in self._readers if each is not answer]
        return "".join(answer)


def _open_input() -> TextIO:
    """Return the standard input, set up to accept any bytes."""
    stream = sys.stdin or io.StringIO()
    if isinstance(stream, io.TextIOWrapper) and stream.errors != "replace":
        with suppress(OSError, ValueError):  # the program has already read from it, or closed it
            stream.reconfigure(errors="replace")
    return stream


def _cleaned(line: str) -> str | None:
    return line.removeprefix("\ufeff").strip() if line else None


def _assign(attributes: Iterable[tuple[object, str, object]]) -> None:
    for owner, name, value in attributes:
        with suppress(AttributeError):  # an IDE's stream may accept no new attributes
            setattr(owner, name, value)


keyboard = Keyboard()
