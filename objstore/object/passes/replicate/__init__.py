"""The object replicator, which runs anti-entropy between primaries and reverts handoffs."""
