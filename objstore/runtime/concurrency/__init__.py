"""Concurrency tools on top of runtime/green.py: locks, bounded fan-out, timeouts, yielding and socket readiness."""
