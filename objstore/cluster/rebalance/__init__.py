"""Planned changes of drives and nodes, which the ring coordinator applies to the rings step by step."""
