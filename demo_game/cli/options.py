"""Options shared by several `demo-game` commands, and the logic for reading a ticket."""

import codecs
import logging
import os
import re
import sys
from collections.abc import Callable, Container
from pathlib import Path
from typing import Any

import click

from demo_game.play.relay_setting import relay_error
from demo_game.portability import stdin_is_terminal
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES
from demo_game.table.table import NAME_LENGTH_MAX, TURN_S, clean
from demo_game.window.start import DisplayOptions

TICKET_VARIABLE = "FAILOVER_TICKET"
SIZE_MIN = 960, 540
SKILLS = click.Choice([skill.name.lower() for skill in Skill])
MAPS = click.Choice([size.name for size in SIZES])
_MAP_NAMES = ", ".join(size.name for size in SIZES)


def _combine[Function: Callable[..., Any]](
    *options: Callable[[Function], Function],
) -> Callable[[Function], Function]:
    """Combine several option decorators into one, keeping their order in the help text."""

    def decorate(function: Function) -> Function:
        for option in reversed(options):
            function = option(function)
        return function

    return decorate


def _short_name(context: click.Context, param: click.Parameter, name: str) -> str:
    """Truncate a player name to the length limit, and print a notice if it was shortened."""
    if len(name) <= NAME_LENGTH_MAX:
        return name
    if len(name) > 2 * NAME_LENGTH_MAX:  # such a long value was probably pasted by mistake
        raise click.ClickException(f"--name must be at most {NAME_LENGTH_MAX} characters, got {len(name)}")
    short = clean(name, NAME_LENGTH_MAX)
    click.echo(f"Names are limited to {NAME_LENGTH_MAX} characters. Yours was shortened to: {short}", err=True)
    return short


def _valid_relay(context: click.Context, param: click.Parameter, relay: str | None) -> str | None:
    if error := relay_error(relay or ""):
        raise click.BadParameter(error)
    return relay


network_options = _combine(
    click.option(
        "--data",
        type=click.Path(path_type=Path),
        help="Folder in which the game is saved. To resume the game, pass the same folder again.",
    ),
    click.option(
        "--port",
        type=click.IntRange(0, 65535),
        metavar="NUMBER",
        default=0,
        help="UDP port to listen on; 0 picks a free port.",
    ),
    click.option("--bind", metavar="ADDRESS", default="::", help="Address to listen on; :: means all interfaces."),
    click.option(
        "--address",
        "addresses",
        metavar="ADDRESS:PORT",
        multiple=True,
        help="Public address at which other players can reach you, such as 203.0.113.5:7777 or "
        "game.example.org:7777. Set --port to the same port. You can pass this option up to 4 times, and "
        "at most 2 of the addresses may be host names.",
    ),
    click.option(
        "--relay",
        metavar="[KEY@]HOST[:PORT]",
        callback=_valid_relay,
        help="Relay server that connects players in different homes, so that codes and tickets work over the "
        "internet. The default is the window's saved setting, or else FAILOVER_RELAY. An empty value forbids "
        "any relay.",
    ),
    click.option(
        "--map-port",
        is_flag=True,
        help="Ask your router to forward the game's port, so that tickets work over the internet without a relay.",
    ),
    click.option("--log", "log_file", type=click.Path(path_type=Path), help="Write a log to this file."),
)
"""Options for a member's network addresses, data folder and log file."""

player_options = _combine(
    click.option(
        "--name",
        default=lambda: os.environ.get("USER") or os.environ.get("USERNAME") or "Player",
        show_default="your user name",
        callback=_short_name,
        help=f"Your player name, up to {NAME_LENGTH_MAX} characters.",
    ),
    network_options,
    click.option("--headless", is_flag=True, help="Run without an interface and let a bot play for you."),
    click.option("--skill", type=SKILLS, default="hard", help="Skill level of the bot that plays for you."),
    click.option(
        "--pace",
        type=click.FloatRange(0),
        metavar="SECONDS",
        default=0.3,
        help="Delay between the moves of the bot that plays for you.",
    ),
    click.option(
        "--save-replay",
        type=click.Path(path_type=Path, dir_okay=False),
        help="Save a replay to this file after each game and when you quit.",
    ),
    click.option("--heartbeat", type=click.FloatRange(0.01), hidden=True),
    click.option("--fitness", type=click.IntRange(1, 255), hidden=True),
    click.option("--linger", type=click.FloatRange(0), default=0.0, hidden=True),
    click.option("--report", type=click.Path(path_type=Path, allow_dash=True), hidden=True),
)
"""A decorator that adds the command-line options for the local player, network and storage."""


def game_options[Function: Callable[..., Any]](*, alone: bool) -> Callable[[Function], Function]:
    """Return a decorator that adds the options for setting up a new game.

    Args:
        alone: Whether this is a solo game against bots, in which the turn timer is off by default.
    """
    return _combine(
        click.option(
            "--players",
            type=click.IntRange(2, 8),
            metavar="NUMBER",
            default=4,
            help="Number of players, counting you and the bots." if alone else "Number of seats at the table.",
        ),
        click.option(
            "--bots",
            type=click.IntRange(0, 7),
            metavar="NUMBER",
            default=0,
            hidden=alone,
            help="Number of seats to fill with bots.",
        ),
        click.option("--bot-skill", type=SKILLS, default="medium", help="Skill level of the bots."),
        click.option(
            "--bot-delay",
            type=click.FloatRange(0),
            metavar="SECONDS",
            default=0.7,
            help="Delay between bot moves.",
        ),
        click.option("--map", "size", type=MAPS, metavar="NAME", default="standard", help=f"Map: {_MAP_NAMES}."),
        click.option(
            "--turn",
            type=click.IntRange(0, 600),
            metavar="SECONDS",
            default=0 if alone else TURN_S,
            help="Time limit per turn: at least 10 seconds, or 0 for no limit.",
        ),
        click.option(
            "--rounds", type=click.IntRange(1, 99), metavar="NUMBER", default=30, help="Maximum number of rounds."
        ),
    )


_SECTIONS = {
    "Player": ("name", "data", "save_replay"),
    "Game": ("players", "bots", "bot_skill", "bot_delay", "size", "turn", "rounds"),
    "Display": ("window", "no_sound", "anim", "low_motion", "terminal", "dev"),
    "Automatic play": ("headless", "skill", "pace"),
    "Network": ("listed", "port", "bind", "addresses", "relay", "map_port"),
}


class Sectioned(click.Command):
    """A command whose help text groups its options under headings."""

    def format_options(self, context: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the options section by section, starting with those that players need most."""
        rest = [param.name for param in self.get_params(context)]
        for heading, names in _SECTIONS.items():
            self._write(context, formatter, heading, names)
            rest = [name for name in rest if name not in names]
        self._write(context, formatter, "Options", rest)

    def _write(
        self, context: click.Context, formatter: click.HelpFormatter, heading: str, names: Container[str | None]
    ) -> None:
        options = [each for each in self.get_params(context) if isinstance(each, click.Option)]
        help_records = [each.get_help_record(context) for each in options if each.name in names]
        records = [record for record in help_records if record is not None]
        if records:
            with formatter.section(heading):
                formatter.write_dl(records)


class _WindowPosition(click.ParamType):  # type: ignore[type-arg]
    """Parses a window position in the form X,Y."""

    name = "X,Y"

    def convert(self, value: Any, param: click.Parameter | None, context: click.Context | None) -> tuple[int, int]:
        x, _, y = str(value).partition(",")
        if not (x.isdecimal() and y.isdecimal()):
            self.fail(f"expected a position such as 0,0, got {value!r}", param, context)
        return int(x), int(y)


class _Size(click.ParamType):  # type: ignore[type-arg]
    """Parses a window size in the form WIDTHxHEIGHT."""

    name = "WIDTHxHEIGHT"

    def convert(self, value: Any, param: click.Parameter | None, context: click.Context | None) -> tuple[int, int]:
        match = re.fullmatch(r"(\d{2,5})x(\d{2,5})", str(value))
        if match is None or int(match[1]) < SIZE_MIN[0] or int(match[2]) < SIZE_MIN[1]:
            self.fail(f"expected a size such as 1280x720 (at least 960x540), got {value!r}", param, context)
        return int(match[1]), int(match[2])


window_options = _combine(
    click.option("--size", "window", type=_Size(), default="1280x720", help="Window size, at least 960x540."),
    click.option("--no-sound", is_flag=True, help="Turn off sound."),
    click.option("--anim", type=click.Choice(["slow", "fast", "off"]), help="Speed of attack animations."),
    click.option("--low-motion", is_flag=True, help="Reduce motion: no rolling dice or pulsing highlights."),
    click.option("--terminal", is_flag=True, help="Play in the terminal with typed moves instead of in a window."),
    click.option(
        "--dev", is_flag=True, help="Show a button that crashes the host. The host must also run with --dev."
    ),
    click.option("--probe", type=click.Path(path_type=Path), hidden=True),
    click.option("--place", type=_WindowPosition(), hidden=True),
    click.option("--shots", type=click.Path(path_type=Path), hidden=True),
    click.option("--auto", is_flag=True, hidden=True),
)
"""Options for the window and its sound and animations."""


def read_ticket(text: str | None) -> str | None:
    """Return the ticket or short code that the user supplied.

    `text` is the command-line argument: the value itself, `@FILE` to read a file, or `-` to read standard input.
    Without an argument, use the FAILOVER_TICKET environment variable, or else prompt the user.
    """
    if text == "-":
        text = _decode(sys.stdin.buffer.readline())
    elif text and text.startswith("@"):
        text = _decode(Path(text[1:]).expanduser().read_bytes())
    text = text or os.environ.get(TICKET_VARIABLE)
    if not text and stdin_is_terminal():
        text = click.prompt("Ticket or short code")
    if not text or not text.strip():
        raise click.UsageError(
            f"no ticket or code given: pass one, as in demo-game join K7QF-3MDA, or set {TICKET_VARIABLE}"
        )
    return "".join(text.split())


def _decode(raw: bytes) -> str:
    """Decode UTF-8, or the UTF-16 that Windows PowerShell writes. An incomplete last character is dropped."""
    is_utf16 = raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    return codecs.getincrementaldecoder("utf-16" if is_utf16 else "utf-8-sig")("replace").decode(raw)


def log_to(path: Path | None) -> None:
    """Send the library's and the game's log output to `path`, unless it is None."""
    if path is not None:
        line = "%(asctime)s %(name)s %(levelname)s %(message)s"
        logging.basicConfig(filename=path, encoding="utf-8", level=logging.INFO, format=line)


def hide_technical_warnings() -> None:
    """Keep warnings about the cluster off the terminal until the command ends. A log file still gets them.

    The game reports the same situations in a player's words.
    """
    if (terminal := logging.lastResort) is not None:
        terminal.addFilter(_concerns_player)
        click.get_current_context().call_on_close(lambda: terminal.removeFilter(_concerns_player))


def _concerns_player(record: logging.LogRecord) -> bool:
    is_library_warning = record.name.startswith("failover") and record.levelno == logging.WARNING
    return not is_library_warning or bool(record.exc_info) or hasattr(record, "is_for_players")


def window_settings(options: dict[str, Any]) -> DisplayOptions:
    """Build the window settings from the command-line options."""
    return DisplayOptions(
        size=options["window"],
        sound=not options["no_sound"],
        animation=options["anim"],
        low_motion=options["low_motion"] or None,
        dev=options["dev"],
        probe=options["probe"],
        place=options["place"],
        shots=options["shots"],
        relay=options["relay"],
        map_port=options["map_port"],
    )


def given_name() -> str | None:
    """Return the --name value, or None if the user did not pass that option.

    If the result is None, the window falls back to the player's saved name.
    """
    context = click.get_current_context()
    given = context.get_parameter_source("name") is not click.core.ParameterSource.DEFAULT
    return str(context.params["name"]) if given else None
