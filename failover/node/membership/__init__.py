"""Invites, admission and removal of members, and the addresses at which they are reached."""
