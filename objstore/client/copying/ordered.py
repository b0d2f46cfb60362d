"""The Target for a store that assigns its own ids, and takes the version that arrived last as the current one.

Each write is recorded before it is sent, and completed with the store's id afterwards. If the response is lost, the
next attempt recognizes the write by its ETag. Only versions with a record are ever changed or removed.
"""

import http.client
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple, Protocol

from objstore.client.copying.errors import NotCopyable, is_transient
from objstore.client.copying.records import ANNOUNCED, SUPERSEDED, CopyRecord, digest_of, dump_records, load_records
from objstore.client.copying.recovery import owners_of
from objstore.client.copying.s3.attributes import attributes_of, is_same
from objstore.client.copying.stores import (
    APPLIED,
    PRESENT,
    ChangeResult,
    KeyLedger,
    Outcome,
    Source,
    SourceUnavailable,
    TargetFacts,
)
from objstore.client.copying.version import MARKER, ListedObject, ObjectVersion, StoredCopy, VersionKind
from objstore.client.errors import ClientError
from objstore.core.encryption import SSE_C
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL
from objstore.runtime.concurrency.bounded_map import bounded_map

KEYS_AT_ONCE = 8
_RECENT_VERSIONS = 49
"""A write without a response is looked for among this many of a key's newest versions, which fit into one page."""
_FAILURES = (ClientError, OSError, http.client.HTTPException)


class OrderedWrite(NamedTuple):
    """One write of an object.

    attributes: The tags and the lock. The store removes those that the write itself cannot set.
    announce: Must be called with the listing's ETag before the request that makes the version visible.
    note_upload: Is called with the id of a multipart upload, and whether it is still open.
    """

    version: ObjectVersion
    source: Source
    attributes: dict[str, str]
    announce: Callable[[str], None]
    note_upload: Callable[[str, bool], None]


class OrderedStore(Protocol):
    """The requests of one API. All methods raise one of _FAILURES, and follow the facts of the last check()."""

    def check(self) -> TargetFacts: ...

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]: ...

    def versions(self, key: str) -> Iterator[ListedObject]:
        """Yields the versions of one key, newest first."""

    def put(self, write: OrderedWrite) -> StoredCopy: ...

    def delete(self, key: str) -> str:
        """Deletes the current object, and returns the id of the delete marker, or ''."""

    def update(self, key: str, record: CopyRecord, name: str, value: str) -> None:
        """Changes one attribute of a copy."""

    def remove(self, key: str, record: CopyRecord) -> None:
        """Deletes a copy by its id, unless it is gone. It lifts only a lock that is in the record."""

    def abort(self, key: str, upload_id: str) -> None: ...

    def close(self) -> None: ...


class OrderedTarget:
    """See Target. With `allows_plaintext`, encrypted objects are sent without a request to encrypt them."""

    def __init__(self, store: OrderedStore, ledger: KeyLedger | None, *, allows_plaintext: bool = False) -> None:
        self._store, self._ledger, self._allows_plaintext = store, ledger, allows_plaintext

    def check(self) -> TargetFacts:
        return self._store.check()

    def apply(self, changes: Sequence[ObjectVersion], source: Source) -> list[ChangeResult]:
        ledger = self._ledger
        assert ledger is not None, "the target was opened without a ledger"
        try:
            facts = self.check()
        except ClientError as error:
            return [ChangeResult(Outcome.UNAVAILABLE, str(error))] * len(changes)
        by_key: dict[str, dict[int, ObjectVersion]] = {}
        for index, change in enumerate(changes):
            by_key.setdefault(change.key, {})[index] = change
        results: dict[int, ChangeResult] = {}
        outages: list[ChangeResult] = []

        def apply_key(key: str) -> None:
            if len(outages) >= KEYS_AT_ONCE:  # Each further key would wait for its own timeout.
                results.update(dict.fromkeys(by_key[key], outages[-1]))
                return
            copy = _KeyCopy(self._store, facts, source, ledger, key, self._allows_plaintext)
            try:
                results.update(copy.apply(by_key[key]))
                outages.clear()
            except _FAILURES as error:
                results.update(dict.fromkeys(by_key[key], _failure(error)))
                if type(error) is ClientError:  # There was no response at all.
                    outages.append(_failure(error))

        bounded_map(KEYS_AT_ONCE, apply_key, list(by_key))
        return [results[index] for index in range(len(changes))]

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]:
        self.check()
        return self._store.listing(prefix, after)

    def close(self) -> None:
        self._store.close()


class _LedgerFailed(ClientError):
    """Unlike an unreadable body, this ends the work on the key, so that its versions stay in order."""


class _KeyCopy:
    """The work on one key. A failure that leaves the outcome of a request open ends it with an exception."""

    def __init__(
        self,
        store: OrderedStore,
        facts: TargetFacts,
        source: Source,
        ledger: KeyLedger,
        key: str,
        allows_plaintext: bool,
    ) -> None:
        self._store, self._source, self._ledger, self._key = store, source, ledger, key
        self._is_versioned, self._allows_plaintext = facts.is_versioned, allows_plaintext
        self._records: list[CopyRecord] = []
        self._saved = ""
        self._recent: list[ListedObject] = []

    def apply(self, changes: Mapping[int, ObjectVersion]) -> dict[int, ChangeResult]:
        if {".", ".."} & set(self._key.split("/")):
            raise NotCopyable("another store could resolve . or .. in the key, and write elsewhere")
        self._saved = self._ledger.read(self._key)
        self._records = load_records(self._saved)
        self._recover()
        removals = {index: each for index, each in changes.items() if each.kind is VersionKind.REMOVAL}
        # A store without versions needs only the newest one, and the others then are superseded.
        writes = sorted(changes.keys() - removals.keys(), key=lambda index: changes[index].time)
        results = {
            index: self._attempt(self._bring, changes[index]) for index in writes[:: 1 if self._is_versioned else -1]
        }
        results |= {index: self._attempt(self._remove, each) for index, each in removals.items()}
        self._restore_current()
        self._save()
        return results

    def _attempt(self, step: Callable[[ObjectVersion], bool], version: ObjectVersion) -> ChangeResult:
        """Returns a failure that concerns only this version, so that it does not block the others."""
        try:
            return APPLIED if step(version) else PRESENT
        except ClientError as error:
            if is_transient(error) and not isinstance(error, SourceUnavailable):
                raise
            return _failure(error)

    def _recover(self) -> None:
        """Lists the key, and completes or drops the records of writes that were not acknowledged."""
        self._recent = list(islice(self._store.versions(self._key), _RECENT_VERSIONS))
        # A write may have replaced our null version with an equal one, which only its twins can tell.
        owners = owners_of(reversed(self._recent), [each for each in self._records if each.id != NULL])
        found = {record: version.id for version, record in owners.items()}
        for record in reversed([each for each in self._records if each.id == ANNOUNCED]):
            if record.upload:
                self._store.abort(self._key, record.upload)
            if record in found:
                self._acknowledge(record, StoredCopy(found[record], record.etag))
                continue
            self._records.remove(record)
            for each in self._records if NULL in record.twins else ():
                each.digest = "" if each.id == NULL else each.digest  # The write may have replaced this one.

    def _bring(self, version: ObjectVersion) -> bool:
        """Writes a version unless the store has it, updates its attributes, and returns whether anything changed."""
        digest = digest_of(version)
        own = [each for each in self._records if each.is_of(version) and each.is_stored]
        is_missing = not (own and own[-1].digest == digest and self._is_held(own[-1]))
        if version.is_update:
            return self._update(version)
        if is_missing and not self._is_versioned and version.time.ticks < self._newest_ticks:
            if not any(each.is_of(version) for each in self._records):
                record = CopyRecord(version.id, version.time.ticks, digest, version.listed.etag, SUPERSEDED)
                self._records.insert(0, record)
            return False
        if is_missing:
            lost = [each for each in own if not self._is_held(each)]
            self._write(version)
            self._records = [each for each in self._records if each not in lost]
        return self._update(version) or is_missing

    def _write(self, version: ObjectVersion) -> None:
        if version.encryption is not None and version.encryption.mode == SSE_C:
            raise NotCopyable("only its client has its key (SSE-C), so it can be copied only to an objstore cluster")
        if version.is_reference:
            raise NotCopyable("a symlink or a dynamic manifest can be copied only to an objstore cluster")
        record = CopyRecord(version.id, version.time.ticks, digest_of(version), version.listed.etag)
        self._records.append(record)

        def announce(etag: str) -> None:
            record.etag, record.twins = etag, self._ids_with(etag)
            self._save()

        def note_upload(upload_id: str, is_open: bool) -> None:
            record.upload = upload_id if is_open else ""
            if is_open:
                announce(record.etag)

        try:
            if version.kind is VersionKind.MARKER:
                stored = self._write_marker(announce)
            else:
                record.attributes = attributes_of(version)
                sent = replace(version, encryption=None) if self._allows_plaintext else version
                stored = self._store.put(OrderedWrite(sent, self._source, record.attributes, announce, note_upload))
        except ClientError as error:
            if not record.upload and (isinstance(error, SourceUnavailable) or not is_transient(error)):
                self._records.remove(record)
            raise
        if stored.id or not self._is_versioned:
            self._acknowledge(record, stored._replace(id=stored.id or NULL))
            return
        record.etag = stored.etag
        self._recover()  # The headers of a slow completion are sent before the id is known.
        if not record.is_stored:
            raise ClientError("the target has accepted a version, but neither names nor lists it")

    def _write_marker(self, announce: Callable[[str], None]) -> StoredCopy:
        if self._is_versioned:
            announce(MARKER)
            return StoredCopy(self._store.delete(self._key), MARKER)
        # Without versions the deletion is permanent, so an object of another writer stays.
        if any(each.id == NULL and not each.is_marker and self._is_held(each) for each in self._records):
            self._store.delete(self._key)
        return StoredCopy(NULL, MARKER)

    def _acknowledge(self, record: CopyRecord, stored: StoredCopy) -> None:
        for each in self._records:
            each.id = SUPERSEDED if each.id == stored.id == NULL else each.id
        record.id, record.etag, record.twins, record.upload = stored.id, stored.etag, [], ""
        self._recent = [
            ListedObject(self._key, stored.id, stored.etag, 0, 0),
            *(each for each in self._recent if each.id != stored.id),
        ]
        # A superseded record of this version is obsolete, and a replaced null version can never change again.
        self._records = [
            each
            for each in self._records
            if each is record
            or each.source_id != record.source_id
            or (each.id != SUPERSEDED and each.ticks >= record.ticks)
        ]

    def _update(self, version: ObjectVersion) -> bool:
        wanted, has_changed = attributes_of(version), False
        for record in [each for each in self._records if each.is_of(version) and each.is_stored]:
            names = [
                name
                for name in sorted({record.unconfirmed, *wanted, *record.attributes} - {""})
                if name == record.unconfirmed
                or not is_same(name, record.attributes.get(name, ""), wanted.get(name, ""))
            ]
            # The attribute that was left unconfirmed comes first, because the next one takes its place in the record.
            names.sort(key=record.unconfirmed.__ne__)
            for name in names if names and self._is_held(record) else ():
                record.unconfirmed, value = name, wanted.get(name, "")
                self._save()
                self._store.update(self._key, record, name, value)
                record.attributes = {each: text for each, text in {**record.attributes, name: value}.items() if text}
                record.unconfirmed, has_changed = "", True
        return has_changed

    def _remove(self, removal: ObjectVersion) -> bool:
        removed = [each for each in self._records if each.id != ANNOUNCED and _is_removed(each, removal)]
        for record in removed:
            # The id `null` may have passed to another writer's object.
            if record.is_stored and (record.id != NULL or record.id in self._ids_with(record.etag)):
                if record.id != NULL or self._is_versioned:
                    self._store.remove(self._key, record)
                elif not record.is_marker:
                    self._store.delete(self._key)
                self._recent = [each for each in self._recent if each.id != record.id]
            self._records.remove(record)
        return bool(removed)

    def _restore_current(self) -> None:
        """Writes the newest version again if a late, removed or unacknowledged write has displaced it."""
        known = [each for each in self._records if each.id != ANNOUNCED]
        stored = [each for each in known if each.is_stored]
        newest = max(known, key=lambda each: each.ticks, default=None)
        if newest is None:
            return
        # A deletion without a response may have emptied a store without versions.
        is_gone = not (self._is_versioned or self._recent or newest.is_marker)
        if not stored or stored[-1].ticks < newest.ticks or not stored[-1].digest or is_gone:
            version: ObjectVersion | None
            if newest.is_marker:
                version = ObjectVersion(self._key, newest.source_id, Timestamp(newest.ticks), VersionKind.MARKER)
            else:
                version = self._source.version(self._key, newest.source_id)
            if version is not None and version.kind is not VersionKind.REMOVAL and newest.is_of(version):
                self._write(version)
        elif known == [newest] and newest.is_marker and newest.source_id == NULL:
            # The record is needed only while the source has an older version that could still arrive.
            if all(each.kind is not VersionKind.OBJECT for each in self._source.versions(self._key)):
                self._records = [each for each in self._records if each is not newest or each.id != NULL]

    @property
    def _newest_ticks(self) -> int:
        return max((each.ticks for each in self._records if each.id != ANNOUNCED), default=0)

    def _is_held(self, record: CopyRecord) -> bool:
        if record.id == NULL:
            return NULL in self._ids_with(record.etag) or (record.is_marker and not self._is_versioned)
        if any(each.id == record.id for each in self._recent):
            return True
        is_partial = len(self._recent) >= _RECENT_VERSIONS
        return is_partial and any(each.id == record.id for each in self._store.versions(self._key))

    def _ids_with(self, etag: str) -> list[str]:
        return [each.id for each in self._recent if each.etag == etag]

    def _save(self) -> None:
        text = dump_records(self._records)
        if text != self._saved:
            try:
                self._ledger.write(self._key, text)
            except SourceUnavailable as error:
                raise _LedgerFailed(str(error)) from None
            self._saved = text


def _is_removed(record: CopyRecord, removal: ObjectVersion) -> bool:
    if removal.id == NULL:
        return record.source_id == NULL and record.ticks <= removal.time.ticks
    # The Swift API names a null version by its time.
    return removal.id == (Timestamp(record.ticks).normal if record.source_id == NULL else record.source_id)


def _failure(error: Exception) -> ChangeResult:
    is_final = isinstance(error, ClientError) and not is_transient(error)
    return ChangeResult(Outcome.REFUSED if is_final else Outcome.UNAVAILABLE, str(error) or type(error).__name__)
