"""The records of what was written under one key of a target that assigns its own ids. See doc/formats/copies.md."""

import hashlib
import json
from collections.abc import Iterable
from dataclasses import asdict, dataclass, field

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.version import MARKER, ObjectVersion

ANNOUNCED, SUPERSEDED = "", "-"


@dataclass(slots=True, eq=False)
class CopyRecord:
    """One write. The records of a key are kept in the order of the writes.

    source_id, ticks: The id and the time of the version in the source.
    digest: The result of digest_of(), or '' if the copy must be written again.
    etag: The ETag in the target's listing, or MARKER.
    id: The id in the target. It is ANNOUNCED until the target has acknowledged the write, and SUPERSEDED if a target
        without versions has a newer version instead.
    attributes: The tags and the lock that were written, as in s3/attributes.py.
    unconfirmed: The attribute whose change the target has not acknowledged, or ''.
    twins: While the write is only announced, the ids of the versions that had the same ETag before it.
    upload: The id of a multipart upload that may still be open.
    """

    source_id: str
    ticks: int
    digest: str
    etag: str
    id: str = ANNOUNCED
    attributes: dict[str, str] = field(default_factory=dict)
    unconfirmed: str = ""
    twins: list[str] = field(default_factory=list)
    upload: str = ""

    @property
    def is_marker(self) -> bool:
        return self.etag == MARKER

    @property
    def is_stored(self) -> bool:
        return self.id not in (ANNOUNCED, SUPERSEDED)

    def is_of(self, version: ObjectVersion) -> bool:
        return (self.source_id, self.ticks) == (version.id, version.time.ticks)


def digest_of(version: ObjectVersion) -> str:
    """Returns a digest of what the Swift API can change in a version, but S3 only by writing a new one."""
    text = json.dumps([dict(version.headers), dict(version.metadata)], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def dump_records(records: Iterable[CopyRecord]) -> str:
    always = ("source_id", "ticks", "digest", "etag")
    rows = [{name: value for name, value in asdict(each).items() if value or name in always} for each in records]
    return json.dumps(rows, separators=(",", ":")) if rows else ""


def load_records(text: str) -> list[CopyRecord]:
    """Raises NotCopyable."""
    try:
        return [CopyRecord(**row) for row in json.loads(text or "[]")]
    except ValueError, TypeError:
        raise NotCopyable("the records of the key's copies have a format that this release does not know") from None
