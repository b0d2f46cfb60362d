"""Lines of the audit log as entries of an event target's queue (event_queue.py).

An entry has the content type AUDIT_BATCH. Its etag column holds {"lines": TEXT}, where the text is a batch of JSON
lines, compressed with zlib and encoded in Base64.
"""

import base64
import json
import zlib
from collections.abc import Sequence

from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.event_queue import AUDIT_BATCH, EVENTS_ACCOUNT, queue_of

BATCH_LINES = 150
_PACKED_MAX = 12_000
"""Larger batches are split, so that a listing of 5,000 entries stays below the limit for one response."""


def packed_batches(data: bytes) -> list[str]:
    """Splits whole lines into batches, and packs each."""
    lines = data.splitlines(keepends=True)
    return [text for start in range(0, len(lines), BATCH_LINES) for text in _packed(lines[start : start + BATCH_LINES])]


def _packed(lines: Sequence[bytes]) -> list[str]:
    text, half = base64.b64encode(zlib.compress(b"".join(lines), 1)).decode(), len(lines) // 2
    return [text] if len(text) <= _PACKED_MAX or not half else [*_packed(lines[:half]), *_packed(lines[half:])]


def audit_rows(target: str, batches: Sequence[str], now: Timestamp, unique: str) -> list[ContainerUpdate]:
    """Returns the entries of packed batches, whose names are in the order of the batches."""
    queue, at = queue_of(target), Timestamp(now.ticks + 2)
    named = ((f"{now.normal}-{unique}{index:05d}", json.dumps({"lines": text})) for index, text in enumerate(batches))
    return [ContainerUpdate("PUT", EVENTS_ACCOUNT, queue, name, 0, at, 0, AUDIT_BATCH, text) for name, text in named]


def unpacked_batch(content: str) -> bytes | None:
    """Returns the lines in an entry's etag column, or None if they cannot be read."""
    try:
        return zlib.decompress(base64.b64decode(json.loads(content)["lines"]))
    except ValueError, KeyError, TypeError, zlib.error:
        return None
