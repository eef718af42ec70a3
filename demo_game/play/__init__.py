"""Runs one process of a game, as a player, host or witness, and records what happens."""
