"""The hidden `demo-game reap` command, which the showcase starts."""

import click

from demo_game.showcase.reaper import reap_players

reap = click.command("reap", hidden=True)(reap_players)
