"""Snapshots, divergence detection, and forced recovery after quorum loss."""
