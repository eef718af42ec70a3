"""Manages invites, the admission and removal of members, and the members' addresses."""
