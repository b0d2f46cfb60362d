"""The messages of replication between storage servers."""
