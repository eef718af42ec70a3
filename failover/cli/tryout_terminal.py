"""The terminal of `failover try`: reads single keys, and keeps a half-typed line below the players' output."""

import codecs
import ctypes
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, cast

import click

from failover.util.portability import stdin_is_terminal

if sys.platform == "win32":
    import msvcrt
else:
    import termios
    import tty

ENABLE_LINE_INPUT, ENABLE_ECHO_INPUT = 2, 4
ESCAPE_SEQUENCE = re.compile(r"\x1b[\[O][0-9;]*[A-Za-z~]")
"""What an arrow key or a function key sends. Its digits and letters must not count as key presses."""
CUT_KEY = "c"
"""Its prompt takes a single line, unlike those that lead to a player's input."""


def read_text(read: Callable[[int], bytes]) -> Iterator[str]:
    """Yield the text of an unbuffered UTF-8 stream as it arrives."""
    decoder = codecs.getincrementaldecoder("utf-8-sig")("replace")
    with suppress(OSError):  # the terminal was closed
        while data := read(4096):
            yield decoder.decode(data)


class Terminal:
    """Turns the standard input into commands, each of which is a key and a line of text.

    Attributes:
        prompts: Maps each key that is followed by a line to its prompt.
    """

    def __init__(self) -> None:
        self.is_interactive = stdin_is_terminal()
        self.prompts: dict[str, str] = {}
        self._typed = self._shown = ""
        self._prompt_key = ""
        """The key whose prompt is open, or "". It stays open, or a second answer would count as key presses."""
        self._has_sent_line = False
        """Whether a line has been sent since the prompt opened."""

    @contextmanager
    def single_keys(self) -> Iterator[None]:
        """Turn off the terminal's echo and line editing during the block. Ctrl+C still works."""
        if not self.is_interactive:
            yield
        elif sys.platform == "win32":
            kernel, console = ctypes.windll.kernel32, ctypes.c_void_p(msvcrt.get_osfhandle(0))
            mode = ctypes.c_ulong()
            kernel.GetConsoleMode(console, ctypes.byref(mode))
            try:
                kernel.SetConsoleMode(console, mode.value & ~(ENABLE_LINE_INPUT | ENABLE_ECHO_INPUT))
                yield
            finally:
                kernel.SetConsoleMode(console, mode)
        else:
            before = termios.tcgetattr(0)
            try:
                tty.setcbreak(0, termios.TCSANOW)
                yield
            finally:
                with suppress(termios.error):  # the terminal was closed
                    termios.tcsetattr(0, termios.TCSANOW, before)

    def read(self) -> Iterator[str]:
        """Yield the input as it arrives. A daemon thread may do this, because the raw stream has no lock."""
        if sys.stdin is not None:
            yield from read_text(cast(Any, sys.stdin.buffer).raw.read)
        yield "\n"

    def commands(self, text: str) -> Iterator[tuple[str, str]]:
        """Yield the commands that this input completes."""
        for character in ESCAPE_SEQUENCE.sub("", text):
            if character == "\x1b":  # Escape
                self._close_prompt()
            elif character in "\b\x7f":  # Backspace
                self._typed = self._typed[:-1]
            elif character in "\r\n":
                yield from self._end_line()
            elif self._prompt_key or self._typed:
                self._typed += character
            elif character in self.prompts:
                self._prompt_key = character
            elif self.is_interactive:
                yield character, ""
            else:
                self._typed = character
        self.print()

    def _end_line(self) -> Iterator[tuple[str, str]]:
        line = self._typed
        self._typed = ""
        if not self._prompt_key:
            if line or self.is_interactive:
                yield line.strip(), ""
            return
        if line or not self._has_sent_line:  # an empty first line answers a game's "Press Enter"
            yield self._prompt_key, line.removeprefix(" ")
        self._has_sent_line = True
        if not line or not self.is_interactive or self._prompt_key == CUT_KEY:
            self._close_prompt()

    def _close_prompt(self) -> None:
        """Discard the half-typed line, and return to single keys."""
        self._prompt_key = self._typed = ""
        self._has_sent_line = False

    def print(self, *lines: str) -> None:
        """Print lines above the line that is being typed."""
        erase = f"\r{' ' * len(self._shown)}\r" if self._shown else ""
        self._shown = ""
        if self.is_interactive and self._prompt_key:
            self._shown = f"(Esc: back to keys) {self.prompts[self._prompt_key]}{self._typed}"
        click.echo(erase + "".join(f"{line}\n" for line in lines) + self._shown, nl=False)
