"""Replication of account and container databases: the replicator, and both sides of the REPLICATE protocol."""
