"""Concurrent calls in native threads, with a timeout after which the stalled calls are abandoned."""

import queue
import threading
import time
from collections.abc import Callable, Hashable, Mapping
from concurrent.futures import Executor, wait
from functools import partial

_overdue_at: dict[object, tuple[str, float]] = {}
"""The unfinished calls of call_on_drives(), each with its drive and the time at which it becomes overdue."""


def call_with_timeout[K: Hashable, T](asked: Mapping[K, Callable[[], T]], deadline_s: float) -> dict[K, T]:
    """Runs each call in its own thread. Returns the results that arrive within deadline_s, by key and in input order.

    A call that stalls is abandoned, and its thread ends with the process. A call should not raise. If it does, it is
    treated as a call that timed out.
    """
    results: queue.SimpleQueue[tuple[K, T]] = queue.SimpleQueue()

    def run(key: K) -> None:
        results.put((key, asked[key]()))

    for key in asked:
        threading.Thread(target=run, args=(key,), daemon=True).start()
    until = time.monotonic() + deadline_s
    received: dict[K, T] = {}
    while len(received) < len(asked):
        try:
            key, result = results.get(timeout=max(0.0, until - time.monotonic()))
        except queue.Empty:
            break
        received[key] = result
    return {key: received[key] for key in asked if key in received}


def call_in_executor[K: Hashable, T](
    executor: Executor, asked: Mapping[K, Callable[[], T]], deadline_s: float
) -> dict[K, T]:
    """Works like call_with_timeout(), but in lasting threads.

    Calls on green sockets need that, because each thread creates a hub, whose descriptors outlive it.
    """
    futures = {key: executor.submit(call) for key, call in asked.items()}
    done, _ = wait(futures.values(), deadline_s)
    return {key: future.result() for key, future in futures.items() if future in done and not future.exception()}


def call_on_drives[T](calls: Mapping[str, Callable[[], T]], deadline_s: float) -> dict[str, T]:
    """Runs calls like call_with_timeout(). Each key is the path of the drive that the call reads.

    A drive on which an earlier call is overdue is skipped, so that a process that checks it repeatedly does not leak a
    thread each time.
    """
    now = time.monotonic()
    stalled = {path for path, overdue_at in list(_overdue_at.values()) if overdue_at <= now}

    def call(path: str) -> T:
        ticket = object()
        _overdue_at[ticket] = path, now + deadline_s
        try:
            return calls[path]()
        finally:
            del _overdue_at[ticket]

    return call_with_timeout({path: partial(call, path) for path in calls if path not in stalled}, deadline_s)
