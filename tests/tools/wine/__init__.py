"""Runs the project on a Windows build of CPython under Wine; see `python -m tests.tools.wine --help`."""
