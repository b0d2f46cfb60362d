"""Packs the files of a partition whose digests differ from those of its other replicas.

Earlier releases kept bodies above 64 KiB as files, and a drive that receives such an object packs it. The digests of
the replicas (storage/packing.py) then differ for good, and every write to the partition costs a full comparison.
"""

from contextlib import suppress

from objstore.core.errors import DomainError
from objstore.storage.engine import Engine
from objstore.storage.packing import packing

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
            packed, name = packing(engine.packed(device, policy_index)), str(partition)
            has_files = packed is not None and not packed.is_all_packed(name)
            if has_files and engine.partition(device, policy_index, name).convert(STEP_OBJECTS):
                self._searched.discard(key)
