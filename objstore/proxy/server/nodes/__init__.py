"""Replica selection: the order in which the proxy tries replicas, and error limiting of those that fail."""
