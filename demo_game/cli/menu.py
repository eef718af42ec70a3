"""The `demo-game menu` command.

The networking code is imported only when a game starts, so that the window opens quickly.
"""

from typing import TYPE_CHECKING, Any

import click

from demo_game.cli import options as cli_options
from demo_game.window import start

if TYPE_CHECKING:
    from demo_game.client.config import SessionConfig


@click.command(cls=cli_options.Sectioned, short_help="Open the main menu (the default command).")
@cli_options.player_options
@cli_options.window_options
def menu(**options: Any) -> None:
    """Open the main menu, where you can play solo, host, join or resume a game. This is the default command."""
    if not start.has_display():
        raise click.UsageError("no display is available; run `demo-game solo` to play in this terminal")
    if options["headless"] or options["terminal"] or options["data"] is not None:
        from demo_game.cli import table as cli_table  # noqa: PLC0415 - see above

        cli_table.run_session(options)
        return
    cli_options.log_to(options["log_file"])
    cli_options.hide_technical_warnings()
    start.show(
        cli_options.window_settings(options),
        start.LaunchOptions(),
        lambda: _table(options),
        cli_options.given_name(),
    )


def _table(options: dict[str, Any]) -> SessionConfig:
    """Return the settings for a game that is started from the menu."""
    from demo_game.cli import table as cli_table  # noqa: PLC0415 - see above

    return cli_table.session_config(options, cli_table.open_journal(options["report"]))
