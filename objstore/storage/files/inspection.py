"""The FormatInspector of the file engine (storage/inspection.py)."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.runtime.disk import partition_tree
from objstore.runtime.disk.fs import Fs
from objstore.storage.files import metadata
from objstore.storage.resolve import DATA, META, TOMBSTONE


class FileInspector:
    def partitions(self, top: Path) -> list[str]:
        return partition_tree.partition_names(top)

    def estimated_bytes(self, top: Path, sampled: int, entries_max: int) -> int | None:
        return partition_tree.estimated_bytes(top, sampled, entries_max)

    def sample_names(self, drive: Path, count: int) -> Iterator[tuple[Path, str, str]]:
        for top in ("objects", "objects-*"):
            for file in islice(drive.glob(f"{top}/*/*/*/*{DATA}"), count):
                try:
                    with file.open("rb") as opened:
                        name = metadata.read(Fs(), opened.fileno(), lambda _: None).name
                except (OSError, ValueError, metadata.BadMetadata):
                    continue
                yield file, name, file.parent.name

    def sample_timestamps(self, drive: Path, count: int) -> Iterator[tuple[str, Timestamp]]:
        files = (file for top in sorted(drive.glob("objects*")) for file in top.glob("*/*/*/*"))
        for file in islice((file for file in files if file.suffix in (DATA, META, TOMBSTONE)), count):
            try:
                yield file.name, Timestamp.parse(file.stem)
            except InvalidTimestamp:
                continue
