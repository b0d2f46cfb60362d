"""Typed clients of the storage servers, used by the proxy and by daemons."""
