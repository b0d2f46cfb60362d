"""Replication of objects: planning, digest exchange, and transfer by ssync or rsync."""
