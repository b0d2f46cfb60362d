"""Reads of small objects directly from this node's drives, without a request to the object server."""
