"""Tests of what a release contains: the Python distributions, the engine packages and packed Hexhold."""
