"""Runs a player, host or witness process for one game, and records the game's journal and replay."""
