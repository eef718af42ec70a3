"""Replay files: their format, verification, statistics and transcripts."""
