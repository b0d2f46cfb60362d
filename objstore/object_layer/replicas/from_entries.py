"""Finds the versions of a key in the native format, for a copy to another store."""

from objstore.copying.version import ObjectVersion, VersionKind
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.replicas.null_entry import null_deletion_of, null_time_of
from objstore.object_layer.replicas.stored_reader import StoredReader


class EntryFinder:
    """The VersionFinder of the native format. An entry that a quorum read finds is committed."""

    def __init__(self, reader: StoredReader) -> None:
        self._reader, self._key = reader, KeyEntries(reader.store, reader.request.path)

    def all(self) -> list[ObjectVersion]:
        stored = [self.null(), *(self.committed(row.at) for row in self._key.listed() if not row.is_null)]
        versions = {each.id: each for each in stored if each is not None and each.kind is not VersionKind.REMOVAL}
        return sorted(versions.values(), key=lambda each: each.time)

    def null(self) -> ObjectVersion | None:
        name = self._key.name_of(None)
        state = self._reader.read(name)
        if null_time_of(state) is not None:
            return self._reader.described(name, NULL, state)
        state.response.close()
        time = null_deletion_of(state)
        return ObjectVersion(self._key.path.obj or "", NULL, time, VersionKind.REMOVAL) if time.is_set() else None

    def null_removal(self) -> ObjectVersion | None:
        null = self.null()
        return null if null is not None and null.kind is VersionKind.REMOVAL else None

    def committed(self, at: Timestamp) -> ObjectVersion | None:
        """The time of the null version is an id for it too. A refused deletion by that id leaves a tombstone."""
        name = self._key.name_of(at)
        state = self._reader.read(name)
        if state.is_there:
            return self._reader.described(name, at.normal, state)
        null = self.null()
        if null is not None and null.time == at and null.kind is not VersionKind.REMOVAL:
            return null
        return self._reader.removal(at, state.changed)
