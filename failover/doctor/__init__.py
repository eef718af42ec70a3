"""Checks this computer's network, for `failover doctor` and for a game's screens.

checks.py     takes the measurements
report.py     turns them into one line per check, and into the command's advice
verdict.py    tells the player of one game whether friends in other homes can join
"""
