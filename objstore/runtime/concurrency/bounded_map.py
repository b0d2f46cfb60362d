"""A concurrent map over a list, run by a bounded number of green threads."""

from collections.abc import Callable, Sequence
from typing import cast

from objstore.runtime import green
from objstore.runtime.concurrency.time_slice import TimeSlice


def bounded_map[T, R](most: int, function: Callable[[T], R], items: Sequence[T]) -> list[R]:
    """Returns function(item) for every item, in the order of the items. At most `most` calls run at a time.

    Raises the first error that a call raised. Calls that have not started by then are skipped. No call is still running
    when this function returns or its caller is killed.
    """
    results: list[R | None] = [None] * len(items)
    pending = iter(range(len(items)))
    errors: list[BaseException] = []

    def work() -> None:
        time_slice = TimeSlice()
        for index in pending:
            try:
                results[index] = function(items[index])
            except Exception as error:  # The job boundary: the error is raised in the caller.
                errors.append(error)
            # A call that is rejected immediately, for example by a policy, never waits and therefore never yields.
            time_slice.give()
            if errors:
                return

    workers = [green.spawn(work) for _ in range(min(most, len(items)))]
    try:
        for task in workers:
            task.join()
    finally:
        for task in workers:
            if not task.is_done:
                task.kill()
    if errors:
        raise errors[0]
    return cast("list[R]", results)


def both[T, R](first: Callable[[], T], second: Callable[[], R]) -> tuple[T, R]:
    """Calls two functions concurrently, as bounded_map() does, and returns their results."""
    functions: list[Callable[[], object]] = [first, second]
    return cast("tuple[T, R]", tuple(bounded_map(2, lambda function: function(), functions)))
