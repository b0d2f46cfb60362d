"""The records of one object in memory, and their interpretation."""

from dataclasses import dataclass, field

from objstore.core.wire.fragments import Fragment
from objstore.storage import metadata_merge
from objstore.storage.address import ObjectAddress
from objstore.storage.body import BodyInMemory
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE, CONTENT_TYPE_TIMESTAMP, Absent, StoredObject
from objstore.storage.fragments import Wanted, focused, fragment_in
from objstore.storage.replicas import DamagedObject, OpenReplica, times_of
from objstore.storage.resolve import LiveSet, ObjectFile, resolve


@dataclass(slots=True)
class MemoryFile:
    """The record of one PUT, POST or DELETE."""

    headers: dict[str, str]
    content: bytes = b""


@dataclass(slots=True)
class MemoryObject:
    """One object. The caller holds the lock of its drive.

    files: The records, under the names of storage/resolve.py.
    changed_ns: The wall-clock time of the last write.
    """

    name: str = ""
    files: dict[str, MemoryFile] = field(default_factory=dict)
    changed_ns: int = 0

    @property
    def live(self) -> LiveSet:
        return resolve(self.files)

    def open(self, address: ObjectAddress, wanted: Wanted = None) -> StoredObject | Absent:
        """Returns the object with its merged metadata. Raises DamagedObject."""
        everything = self.live
        live = focused(everything, wanted)
        if live.data is None:
            return Absent.of(everything)
        data, written_at = self._checked(live.data), live.data.timestamp
        headers, typed_at = metadata_merge.without_timestamps(data.headers), written_at
        if live.meta is not None:
            typed_by = live.content_type_meta or live.meta
            posted = metadata_merge.posted_type(self.files[typed_by.name].headers, typed_by.content_type, written_at)
            content_type, typed_at = posted if posted else (None, typed_at)
            headers = metadata_merge.merged(data.headers, self.files[live.meta.name].headers, content_type, written_at)
        timestamp = live.meta.timestamp if live.meta else written_at
        body = BodyInMemory(data.content)
        stored = StoredObject(address, timestamp, written_at, typed_at, len(data.content), headers, body)
        return stored.among(everything, live.data)

    def open_replica(self, fragment: Fragment | None = None) -> OpenReplica | None:
        """Returns the unmerged records, or None if there is nothing to send. Raises DamagedObject."""
        live = focused(self.live, fragment)
        times = times_of(live)
        if times is None:
            return None
        if live.data is None:
            return OpenReplica(self.name, times)
        data = self._checked(live.data)
        meta = None if live.meta is None else dict(self.files[live.meta.name].headers)
        if meta is not None and live.content_type_meta is not None:
            typed = self.files[live.content_type_meta.name].headers
            meta |= {key: typed[key] for key in (CONTENT_TYPE, CONTENT_TYPE_TIMESTAMP) if key in typed}
        body, found = BodyInMemory(data.content), fragment_in(self.live, live.data)
        return OpenReplica(self.name, times, dict(data.headers), meta, body, len(data.content), found)

    def _checked(self, file: ObjectFile) -> MemoryFile:
        data = self.files[file.name]
        stated = data.headers.get(CONTENT_LENGTH)
        if stated != str(len(data.content)):
            raise DamagedObject(f"{file.name} holds {len(data.content)} bytes, but its metadata says {stated}")
        return data
