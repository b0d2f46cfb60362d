"""Rows of numbers in memory that all processes of a server share: each process writes its own, anybody adds them up.

A process takes the first row that no living process has, and goes on from what stands there: so a sum over all rows
never falls when a process ends and another takes its place. Who has a row is kept by record locks, which the kernel
drops with the process, however it ends. While an old process drains beside its successor, each has a row.

A number is a double, aligned: a reader sees the value before a change or after it. A row is written by one thread of
one process, so that adding needs no lock.
"""

from __future__ import annotations

import fcntl
import mmap
import time
from typing import TypeAlias

from objstore.runtime import kernel

ROWS_MAX = 256
"""Processes of one server at once, those that drain included. Memory is used by rows that were taken alone."""
_NUMBER_BYTES = 8

Row: TypeAlias = "memoryview[float]"


class SharedRows:
    """Made before the processes are forked. width: numbers in a row. began_s: when, in seconds since 1970: it tells
    these rows from those of the supervisor before."""

    def __init__(self, width: int, rows_max: int = ROWS_MAX) -> None:
        self.width = width
        self.began_s = time.time()
        self._rows_max = rows_max
        memory = mmap.mmap(-1, (rows_max + rows_max * width) * _NUMBER_BYTES)
        numbers = memoryview(memory).cast("d")
        # Apart from the rows, which reading alone would fill with pages.
        self._is_taken, self._numbers = numbers[:rows_max], numbers[rows_max:]
        # Never mapped or opened again: a process that closes any descriptor of a file loses its record locks on it.
        self._locks = kernel.memfd_create("objstore-rows")

    def take(self) -> Row:
        """This process' own row, until it ends. Where all are taken: one that nobody else sees."""
        for index in range(self._rows_max):
            try:
                fcntl.lockf(self._locks, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, index)
            except (BlockingIOError, PermissionError):  # Either, by fcntl(2).
                continue
            self._is_taken[index] = 1.0
            return self._row(index)
        return memoryview(bytearray(self.width * _NUMBER_BYTES)).cast("d")

    def rows(self) -> list[Row]:
        """All that were ever taken."""
        return [self._row(index) for index in range(self._rows_max) if self._is_taken[index]]

    def _row(self, index: int) -> Row:
        return self._numbers[index * self.width : (index + 1) * self.width]
