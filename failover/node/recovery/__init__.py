"""Implements snapshots, detection of diverged replicas, and forced recovery after quorum loss."""
