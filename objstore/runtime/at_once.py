"""Ask several things at once, and do not wait for those that stall."""

from __future__ import annotations

import queue
import threading
import time
from collections.abc import Callable, Hashable, Mapping
from functools import partial
from typing import TypeVar

K = TypeVar("K", bound=Hashable)
T = TypeVar("T")

_overdue_at: dict[object, tuple[str, float]] = {}
"""Calls of of_drives() that have not returned: the drive, and when the call becomes overdue."""


def within(asked: Mapping[K, Callable[[], T]], deadline_s: float) -> dict[K, T]:
    """Call all, each in a thread of its own; the answers that came within the deadline, by key, in the order asked.

    A call that stalls is left behind: its thread ends with the process. A call must not raise; one that does counts
    as one that did not answer.
    """
    answers: queue.SimpleQueue[tuple[K, T]] = queue.SimpleQueue()

    def ask(key: K) -> None:
        answers.put((key, asked[key]()))

    for key in asked:
        threading.Thread(target=ask, args=(key,), daemon=True).start()
    until = time.monotonic() + deadline_s
    came: dict[K, T] = {}
    while len(came) < len(asked):
        try:
            key, answer = answers.get(timeout=max(0.0, until - time.monotonic()))
        except queue.Empty:
            break
        came[key] = answer
    return {key: came[key] for key in asked if key in came}


def of_drives(calls: Mapping[str, Callable[[], T]], deadline_s: float) -> dict[str, T]:
    """As within(), by the path of the drive that each call reads. A drive on which an earlier call is overdue is left
    out, so that a process that checks it again and again does not lose a thread each time."""
    now = time.monotonic()
    stalled = {path for path, overdue_at in list(_overdue_at.values()) if overdue_at <= now}

    def call(path: str) -> T:
        ticket = object()
        _overdue_at[ticket] = path, now + deadline_s
        try:
            return calls[path]()
        finally:
            del _overdue_at[ticket]

    return within({path: partial(call, path) for path in calls if path not in stalled}, deadline_s)
