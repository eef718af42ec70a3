"""Plays replays in a terminal, either as an animated board or as a transcript."""

import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import click
from rich.console import Console
from rich.live import Live

from demo_game.replay.replay import Replay, tables
from demo_game.replay.replay_text import has_visible_change, new_lines, transcript
from demo_game.table.table import LineKind
from demo_game.terminal.board_text import Scene, render

STEP_S = 0.3
BANNER_STEPS = 8
"""Number of playback steps for which a host migration banner stays visible."""


def as_lines(replay: Replay) -> None:
    """Print the replay's transcript."""
    for line in transcript(replay):
        click.echo(line)


def as_boards(replay: Replay, path: Path, speed: float) -> None:
    """Animate the replay in the terminal and leave the last board on screen. Ctrl+C stops playback early.

    Args:
        replay: A verified replay.
        path: The replay's file, whose name is displayed.
        speed: Playback speed multiplier. At 1, each step takes 0.3 seconds.
    """
    console = Console(highlight=False)
    last = Scene(replay.start)
    with Live(console=console, screen=True, auto_refresh=False) as live, suppress(KeyboardInterrupt):
        for scene in scenes(replay, path.name):
            last = scene
            live.update(render(scene, *console.size), refresh=True)
            time.sleep(STEP_S / speed)
    console.print(render(last, *console.size))


def scenes(replay: Replay, name: str) -> Iterator[Scene]:
    """Yield a `Scene` to draw for each replay entry that changes what the players see.

    Raises:
        BadReplay: If an entry cannot be applied.
    """
    before, banner, steps_left = replay.start, "", 0
    for number, (entry, table, _) in enumerate(tables(replay), 1):
        hosts = [line.shown for line in new_lines(before, table) if line.kind is LineKind.HOST]
        if hosts:
            banner, steps_left = hosts[-1], BANNER_STEPS
        if has_visible_change(before, table):
            where = f"{name}: {number} of {len(replay.entries)}"
            yield Scene(table, entry.time_ms, banner=banner if steps_left else "", digest=where)
            steps_left = max(0, steps_left - 1)
        before = table
