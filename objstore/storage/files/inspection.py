"""The FormatInspector of the objects that are files (storage/inspection.py)."""

import re
from collections.abc import Iterator
from functools import partial
from itertools import islice
from pathlib import Path

from objstore.core.hashing import suffix_of
from objstore.core.policy import policy_directory
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.runtime.disk import partition_tree
from objstore.runtime.disk.fs import Fs
from objstore.storage.files import metadata
from objstore.storage.files.reader import read_metadata
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DATA, META, TOMBSTONE
from objstore.storage.stored_file import StoredFile

_POLICY_DIRECTORY = re.compile(r"objects(?:-(\d+))?\Z")
_PIECE_BYTES = 1 << 20


class FileInspector:
    never_copied = ("*/hashes.*", "*/.lock*")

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
                except OSError, ValueError, metadata.BadMetadata:
                    continue
                yield file, name, file.parent.name

    def object_files(self, drive: Path) -> Iterator[Path]:
        files = (file for top in sorted(drive.glob("objects*")) for file in top.glob("*/*/*/*"))
        return (file for file in files if file.suffix in (DATA, META, TOMBSTONE))

    def sample_timestamps(self, drive: Path, count: int) -> Iterator[tuple[str, Timestamp]]:
        for file in islice(self.object_files(drive), count):
            try:
                yield file.name, Timestamp.parse(file.stem.partition("#")[0])
            except InvalidTimestamp:
                continue

    def location(self, policy_index: int, partition: int, hash_hex: str) -> str:
        below = f"/{suffix_of(hash_hex)}/{hash_hex}" if hash_hex else ""
        return f"{policy_directory('objects', policy_index)}/{partition}{below}"

    def read_file(self, path: Path) -> StoredFile:
        try:
            name, headers = read_metadata(Fs(), str(path.parent), path.name)
        except metadata.BadMetadata as error:
            raise DamagedObject(f"{error.reason}; expected a .data, .meta or .ts file of an object") from None
        body = partial(_pieces, path) if path.suffix == DATA else None
        policy = _POLICY_DIRECTORY.match(path.parents[3].name) if len(path.parents) > 3 else None
        partition, index = (path.parents[2].name, int(policy[1] or 0)) if policy else ("", None)
        return StoredFile(name, headers, path.stat().st_size, body, path.parent.name, partition, index)


def _pieces(path: Path) -> Iterator[bytes]:
    with open(path, "rb") as file:
        while piece := file.read(_PIECE_BYTES):
            yield piece
