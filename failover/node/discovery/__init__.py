"""Finds other members by DNS name, by mDNS, or by a short code."""
