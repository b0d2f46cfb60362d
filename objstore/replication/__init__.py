"""Replication of objects and databases: the decisions, which are pure, and the transfers."""
