"""The game rules, map generation, dice rolls and bots. All of it is deterministic and does no I/O."""
