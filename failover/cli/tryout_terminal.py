"""The terminal of `failover try`: reads single keys, and keeps a half-typed line below the players' output."""

from __future__ import annotations

import codecs
import ctypes
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, cast

import click

from failover.node.runtime.portability import stdin_is_terminal

if sys.platform == "win32":
    import msvcrt
else:
    import termios
    import tty

ENABLE_LINE_INPUT, ENABLE_ECHO_INPUT = 2, 4
ESCAPE_SEQUENCE = re.compile(r"\x1b[\[O][0-9;]*[A-Za-z~]")
"""What an arrow key or a function key sends. Its digits and letters must not count as key presses."""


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
            typed, is_enter = self._typed, character in "\r\n"
            if character in "\b\x7f\x1b":  # Backspace or Escape
                self._typed = "" if character == "\x1b" else typed[:-1]
            elif is_enter and typed:
                self._typed = ""
                yield (typed[0], typed[1:].removeprefix(" ")) if typed[0] in self.prompts else (typed.strip(), "")
            elif self.is_interactive and not typed and character not in self.prompts:
                yield character, ""
            elif not is_enter:
                self._typed += character
        self.print()

    def print(self, *lines: str) -> None:
        """Print lines above the line that is being typed."""
        erase = f"\r{' ' * len(self._shown)}\r" if self._shown else ""
        self._shown = self.prompts[self._typed[0]] + self._typed[1:] if self.is_interactive and self._typed else ""
        click.echo(erase + "".join(f"{line}\n" for line in lines) + self._shown, nl=False)
