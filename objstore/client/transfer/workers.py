"""Concurrent transfers in native threads, and their progress.

Each worker thread handles one file at a time. A fixed number of slots limits the concurrent network transfers, however
many segments a file has.
"""

import threading
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from enum import Enum
from queue import Empty, SimpleQueue

from objstore.client.errors import ClientError, Stopped

TICK_S = 0.1
_WAITING_PER_THREAD = 4
_SMALL_BYTES = 128 << 10


class JobStatus(Enum):
    COPIED = "copied"
    SKIPPED = "skipped"
    """The destination already has the same content."""
    LEFT_OUT = "left out"
    FAILED = "failed"


@dataclass(frozen=True, slots=True)
class JobResult:
    """The result for one file or object.

    why: The reason why it was left out or failed.
    is_verified: Whether every byte was verified against a checksum.
    failures: For a job that concerns several objects, a (name, reason) pair for each that failed.
    """

    kind: JobStatus
    source: str
    destination: str = ""
    size_bytes: int = 0
    why: str = ""
    is_verified: bool = True
    failures: tuple[tuple[str, str], ...] = ()


@dataclass(frozen=True, slots=True)
class TransferJob:
    """One transfer. do() returns its result, or raises ClientError or OSError, which fails only this job."""

    source: str
    destination: str
    size_bytes: int
    do: Callable[[], JobResult]


@dataclass(slots=True)
class Transfer:
    """A transfer in progress."""

    name: str
    size_bytes: int
    done_bytes: int = 0


@dataclass
class TransferProgress:
    """The counters of all transfers. The workers update them, and the progress display reads them."""

    files: int = 0
    size_bytes: int = 0
    files_done: int = 0
    done_bytes: int = 0
    began_s: float = field(default_factory=time.monotonic)
    is_complete: bool = False
    _in_progress: list[Transfer] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def expect(self, size_bytes: int) -> None:
        with self._lock:
            self.files += 1
            self.size_bytes += size_bytes

    @contextmanager
    def of(self, job: TransferJob) -> Iterator[None]:
        transfer = Transfer(job.source, job.size_bytes)
        _thread_state.transfer = transfer
        with self._lock:
            self._in_progress.append(transfer)
        try:
            yield
        finally:
            with self._lock:
                self._in_progress.remove(transfer)
                self.files_done += 1
                # Bytes that were not sent, because the job was skipped or failed, count as done.
                self.done_bytes += transfer.size_bytes - transfer.done_bytes

    def resize(self, size_bytes: int) -> None:
        """Corrects the expected size of this thread's job."""
        transfer: Transfer | None = getattr(_thread_state, "transfer", None)
        if transfer is not None:
            with self._lock:
                self.size_bytes += size_bytes - transfer.size_bytes
                transfer.size_bytes = size_bytes

    def counter(self) -> Callable[[int], None]:
        """Returns the byte counter of this thread's job. All threads that work on the job share it."""
        transfer: Transfer | None = getattr(_thread_state, "transfer", None)

        def count(more_bytes: int) -> None:
            with self._lock:
                self.done_bytes += more_bytes
                if transfer is not None:
                    transfer.done_bytes += more_bytes

        return count

    def under_way(self) -> list[Transfer]:
        with self._lock:
            return list(self._in_progress)


_thread_state = threading.local()


class Workers:
    """The pool of worker threads.

    at_once: The maximum number of concurrent network transfers.
    stop: Makes all running jobs end promptly.
    small_at_once: A higher limit for small jobs, whose writes cost a cluster less if many arrive together.
    """

    def __init__(
        self, at_once: int, stop: Callable[[], None], progress: TransferProgress | None = None, small_at_once: int = 0
    ) -> None:
        self.at_once = at_once
        self._thread_count = max(at_once, small_at_once)
        self._large_jobs = threading.BoundedSemaphore(at_once)
        self.slots = threading.BoundedSemaphore(at_once)
        self.progress = progress or TransferProgress()
        self._stop = stop

    def run(
        self, jobs: Iterable[TransferJob | JobResult], tick: Callable[[], None] = lambda: None
    ) -> Iterator[JobResult]:
        """Runs jobs and yields their results in the order of completion. A JobResult among the jobs is passed through.

        Jobs are taken from the iterable only as the queue has space. tick() is called regularly in the iterating
        thread. If the iteration ends early, for example by Ctrl-C, the workers are stopped and awaited.

        If the iterable raises an error, no further job starts. The results of the others are yielded before the error
        is raised, so that the caller's counts are complete. After Ctrl-C that applies to the jobs that have succeeded.
        """
        stream = iter(jobs)
        waiting: set[Future[JobResult]] = set()
        finished: SimpleQueue[Future[JobResult]] = SimpleQueue()
        is_more = True
        with ThreadPoolExecutor(self._thread_count, thread_name_prefix="transfer") as pool:
            try:
                while is_more or waiting:
                    while is_more and len(waiting) < self._thread_count * _WAITING_PER_THREAD:
                        try:
                            job = next(stream, None)
                        except Exception:
                            waiting, started = set(), waiting
                            yield from _remaining_results(started)
                            raise
                        if job is None:
                            is_more, self.progress.is_complete = False, True
                        elif isinstance(job, JobResult):
                            yield job
                        else:
                            self.progress.expect(job.size_bytes)
                            waiting.add(future := pool.submit(self._run_job, job))
                            future.add_done_callback(finished.put)
                    for future in _taken(finished) if waiting else ():
                        waiting.remove(future)
                        yield future.result()
                    tick()
            except KeyboardInterrupt:
                self._stop()
                yield from (each for each in _remaining_results(waiting) if each.kind is not JobStatus.FAILED)
                raise
            except BaseException:
                self._stop()
                for future in waiting:
                    future.cancel()
                raise

    def _run_job(self, job: TransferJob) -> JobResult:
        with self._large_jobs if job.size_bytes > _SMALL_BYTES else nullcontext(), self.progress.of(job):
            try:
                return job.do()
            except Stopped as error:
                return _failed(job, str(error))
            except ClientError as error:
                return _failed(job, str(error))
            except OSError as error:
                return _failed(job, _describe(error))

    def pieces[T, R](self, items: Sequence[T], do: Callable[[T], R]) -> list[R]:
        """Calls do() for every part of one file, limited by the slots, and returns the results in order.

        The first error is raised, and cancels the parts that have not started.
        """
        transfer = getattr(_thread_state, "transfer", None)

        def one(item: T) -> R:
            _thread_state.transfer = transfer
            with self.slots:
                return do(item)

        if len(items) == 1:
            return [one(items[0])]
        with ThreadPoolExecutor(min(self.at_once, len(items)), thread_name_prefix="piece") as pool:
            futures = [pool.submit(one, item) for item in items]
            try:
                return [future.result() for future in futures]
            except BaseException:
                for future in futures:
                    future.cancel()
                raise


def _taken[T](queue: SimpleQueue[T]) -> list[T]:
    """Returns the items of a queue. It waits at most one tick for the first."""
    with suppress(Empty):
        return [queue.get(timeout=TICK_S), *(queue.get() for _ in range(queue.qsize()))]
    return []


def _remaining_results(futures: set[Future[JobResult]]) -> Iterator[JobResult]:
    """Cancels the jobs that have not started, and waits for the others."""
    started = [future for future in futures if not future.cancel()]
    return (future.result() for future in started)


def _failed(job: TransferJob, why: str) -> JobResult:
    return JobResult(JobStatus.FAILED, job.source, job.destination, job.size_bytes, why)


def _describe(error: OSError) -> str:
    what = error.strerror or str(error) or type(error).__name__
    return f"{what}: {error.filename}" if error.filename else what
