"""Another objstore cluster as a Target. It merges versions in any order, so nothing is recorded about it.

Small versions travel in batches with their bodies. A large one is first offered without its body, and is streamed only
if the target lacks it. The target keeps the parts that it has received, so an interrupted transfer resumes.
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from objstore.client.copying.peer_messages import (
    BATCH_BYTES_MAX,
    ENTRIES_MAX,
    KNOWS_IMPORTED_IDS,
    LIST_BYTES_MAX,
    MISSING,
    SUBRESOURCE,
    ReplicaEntry,
    encode_entry,
    list_digest,
)
from objstore.client.copying.s3.listing import listing_of
from objstore.client.copying.stores import ChangeResult, Outcome, Source, SourceUnavailable, TargetFacts
from objstore.client.copying.version import ListedObject, ObjectVersion, VersionKind
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody, ReplayableBody
from objstore.client.s3 import S3Client
from objstore.core.imported_ids import OWN_IDS
from objstore.http.status import HTTPStatus
from objstore.runtime.concurrency.bounded_map import bounded_map

_INLINE_BYTES_MAX = 1 << 17
_CONCURRENCY = 4
_OF_OTHER_STORES = (HTTPStatus.BAD_REQUEST, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED)


def peer_facts(s3: S3Client, bucket: str) -> TargetFacts | None:
    """Returns the facts of a bucket that can merge replicas, or None for any other store. Raises ClientError."""
    try:
        content = _facts_of(s3, bucket)
        return TargetFacts(bool(content["versions"]), bool(content["lock"]), keeps_ids=True)
    except RequestRefused as error:
        if error.status not in _OF_OTHER_STORES:
            raise
    except ValueError, KeyError, TypeError:
        pass
    return None


def _facts_of(s3: S3Client, bucket: str) -> Mapping[str, Any]:
    """Raises ClientError, or ValueError for another store, which ignores the subresource and lists the bucket."""
    content = json.loads(s3.request("GET", bucket, {SUBRESOURCE: "", "max-keys": "0"}).body)
    if not isinstance(content, dict):
        raise ValueError("the response is invalid")
    return content


class PeerTarget:
    """See Target. Only request(), stream() and the session's close() of `s3` are used."""

    def __init__(self, s3: S3Client, bucket: str) -> None:
        self._s3 = s3
        self._bucket = bucket

    def check(self) -> TargetFacts:
        facts = peer_facts(self._s3, self._bucket)
        if facts is None:
            raise ClientError(f"{self._bucket}: the target is not an objstore cluster that accepts replicas")
        return facts

    def apply(self, changes: Sequence[ObjectVersion], source: Source) -> list[ChangeResult]:
        if any(each.imported_id for each in changes):
            try:
                if not _facts_of(self._s3, self._bucket).get(KNOWS_IMPORTED_IDS):
                    changes = [replace(each, imported_id="") for each in changes]
            except (ClientError, OSError, ValueError) as error:
                return [_unavailable(str(error))] * len(changes)
        prepared = bounded_map(_CONCURRENCY, partial(_prepared, source), changes)
        sent = [each for each in prepared if isinstance(each, _Message)]
        replies = (reply for batch in bounded_map(_CONCURRENCY, self._send, list(_batches(sent))) for reply in batch)
        outcomes = [next(replies) if isinstance(each, _Message) else each for each in prepared]

        def completed(index: int) -> ChangeResult:
            outcome = outcomes[index]
            if isinstance(outcome, int):
                entry = ReplicaEntry(changes[index], outcome)
                outcome = self._send([_Message(encode_entry(entry), _Streamed(source, entry))])[0]
            return _unavailable("the target has discarded the parts") if isinstance(outcome, int) else outcome

        return bounded_map(_CONCURRENCY, completed, range(len(changes)))

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]:
        return listing_of(self._s3, self._bucket, prefix, after, is_versioned=True, headers=OWN_IDS)

    def close(self) -> None:
        self._s3.account.session.close()

    def _send(self, messages: Sequence[_Message]) -> Sequence[ChangeResult | int]:
        """Returns the result of each entry, or the offset from which the target needs its body."""
        text = b"[" + b",".join(each.entry for each in messages) + b"]"
        body = _Joined([BytesBody(text), *(each.body for each in messages)])
        try:
            with closing(self._s3.stream("POST", self._bucket, {SUBRESOURCE: list_digest(text)}, body)) as response:
                response.load()
            results = [_result(each) for each in json.loads(response.body)]
        except (ClientError, OSError) as error:
            return [_unavailable(str(error))] * len(messages)
        except ValueError, KeyError, TypeError:
            results = []
        return results if len(results) == len(messages) else [_unavailable("the response is invalid")] * len(messages)


@dataclass(frozen=True, slots=True)
class _Message:
    entry: bytes
    body: ReplayableBody


@dataclass(frozen=True, slots=True)
class _Joined:
    bodies: Sequence[ReplayableBody]

    @property
    def size(self) -> int:
        return sum(body.size for body in self.bodies)

    def pieces(self) -> Iterable[bytes]:
        pieces = (piece for body in self.bodies for piece in body.pieces())
        return (b"".join(pieces),) if self.size <= _INLINE_BYTES_MAX or len(self.bodies) > 2 else pieces


@dataclass(frozen=True, slots=True)
class _Streamed:
    source: Source
    entry: ReplicaEntry

    @property
    def size(self) -> int:
        return self.entry.body_bytes

    def pieces(self) -> Iterator[bytes]:
        if self.size:
            version = self.entry.version
            with self.source.open(version, range(version.size_bytes - self.size, version.size_bytes)) as pieces:
                yield from pieces


def _prepared(source: Source, version: ObjectVersion) -> _Message | ChangeResult:
    """Returns the first message for a version, which has its body if that is small."""
    is_inline = version.kind is VersionKind.OBJECT and version.size_bytes <= _INLINE_BYTES_MAX and not version.is_update
    entry = ReplicaEntry(version, 0 if is_inline else None)
    try:
        return _Message(encode_entry(entry), BytesBody(b"".join(_Streamed(source, entry).pieces())))
    except SourceUnavailable as error:
        return _unavailable(str(error))


def _batches(messages: Sequence[_Message]) -> Iterator[Sequence[_Message]]:
    start = size_bytes = 0
    for index, message in enumerate(messages):
        own_bytes = len(message.entry) + 2 + message.body.size
        size_bytes += own_bytes
        if index > start and (index - start == ENTRIES_MAX or size_bytes > min(BATCH_BYTES_MAX, LIST_BYTES_MAX)):
            yield messages[start:index]
            start, size_bytes = index, own_bytes
    if messages:
        yield messages[start:]


def _result(item: Mapping[str, Any]) -> ChangeResult | int:
    if item["outcome"] == MISSING:
        return int(item["offset"])
    return ChangeResult(Outcome(item["outcome"]), " ".join(str(item.get("reason", "")).split())[:500])


def _unavailable(reason: str) -> ChangeResult:
    return ChangeResult(Outcome.UNAVAILABLE, reason)
