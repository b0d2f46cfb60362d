"""Filters that build object features on plain objects: copies, symlinks, large objects and versions."""
