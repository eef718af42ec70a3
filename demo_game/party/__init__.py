"""Silly Questions, a party game for a shared screen and phones. It uses only the public API of `failover.rooms`.

    prompts.py       the built-in questions, and the answers that bots give
    answers.py       cleans and compares what players type
    deck.py          the shuffled questions, as the room stores them
    prompt_file.py   reads those questions from a text file
    spreadsheet.py   finds the questions in a file that a spreadsheet exported
    state.py         the state of a match, and the options that outlast it
    view.py          what a screen or a phone may show
    rules.py         the `Game`
    opening.py       creates, joins or resumes the screen's room
    page/            what the phones show

The shared screen is in `demo_game.window.party`.
"""
