"""Stops waiting for work that a hung drive has stalled, without interrupting that work.

A write that has started on a drive is never abandoned (runtime/disk/drive_health.py), so the green thread that made it
can wait indefinitely. A daemon's pass and a peer's replicator must not wait with it. They run the work in a separate
green thread, which keeps its locks and descriptors until the write ends.
"""

from collections.abc import Callable
from typing import cast

from objstore.runtime import green

CHECK_INTERVAL_S = 1.0


def unless_stalled[T](
    function: Callable[[], T],
    check: Callable[[], object],
    *,
    cleanup: Callable[[], object] | None = None,
    interval_s: float | None = None,
) -> T:
    """Calls a function in a new green thread, and returns its result or raises its error.

    check: Called periodically while the function runs. Its error reaches the caller, and the function keeps running.
    cleanup: Called when the function ends, if the caller has stopped waiting by then.
    interval_s: The time between checks. The default is CHECK_INTERVAL_S.

    Killing the caller kills the function too.
    """
    outcome = green.Future()
    is_awaited = True

    def call() -> None:
        try:
            outcome.set((function(), None))
        except Exception as error:  # The caller raises it.
            outcome.set((None, error))
        finally:
            if cleanup is not None and not is_awaited:
                cleanup()

    task = green.spawn(call)
    try:
        while not _is_set_within(outcome, interval_s or CHECK_INTERVAL_S):
            check()
    except BaseException as reason:
        is_awaited = False
        if outcome.is_set:
            if cleanup is not None:
                cleanup()
        elif not isinstance(reason, Exception):
            task.kill()
        raise
    value, failure = outcome.wait()
    if failure is not None:
        raise failure
    return cast(T, value)


def _is_set_within(outcome: green.Future, seconds: float) -> bool:
    try:
        outcome.wait(seconds)
    except green.TimedOut:
        return outcome.is_set
    return True
