"""Group commit: rows that arrive for one file while a write is in progress share the next write.

A caller that finds the file idle becomes the leader. It yields to the event loop once, and then writes its own rows
and all that arrived meanwhile, in its own green thread and with one fdatasync. Callers that arrive during the write
wait. When the write ends, the first of them becomes the next leader, writes the rows of all and wakes the others.
Groups therefore grow with the load, and a single row waits for only one iteration of the event loop.

If a leader is killed, the next caller in the queue writes its group. Rows may then appear twice in the file, which is
harmless.
"""

from collections.abc import Callable, Sequence
from typing import Any

from objstore.runtime.green import Future, sleep

BATCH_RECORDS_MAX = 1000
"""The largest number of records in one write. Further records wait for the next write, so the lock is held briefly."""


class AppendGroups[Key]:
    """The group commit queues of a process, one for each key.

    write(key, records) makes records durable. If it raises, the whole group fails.
    """

    def __init__(self, write: Callable[[Key, Sequence[Any]], None]) -> None:
        self._write = write
        self._queues: dict[Key, list[_Waiter]] = {}

    def append(self, key: Key, records: Sequence[Any], *, is_batch: bool = False) -> None:
        """Returns when the records are durable. Raises the exception of write().

        is_batch: The caller has already gathered the concurrent rows, so it does not yield for more.
        """
        queue = self._queues.get(key)
        if queue is None:
            queue = self._queues[key] = []
            try:
                if not is_batch:
                    sleep(0)
            except BaseException:
                self._hand_over(key, queue)
                raise
            self._lead(key, queue, records, _take_batch(queue, BATCH_RECORDS_MAX - len(records)))
            return
        waiter = _Waiter(records)
        queue.append(waiter)
        try:
            waiter.outcome.wait()
        except BaseException:
            self._leave(key, queue, waiter)
            raise
        if waiter.leads:
            self._lead(key, queue, records, _take_batch(queue, BATCH_RECORDS_MAX - len(records)))

    def _lead(self, key: Key, queue: list[_Waiter], records: Sequence[Any], others: list[_Waiter]) -> None:
        """Writes the leader's records together with those of `others`, and then wakes the next leader."""
        try:
            self._write(key, [*records, *(record for each in others for record in each.records)] if others else records)
        except Exception as error:  # The whole group receives the error. The next group may succeed.
            for each in others:
                each.outcome.fail(error)
            raise
        except BaseException:
            queue[:0] = [each for each in others if not each.is_gone]
            raise
        else:
            for each in others:
                each.outcome.set()
        finally:
            self._hand_over(key, queue)

    def _hand_over(self, key: Key, queue: list[_Waiter]) -> None:
        if queue:
            first = queue.pop(0)
            first.leads = True
            first.outcome.set()
        else:
            del self._queues[key]

    def _leave(self, key: Key, queue: list[_Waiter], waiter: _Waiter) -> None:
        """Removes a caller that was killed while it waited, or whose group failed."""
        waiter.is_gone = True
        if waiter in queue:
            queue.remove(waiter)
        elif waiter.leads:
            self._hand_over(key, queue)


class _Waiter:
    """A caller in the queue.

    leads: The caller has been chosen as the next leader.
    is_gone: The caller no longer waits for the outcome.
    """

    __slots__ = ("records", "outcome", "leads", "is_gone")

    def __init__(self, records: Sequence[Any]) -> None:
        self.records = records
        self.outcome = Future()
        self.leads = False
        self.is_gone = False


def _take_batch(queue: list[_Waiter], records_max: int) -> list[_Waiter]:
    """Removes and returns as many callers from the front of the queue as fit into `records_max`."""
    count = 0
    for each in queue:
        records_max -= len(each.records)
        if records_max < 0:
            break
        count += 1
    taken = queue[:count]
    del queue[:count]
    return taken
