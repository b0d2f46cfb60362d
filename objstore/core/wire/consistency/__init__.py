"""The messages of strong consistency. The package objstore.consistency explains the protocol."""
