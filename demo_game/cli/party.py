"""The `demo-game party` command."""

from __future__ import annotations

from importlib.util import find_spec

import click

from demo_game.party import opening
from demo_game.window.start import has_display
from failover import FailoverError, Unreachable


@click.command(short_help="Play Silly Questions, a party game for this screen and your phones.")
@click.argument("code", required=False)
@click.option("--new", is_flag=True, help="Start a new game, even if there is an unfinished one.")
def party(code: str | None, new: bool) -> None:
    """Open the shared screen of Silly Questions, a party game for 3 to 12 players, some of whom can be bots.

    Players scan the QR code and play in their phones' browsers. If a game was interrupted in the last hour, this
    command resumes it, and the phones reconnect by themselves.

    With the CODE that another screen shows, join its game as a second screen. The game then continues if either
    program crashes.
    """
    if code is not None and new:
        raise click.UsageError("pass either a code or --new, not both")
    if find_spec("pyglet") is None:
        raise click.ClickException("the party game needs pyglet; install it with: pip install '.[game]'")
    if not has_display():
        raise click.ClickException("no display is available; run the party game on a computer with a screen")
    try:
        from demo_game.window.party.window import PartyWindow  # noqa: PLC0415 - importing pyglet opens a display

        window = PartyWindow()
    except Exception as error:  # pyglet's platform-specific errors have no common base class
        raise OSError(f"cannot open a window: {error}; check the display and its OpenGL driver") from error
    try:
        resumed = None if new or code is not None else opening.resume_game()
    except FailoverError as error:
        raise OSError(f"cannot resume the last game: {error}; pass --new to start another") from error
    try:
        room = resumed or (opening.new_game() if code is None else opening.join_game(code))
    except Unreachable as error:  # the general explanation names options that this command does not have
        problem = f"no game responded to {code}; check the code, and that both computers are on the same network"
        raise OSError(problem) from error
    window.run(room, "Resumed the unfinished game. Press N for a new one." if resumed else "")
