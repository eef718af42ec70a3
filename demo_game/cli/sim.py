"""The `demo-game sim` command, which measures game balance with simulated bot games."""

from typing import Any

import click
from rich.console import Console
from rich.table import Table as Grid

from demo_game.cli import options as cli_options
from demo_game.rules import balance, rules
from demo_game.rules.bots import Skill
from demo_game.rules.land import SIZES


@click.command(short_help="Simulate games between bots and report the win rates.")
@click.option("--players", type=click.IntRange(2, 8), default=2, help="Number of players.")
@click.option("--games", type=click.IntRange(1, 1_000_000), default=1000, help="Number of games to simulate.")
@click.option("--map", "size", type=cli_options.MAPS, default="standard", help="Map to play on.")
@click.option(
    "--skill",
    "skills",
    type=cli_options.SKILLS,
    multiple=True,
    help="Skill level of the bots. Repeat this option to mix levels. The bots rotate seats after each game, so "
    "that every level plays in every seat. Default: hard.",
)
@click.option(
    "--newcomer",
    is_flag=True,
    help="Give the first seat to a simulated beginner, which attacks whenever it has more dice than the defender.",
)
@click.option(
    "--compensation",
    type=click.IntRange(0, 20),
    help="How many more starting dice each seat gets than the seat before it. Overrides the game's default.",
)
@click.option(
    "--rounds", type=click.IntRange(1, 99), default=rules.ROUNDS_DEFAULT, help="Maximum number of rounds."
)
@click.option(
    "--seed", "first", type=click.IntRange(0), default=0, help="Random seed of the first simulated game."
)
def sim(players: int, games: int, size: str, skills: tuple[str, ...], **rest: Any) -> None:
    """Simulate games between bots, without networking, and report how often each seat wins."""
    names = skills or ("hard",)
    seated = [Skill[names[seat % len(names)].upper()] for seat in range(players)]
    land = next(each for each in SIZES if each.name == size)
    tally = balance.measure(
        games,
        land,
        seated,
        first=rest["first"],
        extra=rest["compensation"],
        rounds=rest["rounds"],
        with_newcomer=rest["newcomer"],
    )
    _print_tally(tally, players)
    if rest["newcomer"]:
        click.echo(f"The simulated beginner won {100 * tally.by_seat[0] / tally.games:.0f}% of the games")


def _print_tally(tally: balance.Tally, players: int) -> None:
    grid = Grid(title=f"{tally.games} games, {tally.by_rounds} reached the round limit")
    for heading in ("Seat", "Wins", "Relative to fair share"):
        grid.add_column(heading, justify="right")
    for seat in range(players):
        grid.add_row(str(seat + 1), str(tally.by_seat[seat]), f"{100 * tally.share(seat):.0f}%")
    screen = Console()
    screen.print(grid)
    if len(tally.by_skill) > 1:
        for skill, won in tally.by_skill.items():
            screen.print(f"{skill.name.capitalize()} bots won {won} ({100 * won / tally.games:.0f}%)")
    screen.print(
        f"Average per game: {tally.turns / tally.games:.0f} turns, {tally.attacks / tally.games:.0f} attacks"
    )
