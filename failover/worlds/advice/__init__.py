"""Explains to an author why a world cannot be stored, and what to add to `state_types`.

paths.py         finds the path to each object of a world
suggestions.py   writes entries as source code that can be pasted
problems.py      lists everything that cannot be stored, with remedies
"""
