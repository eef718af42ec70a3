"""Carries streamed states from the host to the other members.

sender.py     the host's side
receiver.py   a player's side
"""
