"""Rows of counters in memory that all processes of a server share. Each process writes one row and can read all.

A process takes the first row that no live process owns, and continues from the values in it. A sum over all rows
therefore never decreases when a process is replaced. Ownership is tracked with record locks, which the kernel releases
however a process ends. While an old process drains next to its successor, each has its own row.

Each value is an aligned double, so a reader sees either the old or the new value. Only one thread of one process writes
a row, so additions need no lock.
"""

import fcntl
import mmap
import time

from objstore.runtime.host import kernel

ROWS_MAX = 256
"""The maximum number of concurrent processes of one server, including draining ones. Only taken rows use memory."""
_NUMBER_BYTES = 8

type Row = memoryview[float]


class SharedRows:
    """The table of rows, which must be created before the processes are forked.

    width: The number of values in a row.
    began_s: The creation time in seconds since 1970. It distinguishes these rows from those of the previous supervisor.
    """

    def __init__(self, width: int, rows_max: int = ROWS_MAX) -> None:
        self.width = width
        self.began_s = time.time()
        self._rows_max = rows_max
        memory = mmap.mmap(-1, (rows_max + rows_max * width) * _NUMBER_BYTES)
        numbers = memoryview(memory).cast("d")
        # The flags are separate from the rows, because merely reading a row would allocate its pages.
        self._is_taken, self._numbers = numbers[:rows_max], numbers[rows_max:]
        # Never map or reopen this file. A process that closes any descriptor of a file loses its record locks on it.
        self._locks = kernel.memfd_create("objstore-rows")

    def take(self) -> Row:
        """Returns a row that this process owns until it ends. If all rows are taken, returns a private row."""
        for index in range(self._rows_max):
            try:
                fcntl.lockf(self._locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, index)
            except BlockingIOError, PermissionError:  # fcntl(2) allows either error.
                continue
            self._is_taken[index] = 1.0
            return self._row(index)
        return memoryview(bytearray(self.width * _NUMBER_BYTES)).cast("d")

    def rows(self) -> list[Row]:
        """Returns all rows that have ever been taken."""
        return [self._row(index) for index in range(self._rows_max) if self._is_taken[index]]

    def _row(self, index: int) -> Row:
        return self._numbers[index * self.width : (index + 1) * self.width]
