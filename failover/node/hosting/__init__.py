"""Runs the server function, reports host migrations, and speeds them up after a crash or before sleep."""
