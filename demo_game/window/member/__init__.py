"""Connects the window to its cluster member: requests, invites, host migrations and saved data."""
