"""Forks the history when a member continues alone, and later brings its players into one game again.

`generations` creates a fork. When two generations meet, `histories` computes what this member would lose,
`fork_rules` decides which side moves, and `generation_meetings` executes that decision. If they cannot connect as
members, `game_search` sends `inquiries`, `return_rules` judges the answers, and `game_return` acts on them. Either
route ends in `leaving`, which stops the member, and in `reopening`. `conflicts` handles a fork that a restored
backup has caused. See docs/internals/forks.md.
"""
