"""The `demo-game` command line.

Every option has a useful default. After an error, the program prints one line that suggests a fix, and exits with
a nonzero status.
"""

import io
import sys
from importlib import import_module
from typing import Any, Final

import click

from demo_game.play.ending_signals import handle_console_close
from demo_game.play.join_errors import explain_unreachable
from demo_game.play.network_text import IN_TERMINAL

_COMMANDS: Final = {
    "menu": "menu",
    "solo": "table",
    "host": "table",
    "join": "table",
    "party": "party",
    "replay": "files",
    "showcase": "showcase",
    "bot": "table",
    "witness": "witness",
    "verify": "files",
    "sim": "sim",
    "reap": "reap",
}
"""Maps each command to its module. Modules are imported on demand, so that the window opens quickly."""


class _Commands(click.Group):
    """A command group that loads commands lazily and reports expected errors in one line, without a traceback."""

    def main(self, *args: Any, **options: Any) -> Any:
        """Run the command line, unless this process was started as a watchdog.

        A watchdog is a helper process that notifies the other members if the game crashes. A game that was
        packaged with PyInstaller or a similar tool starts its watchdog by running its own executable again. In
        that second process, this method runs the watchdog instead of a command.
        """
        if getattr(sys, "frozen", False) or "__compiled__" in globals():
            from failover import freeze_support  # noqa: PLC0415 - importing it always would delay the window

            freeze_support()
        return super().main(*args, **options)

    def list_commands(self, context: click.Context) -> list[str]:
        return list(_COMMANDS)

    def get_command(self, context: click.Context, name: str) -> click.Command | None:
        if name not in _COMMANDS:
            return None
        command: click.Command = getattr(import_module(f"demo_game.cli.{_COMMANDS[name]}"), name)
        return command

    def make_context(self, *names: Any, **extra: Any) -> click.Context:
        try:
            return super().make_context(*names, **extra)
        except click.UsageError as error:
            raise _in_one_line(error) from None

    def parse_args(self, context: click.Context, args: list[str]) -> list[str]:
        """Parse the arguments, and default to the `menu` command if they name no command.

        The group itself accepts only --help. Any other leading option is passed to `menu`.
        """
        is_bare = not args or (args[0].startswith("-") and args[0] not in context.help_option_names)
        # `resilient_parsing` is set while a shell asks for tab completions.
        if is_bare and not context.resilient_parsing:
            args = ["menu", *args]
        return super().parse_args(context, args)

    def invoke(self, context: click.Context) -> Any:
        try:
            return super().invoke(context)
        except click.UsageError as error:
            raise _in_one_line(error) from None
        except BrokenPipeError:
            raise  # the program reading our output closed the pipe; click handles this quietly
        except OSError as error:
            raise click.ClickException(_one_line(error)) from None
        except Exception as error:
            known = _expected_error(error)
            if known is None:
                raise
            raise click.ClickException(_explained(known) or _one_line(known)) from None


def _expected_error(error: Exception) -> Exception | None:
    """Return the error to report to the user, unwrapping exception groups, or None if the error is unexpected."""
    from failover import FailoverError  # noqa: PLC0415 - a top-level import would delay the window

    if isinstance(error, ExceptionGroup):
        part = error.subgroup((FailoverError, OSError))
        return _first(part) if part is not None else None
    return error if isinstance(error, FailoverError) else None


def _explained(error: Exception) -> str | None:
    """Return the cause and the remedy of a failed join in a player's words, or None for other errors."""
    from failover import Unreachable  # noqa: PLC0415 - a top-level import would delay the window

    return explain_unreachable(error, IN_TERMINAL) if isinstance(error, Unreachable) else None


class _OneLineUsageError(click.ClickException):
    exit_code = 2


def _in_one_line(error: click.UsageError) -> click.ClickException:
    """Convert a usage error to a one-line error without click's usage header."""
    where = error.ctx.command_path if error.ctx is not None else "demo-game"
    return _OneLineUsageError(f"{error.format_message().rstrip('.')}. See {where} --help")


def _first(error: Exception) -> Exception:
    return _first(error.exceptions[0]) if isinstance(error, ExceptionGroup) else error


def _one_line(error: BaseException) -> str:
    if isinstance(error, OSError) and error.filename and error.strerror:
        return f"{error.filename}: {error.strerror}"
    return " ".join(str(error).split()) or type(error).__name__


@click.group(
    cls=_Commands,
    subcommand_metavar="[COMMAND] [ARGS]...",
    context_settings={"help_option_names": ["-h", "--help"], "show_default": True},
)
def main() -> None:
    """Hexhold: a game of dice and conquest for 2 to 8 players. Play continues when the host leaves.

    Run demo-game without a command to open the main menu.

    Options given without a command apply to `menu`, for example: demo-game --name Ada --size 960x540
    """
    handle_console_close()
    for stream in (sys.stdin, sys.stdout, sys.stderr):
        # Replace invalid characters instead of raising an error. The encoding of a pipe might not support every
        # character in a player's name, or differ from that of the piped text.
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")
