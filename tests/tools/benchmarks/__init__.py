"""Benchmarks that run members as real processes on loopback, and measure their reference figures in the same
run.
"""
