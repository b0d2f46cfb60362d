"""Typed reads and writes through a WSGI pipeline."""
