"""Measures the write amplification of the packed engine, and how quickly it returns the space of deleted objects.

    python -m benchmarks.compaction [--sizes 4,64,256,1024] [--mib 128] [--dir DIR]

For each size in KiB, one drive is filled with that many MiB, and three times as much is then overwritten at random. The
engine's maintenance runs after every eighth of the drive's content, as the passes of the replicator would. Finally a
random half of the objects is deleted. The counts cover the volumes, but not the index or the file system's journal.
"""

import argparse
import random
import tempfile
import time
from pathlib import Path

from objstore.runtime.checksum import crc32c
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.compaction import MERGE_AFTER_S
from tests.support.clock import SimClock
from tests.support.objects import make_packed_engine, ts
from tests.support.packed import NOW, address, volumes

_PASSES_PER_FILL, _FILLS = 8, 3


class CountingFs(Fs):
    written_bytes = 0

    def write(self, fd: int, data: bytes | bytearray | memoryview) -> None:
        self.written_bytes += len(data)
        super().write(fd, data)

    def write_at(self, fd: int, data: bytes, offset: int) -> None:
        self.written_bytes += len(data)
        super().write_at(fd, data, offset)


def measure(root: Path, size: int, count: int) -> str:
    fs, clock, chance = CountingFs(), SimClock(NOW), random.Random(1)
    engine, body = make_packed_engine(root, clock, fs), chance.randbytes(size)
    crc = crc32c(body)

    def write(names: list[int], *, deletes: bool = False) -> float:
        """Returns the seconds of the maintenance that follows."""
        with engine.batch("sda", 0) as batch:
            for name in names:
                clock.advance(0.001)
                if deletes:
                    batch.delete(address(name), ts(clock.now().seconds))
                else:
                    batch.store(address(name), body, crc, ts(clock.now().seconds), {"content-type": "a/b"})
        clock.advance(MERGE_AFTER_S)
        began_s = time.monotonic()
        while engine.maintain("sda", 0):
            pass
        return time.monotonic() - began_s

    def occupied() -> int:
        return sum(volume.stat().st_blocks * 512 for volume in volumes(root))

    step = count // _PASSES_PER_FILL
    for first in range(0, count, step):
        write(list(range(first, min(count, first + step))))
    fs.written_bytes, passes, peak = 0, _FILLS * _PASSES_PER_FILL, 0
    for _ in range(passes):
        write(chance.sample(range(count), step))
        peak = max(peak, occupied())
    amplification = fs.written_bytes / (passes * step * size)
    elapsed_s = write(chance.sample(range(count), count // 2), deletes=True)
    left = occupied() / ((count - count // 2) * size)
    return f"{size >> 10:8} {amplification:14.2f} {peak / (count * size):11.2f} {left:21.2f} {elapsed_s:14.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--sizes", default="4,64,256,1024")
    parser.add_argument("--mib", type=int, default=128)
    parser.add_argument("--dir")
    options = parser.parse_args()
    print("size/KiB  amplification  peak space  space after deletion  maintenance/s")
    for kib in map(int, options.sizes.split(",")):
        with tempfile.TemporaryDirectory(dir=options.dir) as directory:
            print(measure(Path(directory), kib << 10, (options.mib << 10) // kib), flush=True)


if __name__ == "__main__":
    main()
