"""The commands for replay files: `demo-game verify` and `demo-game replay`."""

import sys
from itertools import combinations
from pathlib import Path

import click

from demo_game.client.config import SessionConfig
from demo_game.play.home_folder import new_data_folder
from demo_game.replay.replay import BadReplay, Replay, load_untrusted
from demo_game.replay.verify import Verification, compare
from demo_game.replay.verify import verify as finding_of
from demo_game.terminal import replay_player as showing
from demo_game.window import start

_FILE = click.Path(path_type=Path)


@click.command(short_help="Check replay files for altered moves or dice.")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=_FILE)
def verify(files: tuple[Path, ...]) -> None:
    """Re-run the game in each replay FILE and check that the file is intact.

    Checking a single file detects corruption and simple edits. However, a forger can edit a file and recompute its
    checksums. To detect such a forgery, pass the files that several players saved from the same game. The command
    then also compares the files with each other.
    """
    problems: list[str] = []
    valid: list[tuple[Path, Replay]] = []
    for path in files:
        try:
            replay = load_untrusted(path)
        except BadReplay as error:
            click.echo(f"{path}\n  {'not verified':16} {error}\n")
            problems.append(str(error))
            continue
        finding = finding_of(replay)
        _print(path, replay, finding)
        if finding.is_valid:
            valid.append((path, replay))
        else:
            problems.append(f"{path.name}: {finding.problem}")
    for (path, replay), (other_path, other) in combinations(valid, 2):
        comparison = compare(replay, other)
        both = f"{path} and {other_path}"
        if comparison.problem:
            click.echo(f"{both} do not record the same game: {comparison.problem}")
            problems.append(f"{path.name} and {other_path.name}: {comparison.problem}")
        else:
            click.echo(f"{both}: the same game, {comparison.common} entries in common")
    if problems:
        raise click.ClickException("; ".join(problems))


def _print(path: Path, replay: Replay, finding: Verification) -> None:
    end = "game finished" if finding.is_over else "saved before the game ended"
    if not finding.is_valid:
        end = f"the first {finding.entries} entries are valid"
    cut = "; the recording was truncated" if replay.is_cut else ""
    first, last = replay.entries[0].index, replay.entries[-1].index
    click.echo(path)
    for what, value in (
        ("players", ", ".join(replay.names)),
        ("rounds", f"{finding.rounds}; {end}"),
        ("entries", f"{len(replay.entries)} (log indexes {first} to {last}){cut}"),
        ("host migrations", str(finding.host_changes)),
        ("final digest", finding.digest[:4].hex() or "none"),
        ("verified" if finding.is_valid else "not verified", finding.problem),
    ):
        click.echo(f"  {what:16} {value}".rstrip())
    click.echo()


@click.command(short_help="Watch a replay.")
@click.argument("file", metavar="FILE", type=_FILE)
@click.option("--headless", is_flag=True, help="Print a transcript instead of showing the board.")
@click.option(
    "--speed",
    type=click.FloatRange(0.1, 100),
    default=1.0,
    show_default=True,
    help=f"Playback speed multiplier. At speed 1, each step of the replay takes {showing.STEP_S:g} seconds.",
)
def replay(file: Path, headless: bool, speed: float) -> None:
    """Watch the game in a replay FILE.

    The replay opens in a window, or plays in the terminal if no display is available. If the output is
    redirected, a transcript is printed instead.
    """
    try:
        game = load_untrusted(file)
    except BadReplay as error:
        raise click.ClickException(str(error)) from None
    finding = finding_of(game)
    if not finding.is_valid:
        raise click.ClickException(f"{file.name} is damaged or has been modified: {finding.problem}")
    _show(game, file, speed, headless=headless)


def _show(game: Replay, file: Path, speed: float, *, headless: bool) -> None:
    """Play the replay in a window if possible, otherwise as a terminal animation or a transcript."""
    if not headless and start.has_display() and sys.stdout.isatty():
        template = SessionConfig("Player", new_data_folder())
        start.show(start.DisplayOptions(), start.LaunchOptions(replay=file), lambda: template, None)
    elif headless or not sys.stdout.isatty():
        showing.as_lines(game)
    else:
        showing.as_boards(game, file, speed)
