"""Packs the files of a partition whose digests differ from those of its other replicas.

A drive may have small objects as files, and a drive that receives such an object packs it. The digests of the replicas
(storage/packing.py) would then differ for good, and every write to the partition would cost a full comparison.
"""

from contextlib import suppress

from objstore.core.errors import DomainError
from objstore.storage.engine import Engine

STEP_OBJECTS = 128


class LeftoverFiles:
    """Searching a partition lists all its files, so a daemon does that only until it has found nothing."""

    def __init__(self) -> None:
        self._searched: set[tuple[str, int, int]] = set()

    def pack(self, engine: Engine, device: str, policy_index: int, partition: int) -> None:
        """Packs some files. That changes the partition, so the next pass comes back for more.

        It runs in a thread of the drive. Its errors are ignored, because the files are as good as records.
        """
        key = device, policy_index, partition
        if key in self._searched:
            return
        self._searched.add(key)
        with suppress(DomainError, OSError):
            packed, name = engine.packed(device, policy_index), str(partition)
            has_files = not packed.is_all_packed(name)
            if has_files and engine.partition(device, policy_index, name).pack_files(STEP_OBJECTS):
                self._searched.discard(key)
