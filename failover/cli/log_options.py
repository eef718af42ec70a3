"""Where the log goes, and how much of it: the same options for all commands that run for long."""

from __future__ import annotations

import io
import json
import logging
import logging.handlers
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

import click

from failover.service.log_stream import LEVELS

FILE_SIZE_MAX = 10_000_000
FILES = 5
_F = TypeVar("_F", bound=Callable[..., Any])


def log_options(command: _F) -> _F:
    """Add the options; `begin_log` takes their values."""
    for option in (
        click.option("--log-json", is_flag=True, help="One JSON object a line."),
        click.option(
            "--log-file",
            type=click.Path(dir_okay=False, path_type=Path),
            help="Write the log there; a new file after 10 MB, five are kept.  [default: the standard error]",
        ),
        click.option("--log-level", type=click.Choice(list(LEVELS)), default="info", show_default=True),
    ):
        command = option(command)
    return command


def begin_log(level: str, file: Path | None, *, as_json: bool) -> None:
    """Have the library's log written. Raises ClickException where the file cannot be."""
    logging.addLevelName(LEVELS["trace"], "TRACE")
    handler: logging.Handler = logging.StreamHandler()
    if file is not None:
        try:
            handler = _File(file, "a", FILE_SIZE_MAX, FILES - 1, "utf-8")
        except OSError as error:
            raise click.ClickException(f"{file}: {error.strerror}") from None
    elif as_json and isinstance(sys.stderr, io.TextIOWrapper):
        sys.stderr.reconfigure(encoding="utf-8", errors="backslashreplace")  # JSON is UTF-8 in every locale
    text = logging.Formatter("%(asctime)s %(levelname)-7s %(message)s")
    handler.setFormatter(_Json() if as_json else text)
    logger = logging.getLogger("failover")
    logger.addHandler(handler)
    logger.setLevel(LEVELS[level])
    logger.propagate = False


class _File(logging.handlers.RotatingFileHandler):
    """Buffers the many lines below `info`; whatever is above is in the file at once, with all before it."""

    _is_urgent = True

    def emit(self, record: logging.LogRecord) -> None:
        """Write a line."""
        self._is_urgent = record.levelno >= logging.INFO
        super().emit(record)

    def doRollover(self) -> None:  # noqa: N802 - overrides the standard library's method
        """Rotate the files, or keep appending while a viewer on Windows has the log open.

        The base class would shift the backups before it fails to rename the log, so each new line would discard
        one more backup and then be lost itself.
        """
        if self.stream is not None:
            self.stream.close()
        try:
            os.replace(self.baseFilename, self.baseFilename)  # changes nothing, but fails if the file is in use
        except PermissionError:
            self.stream = self._open()
            return
        except FileNotFoundError:
            pass
        super().doRollover()

    def flush(self) -> None:
        """Called after each line."""
        if self._is_urgent:
            super().flush()


class _Json(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        """One object, with the time in seconds since 1970."""
        said: dict[str, object] = {
            "time": round(record.created, 3),
            "level": record.levelname.lower(),
            "message": record.getMessage(),
        }
        if record.exc_info:
            said["error"] = self.formatException(record.exc_info)
        return json.dumps(said, ensure_ascii=False)
