"""The steps of job discovery, which the runner (runner.py) calls in a native thread."""

from collections.abc import Callable, Iterator

from objstore.backend.daemon.pass_ import PassJob

DISCOVERY_BATCH = 64
DISCOVERY_BATCH_S = 0.05
"""The time after which the discovery thread returns the jobs that it has found so far."""


def lazily[J: PassJob](jobs: Callable[[], Iterator[J]]) -> Iterator[J]:
    """Leaves the call of jobs(), which may read a drive, to the thread that takes the first job."""
    yield from jobs()


def next_batch[J: PassJob](found: Iterator[J], monotonic: Callable[[], float]) -> tuple[list[J], Exception | None]:
    """Returns the next jobs, and the exception that ended discovery or None. Runs in a native thread.

    A batch ends after DISCOVERY_BATCH jobs or DISCOVERY_BATCH_S. Jobs that were found before an error are still
    returned.
    """
    batch: list[J] = []
    until = monotonic() + DISCOVERY_BATCH_S
    try:
        while len(batch) < DISCOVERY_BATCH and monotonic() <= until:
            batch.append(next(found))
    except Exception as end:  # The runner handles every exception.
        return batch, end
    return batch, None
