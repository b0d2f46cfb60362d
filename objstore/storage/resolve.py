"""The pure rules that select the live files of a hash directory from their names.

Every decision of a reader, writer, hasher or auditor about an object starts from this live set. An engine that has
no file for each write uses the same names for its records, so that replicas agree whatever their engine.

    1402464677.04188.data                the object's body and metadata
    1402464690.00000.meta                the user metadata of a later POST
    1402464690.00000-385e.meta           the same, with the time of its content type (here 0x385e ticks earlier)
    1402464700.00000.ts                  a tombstone: the object was deleted at that time
    .1402464677.04188.data.<32 hex>      overflow of the .data's metadata (doc/decisions/0004-large-metadata.md)
    .1402464677.04188.data.blocks        overflow of its block checksums (files/checksums.py)

An erasure-coded object has fragments instead of a .data file (doc/formats/fragments.md):

    1402464677.04188#2.data              the prepared fragment with index 2; it supersedes nothing
    1402464677.04188#2#d.data            the same after its commit, which also commits the other indexes of its version
    1402464677.04188.durable             a commit marker, which commits the fragments of its version

The newest write wins, regardless of the order of arrival. Two replicas with the same names agree on the live set, and
adding an obsolete name changes nothing. Timestamps are compared by value, including their offsets.

Names of any other form are left alone and reported as unexpected. They include rsync's temporary files, and
fragments beside a whole body. See doc/formats/objects.md.
"""

import re
from collections.abc import Iterable
from functools import lru_cache
from hashlib import md5
from typing import NamedTuple

from objstore.core.timestamp import InvalidTimestamp, Timestamp, decode_meta_name, encode_meta_name
from objstore.core.wire.fragments import Fragment, FragmentVersions, join_digest

DATA = ".data"
META = ".meta"
TOMBSTONE = ".ts"
DURABLE = ".durable"
_COMMITTED = "#d" + DATA
_FRAGMENT = "#"
"""The kind of a fragment, in place of a suffix."""

_STEM = r"[0-9]{10}\.[0-9]{5}(?:_[0-9a-f]{1,16})?"
_FILE = re.compile(rf"({_STEM}(?:[+-][0-9a-f]+)?)(\.data|\.meta|\.ts|\.durable)\Z")
_INDEX = r"0|[1-9][0-9]{0,2}"
_FRAGMENT_FILE = re.compile(rf"({_STEM})#({_INDEX})(?:#d)?\.data\Z")
BLOCKS = "blocks"
_SIDE = rf"(?:[0-9a-f]{{32}}|{BLOCKS})"
_OVERFLOW = re.compile(rf"\.({_STEM}(?:[+-][0-9a-f]+|#(?:{_INDEX})(?:#d)?)?\.(?:data|meta|ts))\.{_SIDE}\Z")
_RSYNC_TEMPORARY = re.compile(r"\..+\.[0-9A-Za-z_]{6}\Z")
_FEW_NAMES = 6


class ObjectFile(NamedTuple):
    """One file of a hash directory.

    `content_type` is the time at which a .meta's content type was set, if it has one.
    """

    name: str
    timestamp: Timestamp
    content_type: Timestamp | None = None
    fragment_index: int | None = None


class LiveSet(NamedTuple):
    """The live files of a hash directory, and the classification of its other names.

    data: The live .data file. Of fragments, it is the committed one with the highest index.
    meta: The live .meta file. If its data has not arrived yet, it is kept but not served.
    content_type_meta: A second, older .meta file that is kept because its content type is newer than that of `meta`.
    tombstone: The live tombstone. If there is one, `data` is None.
    """

    data: ObjectFile | None
    meta: ObjectFile | None
    content_type_meta: ObjectFile | None
    tombstone: ObjectFile | None
    obsolete: tuple[str, ...]
    """The superseded names and their overflow files, in the order of removal: owners first."""
    unexpected: tuple[str, ...]
    """The unrecognized names. They include overflow files whose owner is missing."""
    fragments: tuple[ObjectFile, ...] = ()
    """The committed fragments and all newer ones: newest first, and within a version by descending index."""
    markers: tuple[ObjectFile, ...] = ()
    """The live commit markers. One whose fragment has not arrived yet is kept, but has no effect."""

    @property
    def timestamp(self) -> Timestamp | None:
        """The time of the object's last change: that of its .meta, or else that of its data or tombstone."""
        last = (self.meta or self.data) if self.data else self.tombstone
        return last.timestamp if last else None

    @property
    def content_type(self) -> Timestamp | None:
        """The time at which a live POST set the content type, or None if the type of the PUT applies."""
        source = self.content_type_meta or self.meta
        set_at = source.content_type if source else None
        if set_at is None or (self.data is not None and set_at <= self.data.timestamp):
            return None
        return set_at

    @property
    def names(self) -> tuple[str, ...]:
        """The names of the live files."""
        files = (*(self.fragments or (self.data,)), *self.markers, self.meta, self.content_type_meta, self.tombstone)
        return tuple(file.name for file in files if file is not None)

    @property
    def visible_names(self) -> tuple[str, ...]:
        """Names that change exactly when the object does. They omit prepared fragments and fragment indexes."""
        if not self.fragments and not self.markers:
            return self.names
        data = None if self.data is None else self.data._replace(name=data_name(self.data.timestamp))
        return self._replace(data=data, fragments=(), markers=()).names


NOTHING = LiveSet(None, None, None, None, (), ())


def data_name(timestamp: Timestamp, fragment: Fragment | None = None) -> str:
    if fragment is None:
        return timestamp.internal + DATA
    return f"{timestamp.internal}#{fragment.index}{_COMMITTED if fragment.is_committed else DATA}"


def committed_name(prepared: str) -> str:
    """Returns the name that a prepared fragment gets by its commit."""
    return prepared.removesuffix(DATA) + _COMMITTED


def is_marked_committed(name: str) -> bool:
    return name.endswith(_COMMITTED)


def marker_name(timestamp: Timestamp) -> str:
    return timestamp.internal + DURABLE


def meta_name(timestamp: Timestamp, content_type: Timestamp | None) -> str:
    return encode_meta_name(timestamp, content_type) + META


def tombstone_name(timestamp: Timestamp) -> str:
    return timestamp.internal + TOMBSTONE


def overflow_name(owner: str, checksum: str) -> str:
    """Returns the name of the overflow file of `owner`, for the metadata whose MD5 is `checksum`, or for BLOCKS."""
    return f".{owner}.{checksum}"


def is_rsync_temporary(name: str) -> bool:
    """Returns whether a name has the form that an interrupted rsync leaves behind: .name.XXXXXX."""
    return _RSYNC_TEMPORARY.match(name) is not None


def overflow_owner(name: str) -> str | None:
    """Returns the name of the file that an overflow file belongs to, or None for any other name."""
    matched = _OVERFLOW.match(name)
    return None if matched is None else matched[1]


def resolve(names: Iterable[str]) -> LiveSet:
    """Returns the live set for the names in one hash directory, which may be in any order. Never raises."""
    names = tuple(names)
    if len(names) == 1 and names[0].endswith(DATA):
        return _lone_data(names[0])
    if len(names) == 2 and names[1].endswith(DURABLE):
        return _with_marker(names)
    if len(names) <= _FEW_NAMES:
        return _few(tuple(sorted(names))) if names else NOTHING
    return _resolve(names)


@lru_cache(maxsize=256)
def _few(names: tuple[str, ...]) -> LiveSet:
    """Resolves sorted names. This is cached, because an overwrite or a POST resolves the same names several times."""
    return _resolve(names)


@lru_cache(maxsize=1024)
def _lone_data(name: str) -> LiveSet:
    """Resolves a single .data file. This is cached, because it is the usual case and hot objects are read often."""
    kind, file = _parse(name)
    if kind == _FRAGMENT and file is not None:
        return LiveSet(file if is_marked_committed(name) else None, None, None, None, (), (), (file,))
    return LiveSet(file, None, None, None, (), ()) if kind == DATA else _resolve((name,))


def _with_marker(names: tuple[str, str]) -> LiveSet:
    """Resolves a fragment and its commit marker, which is the usual case on a packed, erasure-coded policy."""
    matched, (_, marker) = _FRAGMENT_FILE.match(names[0]), _parse(names[1])
    if matched and marker and marker.name == matched[1] + DURABLE and not is_marked_committed(names[0]):
        file = ObjectFile(names[0], marker.timestamp, None, int(matched[2]))
        return LiveSet(file, None, None, None, (), (), (file,), (marker,))
    return _resolve(names)


def _resolve(names: Iterable[str]) -> LiveSet:
    kinds: dict[str, list[ObjectFile]] = {DATA: [], META: [], TOMBSTONE: [], _FRAGMENT: [], DURABLE: []}
    overflow: list[tuple[str, str]] = []
    unexpected: list[str] = []
    for name in names:
        kind, file = _parse(name)
        if file is not None:
            kinds[kind].append(file)
        elif (owner := overflow_owner(name)) is not None:
            overflow.append((owner, name))
        else:
            unexpected.append(name)
    return _decide(kinds, overflow, unexpected)


@lru_cache(maxsize=1024)
def _parse(name: str) -> tuple[str, ObjectFile | None]:
    matched = _FILE.match(name) or _FRAGMENT_FILE.match(name)
    if matched is None:
        return "", None
    stem, kind = matched.groups()
    try:
        if matched.re is _FRAGMENT_FILE:
            return _FRAGMENT, ObjectFile(name, Timestamp.parse(stem), None, int(kind))
        if kind == META:
            return kind, ObjectFile(name, *decode_meta_name(stem))
        return kind, ObjectFile(name, Timestamp.parse(stem))
    except InvalidTimestamp:
        return "", None


def _decide(kinds: dict[str, list[ObjectFile]], overflow: list[tuple[str, str]], unexpected: list[str]) -> LiveSet:
    # 1. The newest tombstone supersedes every file that is not newer, including other tombstones.
    tombstone = _newest(kinds[TOMBSTONE])
    # 2. The newest remaining data supersedes the tombstones and POSTs that are not newer.
    data = _newest(kinds[DATA])
    has_fragments = kinds[_FRAGMENT] or kinds[DURABLE]
    if has_fragments and data is not None:
        unexpected += [file.name for kind in (_FRAGMENT, DURABLE) for file in kinds.pop(kind)]
        has_fragments = []
    elif has_fragments:
        data = _newest_committed(kinds[_FRAGMENT], kinds[DURABLE])
    if data and tombstone:
        data, tombstone = (data, None) if data.timestamp > tombstone.timestamp else (None, tombstone)
    floor = data or tombstone
    # 3. Of the later POSTs, the newest is live. A second one is live if its content type is newer.
    meta = content_type_meta = None
    if kinds[META]:
        metas = [file for file in kinds[META] if floor is None or file.timestamp > floor.timestamp]
        meta = max(metas, key=_meta_order, default=None)
        content_type_meta = _newer_content_type(metas, meta, floor)

    # 4. The committed version and all newer ones are live.
    fragments, markers = _live_fragments(kinds, data, tombstone) if has_fragments else ((), ())

    kept = (data, meta, content_type_meta, tombstone, *fragments, *markers)
    obsolete = [file.name for files in kinds.values() for file in files if file not in kept]
    superseded = set(obsolete)
    for owner, name in overflow:
        if owner in superseded:
            obsolete.append(name)
        elif not any(file and file.name == owner for file in kept):
            unexpected.append(name)
    return LiveSet(data, meta, content_type_meta, tombstone, tuple(obsolete), tuple(unexpected), fragments, markers)


def _newest_committed(fragments: list[ObjectFile], markers: list[ObjectFile]) -> ObjectFile | None:
    committed = {file.timestamp for file in (*markers, *(each for each in fragments if is_marked_committed(each.name)))}
    return max((file for file in fragments if file.timestamp in committed), key=_fragment_order, default=None)


def _live_fragments(
    kinds: dict[str, list[ObjectFile]], data: ObjectFile | None, tombstone: ObjectFile | None
) -> tuple[tuple[ObjectFile, ...], tuple[ObjectFile, ...]]:
    """Returns the live fragments and markers. A marker is obsolete if the names of all its fragments say the same."""

    def is_live(file: ObjectFile) -> bool:
        return file.timestamp >= data.timestamp if data else tombstone is None or file.timestamp > tombstone.timestamp

    ordered = sorted(filter(is_live, kinds[_FRAGMENT]), key=_fragment_order)
    fragments = tuple(reversed({(file.timestamp, file.fragment_index): file for file in ordered}.values()))
    redundant = {file.timestamp for file in fragments}
    redundant -= {file.timestamp for file in fragments if not is_marked_committed(file.name)}
    markers = sorted(file for file in kinds[DURABLE] if is_live(file) and file.timestamp not in redundant)
    return fragments, tuple(markers)


def _fragment_order(file: ObjectFile) -> tuple[Timestamp, int, bool, str]:
    return file.timestamp, file.fragment_index or 0, is_marked_committed(file.name), file.name


def _newest(files: list[ObjectFile]) -> ObjectFile | None:
    if len(files) < 2:
        return files[0] if files else None
    return max(files, key=lambda file: (file.timestamp, file.name), default=None)


def _meta_order(file: ObjectFile) -> tuple[Timestamp, Timestamp, str]:
    """Returns the sort key of a POST: its timestamp, with ties broken by the newer content type."""
    return file.timestamp, file.content_type or _NEVER, file.name


def _newer_content_type(
    metas: list[ObjectFile], meta: ObjectFile | None, floor: ObjectFile | None
) -> ObjectFile | None:
    """Returns the POST whose content type is newer than that of `meta`, and than the data or the tombstone."""
    if meta is None:
        return None
    best = max(metas, key=lambda file: (file.content_type or _NEVER, *_meta_order(file)))
    replaced = max(meta.content_type or _NEVER, floor.timestamp if floor else _NEVER)
    return best if (best.content_type or _NEVER) > replaced else None


_NEVER = Timestamp(0)


def versions_of(live: LiveSet) -> FragmentVersions:
    """Returns what a drive with this live set reports about an erasure-coded object."""
    committed = live.data.timestamp if live.data else None
    return FragmentVersions(
        tuple(
            [Fragment(each.timestamp, each.fragment_index or 0, each.timestamp == committed) for each in live.fragments]
        ),
        live.tombstone.timestamp if live.tombstone else None,
        live.meta.timestamp if live.meta else None,
    )


def suffix_hash(live_sets: Iterable[LiveSet]) -> str:
    """Returns the hash of a suffix, given its objects in the order of their hashes, or "" if none of them counts.

    Fragments have a separate hash for each index (wire.fragments.join_digest).
    """
    parts: dict[int | None, list[str]] = {None: []}
    for live in live_sets:
        parts[None] += hash_parts(live)
        for file in live.fragments:
            parts.setdefault(file.fragment_index, []).append(file.timestamp.internal)
    return join_digest(
        {
            index: md5("".join(texts).encode(), usedforsecurity=False).hexdigest()
            for index, texts in parts.items()
            if texts
        }
    )


def hash_parts(live: LiveSet) -> list[str]:
    """Returns what one hash directory contributes to its suffix hash: the live timestamps and file types, in order.

    A POST without data is never served and does not count. It is left behind on a replica that accepted the POST before
    it received an older DELETE.
    """
    if live.data is None:
        return [live.tombstone.timestamp.internal + TOMBSTONE] if live.tombstone is not None else []
    parts = [live.meta.timestamp.internal + META] if live.meta is not None else []
    parts.append(live.data.timestamp.internal + (DURABLE if live.fragments else DATA))
    if live.content_type is not None:
        parts.append(live.content_type.internal + "_ctype")
    return parts
