"""A wall clock that a test can step while the processes that use it are running."""

import os
import struct
from pathlib import Path
from time import time as real_time

DAY_S = 86_400


class WallClock:
    """The clock of the processes that run within `prefix`."""

    def __init__(self, file):
        file.write_bytes(bytes(8))
        self._file = file
        folder = Path(__file__).with_name("jumping_clock")
        self.prefix = ["env", f"CLOCK_OFFSET_FILE={file}", f"PYTHONPATH={folder}"]
        self.days = 0

    def set(self, days):
        self.days = days
        with open(self._file, "r+b") as file:
            os.pwrite(file.fileno(), struct.pack("q", round(days * DAY_S)), 0)

    def time(self):
        return real_time() + self.days * DAY_S
