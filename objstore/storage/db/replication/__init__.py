"""The database side of replication: the state and rows that a replica sends, and how it merges those it receives."""
