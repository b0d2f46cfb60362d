"""Waits for a condition in a thread that may block."""

import time
from collections.abc import Iterator


def polls(timeout_s: float, pause_s: float) -> Iterator[bool]:
    """Yields True at once, and again after each pause, until an attempt has ended after the timeout."""
    deadline_s = time.monotonic() + timeout_s
    yield True
    while time.monotonic() < deadline_s:
        time.sleep(pause_s)
        yield True
