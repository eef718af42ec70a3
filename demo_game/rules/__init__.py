"""The game rules, map generation, dice rolls and bots.

This package is deterministic and does no I/O.
"""
