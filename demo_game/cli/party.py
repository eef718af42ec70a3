"""The `demo-game party` command."""

from importlib.util import find_spec
from pathlib import Path
from typing import Any

import click

from demo_game.party import opening
from demo_game.party.rules import TIMER_FACTOR_MAX
from demo_game.window.start import has_display
from failover import FailoverError, Unreachable, UsageError

_FLAGS = {"guest_url": "--url", "guest_proxy": "--proxy", "guest_port": "--port"}


def _require(package: str) -> None:
    if find_spec(package) is None:
        raise click.ClickException(f"the party game needs {package}; install it with: pip install '.[game]'")


def _read_prompts(context: click.Context, option: click.Parameter, path: Path | None) -> list[str] | None:
    if path is None:
        return None
    _require("chardet")
    from demo_game.party.prompt_file import BadPromptFile, read_prompts  # noqa: PLC0415 - imports chardet

    name = click.format_filename(path)
    try:
        return read_prompts(path, lambda doubt: click.echo(f"Check {name}: {doubt}", err=True))
    except BadPromptFile as error:
        raise click.ClickException(f"cannot use the prompts in {name}: {error}") from None


@click.command(short_help="Play Silly Questions, a party game for this screen and your phones.")
@click.argument("code", required=False)
@click.option("--new", is_flag=True, help="Start a new game, even if there is an unfinished one.")
@click.option(
    "--prompts",
    type=click.Path(path_type=Path),
    metavar="FILE",
    callback=_read_prompts,
    help="Ask the questions in this text or CSV file, which has one per line.",
)
@click.option(
    "--timers",
    "timer_factor",
    type=click.IntRange(1, TIMER_FACTOR_MAX),
    metavar="FACTOR",
    help="Multiply the time for writing and voting.",
)
@click.option("--url", metavar="ADDRESS", help="The address in the QR code: HOST:PORT, or an https:// URL.")
@click.option(
    "--proxy",
    "proxies",
    multiple=True,
    metavar="ADDRESS",
    help="The IP address or network of a reverse proxy whose X-Forwarded-For header is trusted. Can be repeated.",
)
@click.option("--port", type=click.IntRange(1, 65535), metavar="PORT", help="The TCP port for phones.")
def party(code: str | None, new: bool, **choices: Any) -> None:
    """Open the shared screen of Silly Questions, a party game for 3 to 12 players, some of whom can be bots.

    Players scan the QR code and play in their phones' browsers. If a game was interrupted in the last hour, this
    command resumes it, and the phones reconnect by themselves.

    With the CODE that another screen shows, join its game as a second screen. The game then continues if either
    program crashes.
    """
    if code is not None and new:
        raise click.UsageError("pass either a code or --new, not both")
    _require("pyglet")
    if not has_display():
        raise click.ClickException("no display is available; run the party game on a computer with a screen")
    try:
        from demo_game.window.party.window import PartyWindow  # noqa: PLC0415 - importing pyglet opens a display

        window = PartyWindow()
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        raise OSError(f"cannot open a window: {error}; check the display and its OpenGL driver") from error
    setup = opening.Setup(**choices)
    try:
        resumed = None if new or code is not None else _resume(setup)
        room = resumed or _open(code, setup)
    except UsageError as error:
        raise click.ClickException(_with_flags(str(error))) from None
    setup.apply(room)
    window.run(room, setup, "Resumed the unfinished game. Press N for a new one." if resumed else "")


def _resume(setup: opening.Setup) -> opening.PartyRoom | None:
    try:
        return opening.resume_game(setup)
    except UsageError:
        raise  # a new game would not help
    except FailoverError as error:
        raise OSError(f"cannot resume the last game: {error}; pass --new to start another") from error


def _open(code: str | None, setup: opening.Setup) -> opening.PartyRoom:
    if code is None:
        return opening.new_game(setup)
    try:
        return opening.join_game(code, setup)
    except Unreachable as error:  # the general explanation names options that this command does not have
        problem = f"no game responded to {code}; check the code, and that both computers are on the same network"
        raise OSError(problem) from error


def _with_flags(message: str) -> str:
    """Replace the names of the library's options in a message with this command's flags."""
    for option, flag in _FLAGS.items():
        message = message.replace(option, flag)
    return message
