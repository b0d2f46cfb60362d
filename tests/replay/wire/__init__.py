"""Replays recorded traffic between servers to our storage servers.

The recordings are in tests/vectors/wire, with a README.md. Their times are shifted by whole days into the present, so
that no tombstone is too old and no expiry time is in the past.
"""
