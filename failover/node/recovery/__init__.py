"""Restores a member's state from snapshots and backups, and keeps a game going after it has lost its quorum.

`pauses/` explains that loss and decides when to continue anyway. `forks/` handles the histories that result.
Players learn about both from `interruption.py`.
"""
