"""Entry point for `python -m demo_game`, which is equivalent to the `demo-game` command."""

from demo_game.cli import main

main()
