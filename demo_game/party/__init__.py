"""Silly Questions, a party game for a shared screen and phones. It uses only the public API of `failover.rooms`.

    prompts.py   the questions, and the answers that bots give
    rules.py     the `Game`
    opening.py   creates, joins or resumes the screen's room
    page/        what the phones show

The shared screen is in `demo_game.window.party`.
"""
