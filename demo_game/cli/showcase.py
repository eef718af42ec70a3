"""The `demo-game showcase` command. It uses windows if a display is available, and text otherwise."""

import sys
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from demo_game.cli import options as cli_options
from demo_game.showcase import report as reports
from demo_game.showcase.figures import Figures
from demo_game.showcase.players import STOPPED_EARLY
from demo_game.showcase.showcase import ShowcaseConfig, run
from demo_game.window import start
from demo_game.window.showcase.window_display import NoWindow

WINDOWS = 3
"""Default number of players that get a window; the others run headless."""


@click.command(short_help="Watch a game survive a host that quits, crashes or freezes.")
@click.option(
    "--players",
    type=click.IntRange(2, 8),
    default=4,
    help="Number of player processes. With 2, the game survives a quit and a crash, but a freeze pauses it.",
)
@click.option("--quits", type=click.IntRange(0, 50), help="Number of times the host quits normally.")
@click.option("--kills", type=click.IntRange(0, 50), help="Number of times the host is killed.")
@click.option(
    "--freezes", type=click.IntRange(0, 50), help="Number of times the host is suspended and stops responding."
)
@click.option("--map", "size", type=cli_options.MAPS, default="small", help="Map to play on.")
@click.option(
    "--rounds", type=click.IntRange(1, 99), help="Maximum number of rounds. Default: 30, or 6 with --record."
)
@click.option(
    "--windows",
    type=click.IntRange(1, 8),
    help=f"Number of players that get a window. Default: {WINDOWS}, or fewer on a small screen.",
)
@click.option(
    "--json",
    "json_file",
    type=click.Path(path_type=Path, allow_dash=True),
    help="Write the measurements to this file as JSON.",
)
@click.option("--keep", is_flag=True, help="Keep the players' data folders and print their location.")
@click.option("--plain", is_flag=True, help="Print plain lines of text, with no windows and no live board.")
@click.option("--headless", is_flag=True, help="Run in the terminal even if a display is available.")
@click.option(
    "--record",
    type=click.Path(path_type=Path, file_okay=False),
    help="Save screenshots of the windows to this folder. Requires a display.",
)
@click.option(
    "--report",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Test this computer's clock, storage and networking, run the showcase, and write a report for the "
    "developers to this file.",
)
@click.option(
    "--timeout-factor",
    type=click.IntRange(1, 100),
    default=1,
    help="Multiply all time limits by this factor, for a slow or busy computer.",
)
def showcase(
    json_file: Path | None,
    headless: bool,
    plain: bool,
    windows: int | None,
    record: Path | None,
    report: Path | None,
    **options: Any,
) -> None:
    """Run a game on this computer, take its host down, and print how long each host migration took.

    By default, the host is taken down three times: it quits, it is killed and it is frozen. If you pass --quits,
    --kills or --freezes, the options that you leave out default to 0.

    The result is a sentence on a terminal. It is JSON if the output is redirected, or with --json or --plain.
    """
    counts = {name: options[name] for name in ("quits", "kills", "freezes")}
    default = 1 if all(count is None for count in counts.values()) else 0
    options |= {name: default for name, count in counts.items() if count is None}
    options["fits_screen"] = windows is None
    windows = windows or WINDOWS
    shows_windows = start.has_display() and not headless and not plain
    if record is not None and not shows_windows:
        raise click.UsageError("--record requires a display and cannot be combined with --headless or --plain")
    if report is not None:
        _report(report, ShowcaseConfig(**options), min(windows, options["players"]) if shows_windows else 0)
        return
    if shows_windows:
        figures = _in_windows(ShowcaseConfig(**options, windows=min(windows, options["players"]), record=record))
    else:
        figures = run(ShowcaseConfig(**options, plain=plain))
    text = figures.json()
    if json_file is not None and str(json_file) != "-":
        json_file.write_text(text + "\n", encoding="utf-8")
    wants_json = plain or json_file is not None or not _is_terminal()
    complaints = figures.complaints
    if wants_json:
        click.echo(text)
    elif STOPPED_EARLY in complaints:
        complaints = [STOPPED_EARLY]  # the checks assume a finished run
    elif not complaints:
        click.echo(figures.summary())
    if figures.folder is not None:
        click.echo(f"The players' data folders are in {figures.folder}", err=True)
    if figures.has_timed_out:
        remedy = f"--timeout-factor {min(100, 5 * options['timeout_factor'])}"
        if shows_windows:
            remedy = f"--headless or {remedy}"
        complaints = [*complaints, f"this computer may be too busy, so try again with {remedy}"]
    if complaints:
        raise click.ClickException("; ".join(complaints))


def _is_terminal() -> bool:
    return sys.stdout is not None and sys.stdout.isatty()


def _report(path: Path, show: ShowcaseConfig, windows: int) -> None:
    """Run the system checks and the showcase, and write a report of the results to `path`.

    The showcase first runs in text mode. Unless `windows` is 0, it then runs again with that many player windows.
    """
    click.echo("This takes up to five minutes. If windows open, please leave them alone.", err=True)
    shows = [("showcase as text", reports.show(lambda: run(replace(show, plain=True))))]
    if windows:
        shows.append(
            ("showcase in windows", reports.show(lambda: _run_in_windows(replace(show, windows=windows))))
        )
    text, works = reports.report(shows)
    if not windows:
        text += "skipped showcase in windows: no display is available, or windows were turned off\n"
    path.write_text(text, encoding="utf-8")
    click.echo(text)
    click.echo(
        f"The report was saved to {path}. It contains no names, addresses or keys. Please send it to the "
        "developers.",
        err=True,
    )
    if not works:
        raise click.ClickException("some checks failed on this computer; see the report for details")


def _in_windows(show: ShowcaseConfig) -> Figures:
    """Run the showcase in windows, falling back to text if the display turns out to be unusable."""
    try:
        return _run_in_windows(show)
    except NoWindow as error:
        if show.record is not None:
            raise click.ClickException(f"cannot open a window: {error}") from None
        click.echo(f"Cannot open a window ({error}). Running the showcase as text instead.", err=True)
        return run(replace(show, windows=0))


def _run_in_windows(show: ShowcaseConfig) -> Figures:
    try:
        from demo_game.window.showcase import overview_window as overview  # noqa: PLC0415 - imports pyglet, which opens a display
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        raise NoWindow(" ".join(str(error).split()) or type(error).__name__) from error
    return overview.run_in_windows(show)
