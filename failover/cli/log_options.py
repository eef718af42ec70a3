"""Logging options (level, destination and format) shared by the long-running commands."""

import io
import json
import logging
import logging.handlers
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import click

from failover.net.message_log import TRACE

LEVELS = {"trace": TRACE} | {
    name.lower(): logging.getLevelNamesMapping()[name]
    for name in ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL")
}
FILE_SIZE_MAX = 10_000_000
FILES = 5


def log_options[F: Callable[..., Any]](command: F) -> F:
    """Add the logging options to a command. Pass their values to `configure_logging`."""
    for option in (
        click.option("--log-json", is_flag=True, help="Write the log as one JSON object per line."),
        click.option(
            "--log-file",
            type=click.Path(dir_okay=False, path_type=Path),
            help="Write the log to this file. The file is rotated at 10 MB, and four older files are kept.  "
            "[default: standard error]",
        ),
        click.option("--log-level", type=click.Choice(list(LEVELS)), default="info", show_default=True),
    ):
        command = option(command)
    return command


def configure_logging(level: str, file: Path | None, *, as_json: bool) -> None:
    """Attach a handler to the library's logger. Raises ClickException if the log file cannot be opened."""
    logging.addLevelName(LEVELS["trace"], "TRACE")
    handler: logging.Handler = logging.StreamHandler()
    if file is not None:
        try:
            handler = _BufferedFileHandler(file, "a", FILE_SIZE_MAX, FILES - 1, "utf-8")
        except OSError as error:
            raise click.ClickException(f"{file}: {error.strerror}") from None
    elif as_json and isinstance(sys.stderr, io.TextIOWrapper):
        # JSON output must be UTF-8, regardless of the locale's encoding.
        sys.stderr.reconfigure(encoding="utf-8", errors="backslashreplace")
    text = logging.Formatter("%(asctime)s %(levelname)-7s %(message)s")
    handler.setFormatter(_JsonFormatter() if as_json else text)
    logger = logging.getLogger("failover")
    logger.addHandler(handler)
    logger.setLevel(LEVELS[level])
    logger.propagate = False


class _BufferedFileHandler(logging.handlers.RotatingFileHandler):
    """A rotating log file handler that buffers debug and trace records, and flushes at INFO or above."""

    _is_urgent = True

    def emit(self, record: logging.LogRecord) -> None:
        """Write a record, and note whether its level requires an immediate flush."""
        self._is_urgent = record.levelno >= logging.INFO
        super().emit(record)

    def doRollover(self) -> None:  # noqa: N802 - overrides the standard library's method
        """Rotate the log files, unless the current file cannot be renamed.

        On Windows, a file cannot be renamed while another program has it open. In that case, this handler skips
        the rotation and keeps appending to the file.

        The base class would lose data in that case, because it deletes the oldest backup before it tries the
        rename. It would also retry for every new record. Each failed attempt would lose that record and one more
        backup.
        """
        if self.stream is not None:
            self.stream.close()
        try:
            # Test whether the file can be renamed, by renaming it to its current name. On Windows, this fails if
            # another program has the file open.
            os.replace(self.baseFilename, self.baseFilename)
        except PermissionError:
            self.stream = self._open()
            return
        except FileNotFoundError:
            pass
        super().doRollover()

    def flush(self) -> None:
        """Flush the file, but only if the last record's level was INFO or higher.

        The base class calls this method after every record.
        """
        if self._is_urgent:
            super().flush()


class _JsonFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        """Format a record as a JSON object, with the time as a Unix timestamp."""
        fields: dict[str, object] = {
            "time": round(record.created, 3),
            "level": record.levelname.lower(),
            "message": record.getMessage(),
        }
        if record.exc_info:
            fields["error"] = self.formatException(record.exc_info)
        return json.dumps(fields, ensure_ascii=False)
