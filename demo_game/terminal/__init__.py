"""The terminal interface: a text rendering of the board, typed commands and replay playback."""
