"""Finds the versions of a key, for a copy to another store."""

from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.replicas import deletion_time, is_void
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL
from objstore.proxy.object_layer.entries.key import KeyEntries
from objstore.proxy.object_layer.replicas.null_entry import null_deletion_of
from objstore.proxy.object_layer.replicas.stored_reader import StoredReader


class VersionFinder:
    """An entry that a quorum read finds is committed. A key in a bucket without versions has only its null entry."""

    def __init__(self, reader: StoredReader) -> None:
        self._reader, self._key = reader, KeyEntries(reader.store, reader.request.path)

    def all(self) -> list[ObjectVersion]:
        """Returns the objects and delete markers, from the oldest."""
        if not self._reader.request.has_versions:
            return [found] if (found := self.null()) is not None and found.kind is VersionKind.OBJECT else []
        ids = (Timestamp.parse(entry.position) for entry in self._key.entries() if not entry.is_null)
        stored = [self.null(), *map(self.committed, ids)]
        versions = {each.id: each for each in stored if each is not None and each.kind is not VersionKind.REMOVAL}
        return sorted(versions.values(), key=lambda each: each.time)

    def null(self) -> ObjectVersion | None:
        """Returns the unversioned object or the null version, or else the evidence of its deletion."""
        has_versions, key = self._reader.request.has_versions, self._key.path
        name = self._key.name_of(None) if has_versions else key
        state = self._reader.read(name)
        if state.is_there:
            return self._reader.described(name, NULL, state)
        state.response.close()
        if not has_versions:
            if is_void(state.changed) or not (time := deletion_time(state.changed)).is_set():
                return None
            return ObjectVersion(key.obj or "", NULL, time, VersionKind.MARKER, is_versioned=False)
        time = null_deletion_of(state)
        return ObjectVersion(key.obj or "", NULL, time, VersionKind.REMOVAL) if time.is_set() else None

    def null_removal(self) -> ObjectVersion | None:
        null = self.null()
        return null if null is not None and null.kind is VersionKind.REMOVAL else None

    def committed(self, at: Timestamp) -> ObjectVersion | None:
        """Returns the version with an id, or its removal.

        The time of the null version is an id for it too. A refused deletion by that id leaves a tombstone.
        """
        if not self._reader.request.has_versions:
            return None
        name = self._key.name_of(at)
        state = self._reader.read(name)
        if state.is_there:
            return self._reader.described(name, at.normal, state)
        null = self.null()
        if null is not None and null.time == at and null.kind is not VersionKind.REMOVAL:
            return null
        return self._reader.removal(at, state.changed)
