"""Helpers for trio, threads and operating systems. They know nothing of members, and any package may use them."""
