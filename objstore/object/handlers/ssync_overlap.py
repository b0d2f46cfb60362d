"""Runs the subrequests of an SSYNC session so that one is received while the earlier ones are being synced.

A file needs two syncs in a row, during which a hard disk transfers nothing and the sender would wait. Overlapping
writes keep both busy, and share the commits of the file system's journal. A session still ends only after all of them.
"""

from collections import deque
from collections.abc import Callable
from types import TracebackType
from typing import Self

from objstore.core.wire.replication.ssync import Subrequest
from objstore.object.handlers.ssync_requests import DetachableBody, LimitedBody
from objstore.runtime import green

WRITES_MAX = 4
"""The subrequests that are under way in one session. Each needs a thread of the drive."""

Store = Callable[[LimitedBody], str | None]
"""Executes a subrequest with its body, and returns its error or None."""


class OverlappingWrites:
    """The subrequests of one session. Its methods raise what a Store has raised.

    Leaving the block waits for the subrequests that are under way, without reporting them.

    report: Receives the result of each subrequest, in their order.
    """

    def __init__(self, body: DetachableBody, report: Callable[[str | None], None]) -> None:
        self._body = body
        self._report = report
        self._running: deque[tuple[str, green.Task]] = deque()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            for _, task in self._running if error is None or isinstance(error, Exception) else ():
                task.join()
        finally:
            for _, task in self._running:
                task.kill()

    def start(self, sub: Subrequest, store: Store) -> None:
        """Starts a subrequest after any earlier one for the same object, and waits until its body has been read."""
        while len(self._running) >= WRITES_MAX or any(path == sub.path for path, _ in self._running):
            self._finish_first()
        is_read = green.Future()

        def release() -> None:
            if not is_read.is_set:
                is_read.set()

        content = LimitedBody(self._body, sub.length, release)
        self._running.append((sub.path, green.spawn(_run, store, content, release)))
        if sub.length:
            is_read.wait()
        if content.left:  # The subrequest has failed in mid-body.
            self.finish()

    def finish(self) -> None:
        """Waits for all subrequests."""
        while self._running:
            self._finish_first()

    def _finish_first(self) -> None:
        result: str | Exception | None = self._running[0][1].join()
        self._running.popleft()
        if isinstance(result, Exception):
            raise result
        self._report(result)


def _run(store: Store, content: LimitedBody, release: Callable[[], None]) -> str | Exception | None:
    try:
        problem = store(content)
        content.discard()
    except Exception as error:  # The session raises it. A green thread would log it as a crash.
        return error
    finally:
        release()
    return problem
