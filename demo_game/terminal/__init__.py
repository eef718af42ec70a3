"""The terminal interface: board rendering, typed commands and replay playback."""
