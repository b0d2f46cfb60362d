"""Finds the keys of a bucket that need a segment, through the manifest of their object or of one of their versions."""

import json
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import closing
from functools import partial
from itertools import islice
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.entries import key_of, null_name
from objstore.core.entry_bounds import after_entries
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, ClientPath, text_of
from objstore.core.row_etag import split
from objstore.core.segment_names import (
    HAS_FOREIGN_SEGMENTS,
    MARKS_SEGMENTS,
    SUFFIX,
    keys_before,
    possible_keys,
    stated_key,
)
from objstore.core.version_names import is_deleted, parse_version_name, versions_container
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.authz.request_parser import visible_container
from objstore.runtime.concurrency.bounded_map import bounded_map

ROWS_MAX, MANIFESTS_MAX, EMPTY_MAX = 100_000, 1000, 10_000
"""The limits of a search of the whole bucket for the users of a segment."""
_CACHED_MAX, _CACHED_PREFIXES_MAX = 128, 2 * EMPTY_MAX
_MANIFEST_BYTES_MAX = 64 << 20
_NESTING_MAX = 10
_BATCH_ROWS, _CONCURRENCY = 100, 8


class SearchIncomplete(DomainError):
    """The bucket is too large to search, and the segment's name does not reveal every key that may need it."""


class SegmentUse(NamedTuple):
    """The names of those segments in question that an object or a version of a key needs."""

    key: str
    names: frozenset[str]


class FoundManifest(NamedTuple):
    """An object or a version, with /container/object for each of its segments or with /container/prefix."""

    key: str
    segments: frozenset[str]
    prefix: str


class _Stored(NamedTuple):
    """An object or a version, with the name under which it is stored."""

    key: str
    name: ClientPath
    row: Row

    @property
    def is_manifest(self) -> bool:
        parameters = split(self.row["hash"])[1]
        return "slo_etag" in parameters and "s3_etag" not in parameters

    @property
    def may_be_dynamic(self) -> bool:
        return "slo_etag" not in split(self.row["hash"])[1] and not is_deleted(self.row["content_type"])

    @property
    def looks_dynamic(self) -> bool:
        """A listing shows only that a dynamic manifest is empty, as clients store it, and is no folder marker."""
        return not (self.row["bytes"] or self.key.endswith("/")) and self.may_be_dynamic


class SegmentUsers:
    """The searches of one pipeline. They share the manifests that were read last, because segments come in series.

    The methods take the bucket and names in its BUCKET_segments, and raise StoreUnavailable.
    """

    def __init__(self) -> None:
        self._manifests: dict[tuple[ClientPath, str], frozenset[str]] = {}
        self._prefixes: dict[tuple[ClientPath, str], str] = {}

    def uses(
        self,
        store: BoundStore,
        bucket: ClientPath,
        info: ContainerInfo,
        names: Collection[str],
        *,
        is_removal: bool = False,
    ) -> Iterator[SegmentUse]:
        """Yields the uses by all objects and versions, possibly several times. Raises SearchIncomplete too.

        is_removal: Also finds the manifests that a release before 0.7 has copied to another key without a mark. Other
        requests need not, because the Denies of the key that a segment's name states decide who may read it.
        """
        for key in dict.fromkeys(key for name in names for key in (*possible_keys(name), *keys_before(name))):
            yield from self._uses_among(store, _stored(store, bucket, info, key), names)
        # A manifest can be copied to another key, or can list segments of any name.
        may_be_foreign = info.sysmeta.get(HAS_FOREIGN_SEGMENTS) or (is_removal and MARKS_SEGMENTS not in info.sysmeta)
        if may_be_foreign or not all(map(stated_key, names)):
            yield from self._uses_among(store, _references(_stored(store, bucket, info, "")), names)

    def large_objects(
        self, store: BoundStore, bucket: ClientPath, info: ContainerInfo, on_progress: Callable[[], None]
    ) -> Iterator[FoundManifest]:
        """Yields those of all keys, however large the bucket is. It calls on_progress() for each row."""

        def candidates() -> Iterator[_Stored]:
            for each in _stored(store, bucket, info, ""):
                on_progress()
                if each.is_manifest or each.looks_dynamic:
                    yield each

        for each in self._with_prefixes(store, candidates()):
            if each.is_manifest:
                yield FoundManifest(each.key, self._segments(store, each), "")
            elif prefix := self._prefix(store, each):
                yield FoundManifest(each.key, frozenset(), prefix)

    def needed_now(self, store: BoundStore, bucket: ClientPath, key: str, names: Collection[str]) -> frozenset[str]:
        """Returns the names that the current object of a key needs."""
        rows = (row for row in islice(store.rows(bucket, key, expected=1), 1) if row["name"] == key)
        current = (_Stored(key, bucket._replace(obj=key), row) for row in rows)
        return next((use.names for use in self._uses_among(store, current, names)), frozenset())

    def would_join(self, store: BoundStore, bucket: ClientPath, info: ContainerInfo, name: str) -> bool:
        """Returns whether a dynamic manifest whose prefix begins with its key would include a new segment."""
        stored = (each for key in keys_before(name) for each in _stored(store, bucket, info, key))
        return any(self._uses_among(store, (each for each in stored if each.may_be_dynamic), [name]))

    def _uses_among(self, store: BoundStore, stored: Iterable[_Stored], names: Collection[str]) -> Iterator[SegmentUse]:
        for each in self._with_prefixes(store, stored):
            if needed := self._needed(store, each, names):
                yield SegmentUse(each.key, needed)

    def _with_prefixes(self, store: BoundStore, stored: Iterable[_Stored]) -> Iterator[_Stored]:
        """Reads the prefixes ahead, several at a time."""
        for batch in _batches(stored):
            unknown = [each for each in batch if each.may_be_dynamic and _version(each) not in self._prefixes]
            bounded_map(_CONCURRENCY, partial(self._prefix, store), unknown)
            yield from batch

    def _needed(self, store: BoundStore, stored: _Stored, names: Collection[str]) -> frozenset[str]:
        root = f"/{visible_container(stored.name.container or '')}{SUFFIX}/"
        if stored.is_manifest:
            listed = self._segments(store, stored)
            return frozenset(name for name in names if root + name in listed)
        prefix = self._prefix(store, stored) if stored.may_be_dynamic else ""
        return frozenset(name for name in names if (root + name).startswith(prefix)) if prefix else frozenset()

    def _segments(self, store: BoundStore, manifest: _Stored) -> frozenset[str]:
        identity = manifest.name, manifest.row["hash"]  # The row has the MD5 of the manifest.
        found = self._manifests.pop(identity, None) or frozenset(_listed(store, manifest.name, _NESTING_MAX))
        if len(self._manifests) >= _CACHED_MAX:
            self._manifests.pop(next(iter(self._manifests)))
        self._manifests[identity] = found
        return found

    def _prefix(self, store: BoundStore, stored: _Stored) -> str:
        """Returns /container/prefix for a dynamic manifest, and otherwise ""."""
        if (found := self._prefixes.get(_version(stored))) is None:
            state = store.head(stored.name, if_expired=True)
            value = state.headers.get("x-object-manifest")
            found = "/" + text_of(unquote(value, "latin-1")).removeprefix("/") if value else ""
            if len(self._prefixes) >= _CACHED_PREFIXES_MAX:
                self._prefixes.pop(next(iter(self._prefixes)))
            if state.is_there:
                self._prefixes[_version(stored)] = found
        return found


def _batches(stored: Iterable[_Stored]) -> Iterator[list[_Stored]]:
    """Raises SearchIncomplete only after it has yielded everything before the limit."""
    batch: list[_Stored] = []
    try:
        for each in stored:
            batch.append(each)
            if len(batch) == _BATCH_ROWS:
                yield batch
                batch = []
    except SearchIncomplete:
        yield batch
        raise
    yield batch


def _version(stored: _Stored) -> tuple[ClientPath, str]:
    """A POST, which can set X-Object-Manifest, also changes the time in the row."""
    return stored.name, stored.row["last_modified"]


def _references(everything: Iterator[_Stored]) -> Iterator[_Stored]:
    """Yields the possible manifests. Raises SearchIncomplete at the limits."""
    manifest_count = empty_count = 0
    for row_count, each in enumerate(everything, 1):
        is_manifest, is_empty = each.is_manifest, each.looks_dynamic
        manifest_count, empty_count = manifest_count + is_manifest, empty_count + is_empty
        if row_count > ROWS_MAX or manifest_count > MANIFESTS_MAX or empty_count > EMPTY_MAX:
            raise SearchIncomplete
        if is_manifest or is_empty:
            yield each


def _stored(store: BoundStore, bucket: ClientPath, info: ContainerInfo, key: str) -> Iterator[_Stored]:
    """Yields the objects and versions of a key, or of all keys for "". Those of kept keys count too."""
    more = {OF_VERSIONS: "true"} if info.has_versions else {}
    for row in store.rows(bucket, key, more=more | ({"end_marker": after_entries(key)} if key else {})):
        name = row["name"]
        is_null = RESERVED not in name and info.has_versions
        yield _Stored(key_of(name), bucket._replace(obj=null_name(name) if is_null else name), row)
    if info.has_kept_keys:
        versions = bucket._replace(container=versions_container(bucket.container or ""))
        for row in store.rows(versions, f"{RESERVED}{key}{RESERVED}" if key else ""):
            if (parsed := parse_version_name(row["name"])) is not None:
                yield _Stored(parsed[0], versions._replace(obj=row["name"]), row)


def _listed(store: BoundStore, name: ClientPath, depth: int) -> Iterator[str]:
    """Yields /container/object for each segment of a static manifest and of its nested ones."""
    state = store.open(name, if_expired=True)
    with closing(state.response):
        is_manifest = state.is_there and "x-static-large-object" in state.headers
        entries = json.loads(state.response.read(_MANIFEST_BYTES_MAX)) if is_manifest else []
    for entry in entries:
        if "name" in entry:
            yield entry["name"]
        if entry.get("sub_slo") and depth:
            container, _, obj = entry["name"].removeprefix("/").partition("/")
            yield from _listed(store, name._replace(container=container, obj=obj), depth - 1)
