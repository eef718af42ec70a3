"""The `demo-game showcase` command. It uses windows if a display is available, and text otherwise."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from demo_game.cli import options as cli_options
from demo_game.showcase import report as reports
from demo_game.showcase.figures import Figures
from demo_game.showcase.showcase import Show, run
from demo_game.window import start
from demo_game.window.showcase.window_display import NoWindow

WINDOWS = 3
"""Default number of player windows: as many as fit next to the overview. The other players run headless."""


@click.command(short_help="Watch a game survive a host that quits, crashes or goes silent.")
@click.option(
    "--players", type=click.IntRange(3, 8), default=4, help="Player processes; three survive one's death."
)
@click.option("--quits", type=click.IntRange(0, 50), help="How often the host quits normally.")
@click.option("--kills", type=click.IntRange(0, 50), help="How often the host is killed.")
@click.option("--freezes", type=click.IntRange(0, 50), help="How often the host is suspended, and so goes silent.")
@click.option("--map", "size", type=cli_options.MAPS, default="small", help="Size of the map.")
@click.option("--rounds", type=click.IntRange(1, 99), help="The last round. Default: 30, with --record 6.")
@click.option("--windows", type=click.IntRange(1, 8), default=WINDOWS, help="How many players have a window.")
@click.option(
    "--json", "json_file", type=click.Path(path_type=Path, allow_dash=True), help="Write the figures here."
)
@click.option("--keep", is_flag=True, help="Keep the players' data folders, and say where they are.")
@click.option("--plain", is_flag=True, help="Print lines, even to a terminal, and open no window.")
@click.option("--headless", is_flag=True, help="Show it as text, also where there is a screen.")
@click.option(
    "--record",
    type=click.Path(path_type=Path, file_okay=False),
    help="Write pictures of the windows into this folder; needs a display.",
)
@click.option(
    "--report",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Try everything on this machine, and write a short text about it, to be sent to us.",
)
@click.option(
    "--timeout-factor",
    type=click.IntRange(1, 100),
    default=1,
    help="Multiply all time limits by this, for a slow or busy computer.",
)
def showcase(
    json_file: Path | None,
    headless: bool,
    plain: bool,
    windows: int,
    record: Path | None,
    report: Path | None,
    **options: Any,
) -> None:
    """Run a game on this computer, take its host down, and print how long each host migration took.

    By default the host quits once, is killed once and is frozen once. If you pass any of --quits, --kills and
    --freezes, the other two default to 0.
    """
    counts = {name: options[name] for name in ("quits", "kills", "freezes")}
    default = 1 if all(count is None for count in counts.values()) else 0
    options |= {name: default for name, count in counts.items() if count is None}
    shows_windows = start.there_is_a_display() and not headless and not plain
    if record is not None and not shows_windows:
        raise click.UsageError("--record needs windows: run it with a display, without --headless and --plain")
    if report is not None:
        _report(report, Show(**options), min(windows, options["players"]) if shows_windows else 0)
        return
    if shows_windows:
        figures = _in_windows(Show(**options, windows=min(windows, options["players"]), record=record))
    else:
        figures = run(Show(**options, plain=plain))
    text = figures.json()
    if json_file is not None and str(json_file) != "-":
        json_file.write_text(text + "\n", encoding="utf-8")
    click.echo(text)
    if figures.folder is not None:
        click.echo(f"The players' folders are in {figures.folder}", err=True)
    if figures.complaints:
        raise click.ClickException("; ".join(figures.complaints))


def _report(path: Path, show: Show, windows: int) -> None:
    """Run the system checks and the showcase (as text, then in windows if possible), and write the report."""
    click.echo("This takes up to five minutes. Windows may open; leave them alone.", err=True)
    shows = [("showcase as text", reports.show(lambda: run(replace(show, plain=True))))]
    if windows:
        shows.append(
            ("showcase in windows", reports.show(lambda: _run_in_windows(replace(show, windows=windows))))
        )
    text, works = reports.report(shows)
    if not windows:
        text += "skipped showcase in windows: there is no display, or none was wanted\n"
    path.write_text(text, encoding="utf-8")
    click.echo(text)
    click.echo(f"This is in {path}, too. It holds no names, addresses or keys: please send it to us.", err=True)
    if not works:
        raise click.ClickException("not everything works on this machine")


def _in_windows(show: Show) -> Figures:
    """Run the showcase in windows, falling back to text if the display turns out to be unusable."""
    try:
        return _run_in_windows(show)
    except NoWindow as error:
        if show.record is not None:
            raise click.ClickException(f"no window can be opened: {error}") from None
        click.echo(f"No window can be opened ({error}), so this is the show as text.", err=True)
        return run(replace(show, windows=0))


def _run_in_windows(show: Show) -> Figures:
    try:
        from demo_game.window.showcase import overview_window as overview  # noqa: PLC0415 - imports pyglet, which opens a display
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        raise NoWindow(" ".join(str(error).split()) or type(error).__name__) from error
    return overview.run_in_windows(show)
