"""The fragments of erasure-coded objects, between a proxy or a daemon (>) and an object server (<). Pure.

A version of an object is first *prepared*: its fragment is stored beside the older version, and ordinary requests do
not see it. A *commit* makes it the object, and drops everything older. See doc/formats/fragments.md.

A PUT (object_put.py) or its record (write_records.py) describes the fragment with the headers of fragment_headers().
It commits at once, unless it has this header:

    > X-Backend-No-Commit: True                       prepare only, and send no rows

Each of these requests names a version with X-Timestamp:

    > COMMIT /device/partition/account/container/object      with update targets, as in a PUT
    > X-Object-Sysmeta-Objstore-Write: <identity>            only if the fragment belongs to this write
    > X-Backend-Objstore-Committed: yes                      another drive has committed it, so an ABORT does not count
    > X-Backend-Objstore-Keep-Row: yes                       leave the rows to the updater, instead of update targets
    < 201 committed; 202 superseded by a newer commit or a tombstone; 404 no fragment; 409 aborted, or another write

    > ABORT …       refuse to prepare or commit the version from now on      < 204; 409 if it is committed
    > DISCARD …     remove it, after all primaries have accepted its ABORT   < 204; 409 if it is committed

GET and HEAD return the committed version, unless the request has preferences:

    > X-Backend-Fragment-Preferences: [{"timestamp": "1795238391.60553", "exclude": [0]}, …]

    < X-Backend-Data-Timestamp                        the version in this response

The responses to all of these, and to TIMES, PROMISE and POST, list everything that the drive has of the name:

    < X-Objstore-Versions: 1795238399.00000#2,1795238391.60553#2#d,1795238393.86253#meta      or <timestamp>#ts
"""

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true, title
from objstore.core.http.ranges import ByteSpan
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.core.wire.consistency.times import ReplicaTimes, timestamp_in
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_read import CHANGED, VERSIONS, WRITTEN

COMMIT, ABORT, DISCARD = "COMMIT", "ABORT", "DISCARD"

_PREFIX = "x-object-sysmeta-ec-"
FRAGMENT_INDEX = _PREFIX + "frag-index"
OBJECT_ETAG, OBJECT_LENGTH = _PREFIX + "etag", _PREFIX + "content-length"
SCHEME, SEGMENT_SIZE = _PREFIX + "scheme", _PREFIX + "segment-size"
WRITE_ID = "x-object-sysmeta-objstore-write"
"""Names a write in a COMMIT. For a fragment without it, the object's ETag does."""

NO_COMMIT = "x-backend-no-commit"
PREPARE_ONLY = (title(NO_COMMIT), "True")
HAS_MARKER = "x-backend-objstore-commit-marker"
"""In a replicated record: the sender stores the commit as a record of its own. Digests depend on that form."""
FORCED = "x-backend-objstore-committed"
KEEP_ROW = "x-backend-objstore-keep-row"
PREFERENCES = "x-backend-fragment-preferences"
VERIFIES_SEALS = "x-backend-objstore-verifies-seals"
BY_SEALS = (title(VERIFIES_SEALS), "yes")
"""Tells the server of a GET that the reader verifies each fragment that has a seal."""
OBJECT_RANGE = "x-backend-objstore-object-range"
"""In a GET, a range of the object. A response that repeats it has the archive's slice of it (erasure/slices.py)."""
SSYNC_INDEX = "x-backend-ssync-frag-index"

INDEX_MAX = 255
"""A code over bytes has at most 256 fragments."""
_POSTED, _DELETED = "meta", "ts"
_NO_INDEX = "-"
_COMMITTED_INDEX = re.compile(r"#\d+#d")
_SETTLED = re.compile(rf"[^#,]+#(,[^#,]+#{_POSTED})?\Z")
_WITH_OBJECT = (200, 206)
_MD5 = re.compile(r"[0-9a-f]{32}\Z")


class Fragment(NamedTuple):
    """The fragment archive with one index, of the version of an object that has this timestamp."""

    timestamp: Timestamp
    index: int  # type: ignore[assignment]  # It hides tuple.index().
    is_committed: bool = True


class CommitResult(Enum):
    """The outcome of a commit on one drive. The value is the status of the response."""

    COMMITTED = 201
    SUPERSEDED = 202
    MISSING = 404
    REFUSED = 409


class FragmentVersions(NamedTuple):
    """Everything that one drive has of a name.

    fragments: Newest first, and within a version by descending index. At most one version is committed, and it is the
    oldest.
    deleted: The timestamp of the tombstone. If there is one, no version is committed.
    posted: The timestamp of the last POST.
    """

    fragments: tuple[Fragment, ...] = ()
    deleted: Timestamp | None = None
    posted: Timestamp | None = None

    @property
    def committed(self) -> Timestamp | None:
        fragments = self.fragments
        return fragments[-1].timestamp if fragments and fragments[-1].is_committed else None

    @property
    def prepared(self) -> list[Timestamp]:
        """The versions that are not committed, newest first."""
        return list(dict.fromkeys(each.timestamp for each in self.fragments if not each.is_committed))

    @property
    def times(self) -> ReplicaTimes:
        """The version of the replica, without what is only prepared."""
        committed = self.committed
        if committed is None:
            return ReplicaTimes(self.deleted or ZERO, self.deleted or ZERO, False)
        return ReplicaTimes(committed, max(committed, self.posted or ZERO), True)

    @property
    def latest(self) -> Timestamp:
        """The newest timestamp of any kind, or ZERO."""
        return max(self.times.touched, self.fragments[0].timestamp if self.fragments else ZERO)

    def indexes(self, timestamp: Timestamp) -> list[int]:
        return [each.index for each in self.fragments if each.timestamp == timestamp]

    def select(self, preferences: Sequence[Preference]) -> Fragment | None:
        """Returns the first preferred fragment, or else one of the newest version that no preference names."""
        for timestamp, excluded in preferences:
            for fragment in self.fragments:
                if fragment.timestamp == timestamp and fragment.index not in excluded:
                    return fragment
        named = {each.timestamp for each in preferences}
        return next((each for each in self.fragments if each.timestamp not in named), None)

    def headers(self) -> dict[str, str]:
        """Returns X-Objstore-Versions, or {} if the drive has nothing."""
        items = [f"{at.internal}#{index}{'#d' if is_committed else ''}" for at, index, is_committed in self.fragments]
        if self.deleted:
            items.append(f"{self.deleted.internal}#{_DELETED}")
        if self.posted:
            items.append(f"{self.posted.internal}#{_POSTED}")
        return {VERSIONS: ",".join(items)} if items else {}

    @classmethod
    def of(cls, status: int, headers: Mapping[str, str]) -> FragmentVersions:
        """Parses a response. Raises ValueError."""
        try:
            text = headers.get(VERSIONS)
            return cls._without_fragments(status, headers) if text is None else cls._parse(text)
        except InvalidTimestamp as error:
            raise ValueError(f"invalid list of fragments: {error}") from None

    @classmethod
    def _parse(cls, text: str) -> FragmentVersions:
        fragments, others = [], {}
        for item in text.split(","):
            at, kind, *flag = item.split("#")
            if kind in (_DELETED, _POSTED):
                others[kind] = Timestamp.parse(at)
            else:
                fragments.append(Fragment(Timestamp.parse(at), int(kind), bool(flag)))
        return cls(tuple(fragments), others.get(_DELETED), others.get(_POSTED))

    @classmethod
    def _without_fragments(cls, status: int, headers: Mapping[str, str]) -> FragmentVersions:
        if WRITTEN in headers and status in _WITH_OBJECT:
            raise ValueError("the response has an object, but lists no fragments")
        changed = timestamp_in(headers, CHANGED)
        return cls(deleted=changed if status == CommitResult.MISSING.value and changed.is_set() else None)


class Preference(NamedTuple):
    """A version that a reader wants, and the indexes of it that the reader does not want."""

    timestamp: Timestamp
    exclude: Collection[int] = ()


def lists_prepared(headers: Mapping[str, str]) -> bool:
    """Returns whether the X-Objstore-Versions of a response names a prepared fragment."""
    return any(item.count("#") == 1 and item[-1].isdigit() for item in headers.get(VERSIONS, "").split(","))


def are_settled(responses: Sequence[Mapping[str, str]]) -> bool:
    """Returns whether all responses list the same committed version with the same POST, and nothing else."""
    listed = {_COMMITTED_INDEX.sub("#", headers.get(VERSIONS, ""), 1) for headers in responses}
    return len(listed) == 1 and _SETTLED.match(listed.pop()) is not None


def range_text(span: ByteSpan) -> str:
    """Returns the OBJECT_RANGE of a response."""
    return f"bytes={span.start}-{span.stop - 1}"


def preferences_header(preferences: Iterable[Preference]) -> tuple[str, str]:
    items = [{"timestamp": at.internal, "exclude": sorted(excluded)} for at, excluded in preferences]
    return title(PREFERENCES), json.dumps(items)


def preferences_in(header: Header) -> list[Preference] | None:
    """Returns the preferences of a request, or None if it wants the committed version. Raises BadRequest."""
    text = header(PREFERENCES)
    if text is None:
        return None
    try:
        return [Preference(Timestamp.parse(each["timestamp"]), set(each["exclude"])) for each in json.loads(text)]
    except ValueError, InvalidTimestamp, AttributeError, KeyError, TypeError, RecursionError:
        raise BadRequest(
            f'{title(PREFERENCES)} is {text[:80]!r}; expected a JSON list of {{"timestamp": …, "exclude": […]}}'
        ) from None


def fragment_headers(index: int, etag: str, size: int, scheme: str, segment_size: int) -> dict[str, str]:
    """Returns the metadata of a fragment. etag and size are the object's; scheme is like "isa_l_rs_cauchy 4+2"."""
    return {
        OBJECT_ETAG: etag,
        OBJECT_LENGTH: str(size),
        FRAGMENT_INDEX: str(index),
        SCHEME: scheme,
        SEGMENT_SIZE: str(segment_size),
    }


def is_fragment_header(name: str) -> bool:
    """Returns whether a header, named in lower case, describes the fragment and not the object."""
    return name.startswith(_PREFIX) or name == WRITE_ID


def commit_token(headers: Mapping[str, str]) -> str:
    """Returns the value with which a COMMIT can name the write of a fragment."""
    return headers.get(WRITE_ID) or headers.get(OBJECT_ETAG, "")


def identity_query(timestamp: Timestamp) -> list[tuple[str, str]]:
    """Returns the headers of a HEAD that finds this version, even if it is only prepared or has expired."""
    return [preferences_header([Preference(timestamp)]), ("X-Backend-Replication", "True")]


def parse_index(name: str, text: str | None) -> int:
    """Parses the fragment index in the header with this name. Raises BadRequest."""
    if text is None or not (text.isascii() and text.isdigit() and len(text) <= 3 and int(text) <= INDEX_MAX):
        raise BadRequest(f"{title(name)} is {text!r:.40}; expected a fragment index from 0 to {INDEX_MAX}")
    return int(text)


def fragment_of(timestamp: Timestamp, headers: Mapping[str, str], *, is_committed: bool) -> Fragment:
    """Returns the fragment that the metadata of a PUT describes. Raises BadRequest if it is incomplete."""
    length = headers.get(OBJECT_LENGTH, "")
    if not headers.get(OBJECT_ETAG) or not (length.isascii() and length.isdigit() and len(length) < 19):
        raise BadRequest(f"a fragment needs {title(OBJECT_ETAG)} and {title(OBJECT_LENGTH)}")
    return Fragment(timestamp, parse_index(FRAGMENT_INDEX, headers.get(FRAGMENT_INDEX)), is_committed)


def is_prepare_only(header: Header) -> bool:
    return is_true(header(NO_COMMIT))


def commit_headers(
    timestamp: Timestamp, identity: str | None = None, *, is_forced: bool = False, keeps_row: bool = False
) -> list[tuple[str, str]]:
    """Returns the headers of a COMMIT. ABORT and DISCARD need only the first."""
    found = [("X-Timestamp", timestamp.internal)]
    if identity:
        found.append((title(WRITE_ID), identity))
    return found + [(title(name), "yes") for name, is_set in ((FORCED, is_forced), (KEEP_ROW, keeps_row)) if is_set]


def join_digest(digests: Mapping[int | None, str]) -> str:
    """Returns the hash of a suffix as one text, given its hash for each index, and for None that of everything else.

    Without fragments, the text is just that last hash, as on a replicated policy. Raises ValueError.
    """
    for index, digest in digests.items():
        if not ((index is None or type(index) is int) and isinstance(digest, str) and _MD5.match(digest)):
            raise ValueError(f"not the hash of a fragment index: {index!r:.20}: {digest!r:.80}")
    if digests.keys() == {None}:
        return digests[None]
    return ",".join(sorted(f"{_NO_INDEX if index is None else index}:{digest}" for index, digest in digests.items()))


def split_digest(text: str) -> dict[int | None, str]:
    """The inverse of join_digest()."""
    if ":" not in text:
        return {None: text} if text else {}
    pairs = (item.split(":") for item in text.split(","))
    return {None if index == _NO_INDEX else int(index): digest for index, digest in pairs}
