"""Streams one body into an S3 store, and verifies it before it becomes visible.

The source's ETag is the proof where it is an MD5, or the MD5 of the parts' MD5s. Where it is not, as with SSE-KMS in
other stores, the body is read twice and the digests must agree.

Every request has the MD5 of its body. AWS refuses an object with a lock otherwise, and each of its parts.
"""

import base64
import hashlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, Protocol

from objstore.client.copying.bodies import OpenSpan, RelayedBody, digested
from objstore.client.copying.errors import DAMAGED, NotCopyable
from objstore.client.copying.s3.parts import PartLayout
from objstore.client.copying.version import StoredCopy
from objstore.client.errors import ClientError
from objstore.client.exchange import ReplayableBody
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus

ENCRYPTION, VERSION_ID = "x-amz-server-side-encryption", "x-amz-version-id"
SINGLE_BYTES_MAX = 5 << 30
CHECKSUMS = ("crc32", "crc32c", "crc64nvme", "sha1", "sha256")
"""The algorithms that most stores accept."""


class ConcurrentMap(Protocol):
    def __call__[T, R](self, items: Sequence[T], do: Callable[[T], R], /) -> list[R]: ...


class PartSource(NamedTuple):
    """The parts of a version.

    etag: The source's ETag. With an exact layout, another result means that the body is damaged.
    each: Runs the work on the parts.
    md5s: Those that the source has stored, by range.
    """

    layout: PartLayout
    etag: str
    open: OpenSpan
    each: ConcurrentMap
    md5s: Mapping[range, str] = frozendict()


class _SentPart(NamedTuple):
    md5: str
    size_bytes: int
    etag: str
    is_reread: bool


@dataclass(frozen=True, slots=True)
class S3Upload:
    """The write of one version. All methods raise ClientError.

    headers: The attributes of the version.
    announce: Is called with the version's ETag before the request that makes the version visible.
    conditions: Further headers of that request.
    """

    s3: S3Client
    path: str
    headers: Mapping[str, str]
    announce: Callable[[str], None]
    conditions: Mapping[str, str] = field(default_factory=dict)

    def put(self, body: RelayedBody, md5: str, checksum: Mapping[str, str]) -> StoredCopy:
        """Stores a body with one request. The store verifies it. `checksum` has at most one header."""
        self.announce(md5)
        stored = self._send({}, body, md5, {**self.headers, **self.conditions, **checksum}, NotCopyable(DAMAGED))
        return StoredCopy(stored.get(VERSION_ID, ""), stored.get("etag", md5).strip('"'))

    def put_parts(self, source: PartSource, note_upload: Callable[[str, bool], None]) -> StoredCopy:
        """Stores a body in parts. note_upload() gets the id of the upload, and whether it is still open."""
        created = self.s3.request("POST", self.path, {"uploads": ""}, headers=self.headers)
        upload_id = text_in(response_document(created.body, "InitiateMultipartUploadResult"), "UploadId") or ""
        try:
            note_upload(upload_id, True)
            sent = source.each(list(enumerate(source.layout.parts, 1)), partial(self._send_part, source, upload_id))
            self.announce(_verified_etag(source, sent))
            stored = self._complete(upload_id, sent)
        except ClientError:
            with suppress(ClientError):
                abort_upload(self.s3, self.path, upload_id)
                note_upload(upload_id, False)
            raise
        note_upload(upload_id, False)
        return stored

    def _send_part(self, source: PartSource, upload_id: str, numbered: tuple[int, range]) -> _SentPart:
        query, known = {"partNumber": str(numbered[0]), "uploadId": upload_id}, source.md5s.get(numbered[1])
        mismatch = NotCopyable(DAMAGED) if known else ClientError("a part has arrived with other data than was read")
        with digested(source.open, numbered[1], known) as (body, md5, is_reread):
            stored = self._send(query, body, md5, {}, mismatch)
        # The completion fails unless the store has the same MD5.
        etag = md5 if has_plain_etag(stored) else stored.get("etag", "").strip('"')
        return _SentPart(md5, body.size, etag, is_reread)

    def _complete(self, upload_id: str, sent: Sequence[_SentPart]) -> StoredCopy:
        parts: list[tuple[str, Content]] = [
            ("Part", [("PartNumber", number), ("ETag", f'"{part.etag}"')]) for number, part in enumerate(sent, 1)
        ]
        body = document("CompleteMultipartUpload", parts)
        # A repeated completion returns the result of the first, so this request may be retried.
        response = self.s3.request("POST", self.path, {"uploadId": upload_id}, body, self.conditions)
        if b"<CompleteMultipartUploadResult" not in response.body:
            error = response_document(response.body.lstrip(), "Error")
            raise ClientError(f"{text_in(error, 'Message')} ({text_in(error, 'Code')})")
        start = response.body.index(b"<CompleteMultipartUploadResult")
        etag = text_in(response_document(response.body[start:], "CompleteMultipartUploadResult"), "ETag") or ""
        return StoredCopy(response.headers.get(VERSION_ID, ""), etag.strip('"'))

    def _send(
        self,
        query: Mapping[str, str],
        body: ReplayableBody,
        md5: str,
        headers: Mapping[str, str],
        mismatch: ClientError,
    ) -> Mapping[str, str]:
        """Returns the headers of the response. Raises `mismatch` if the body does not have this MD5."""
        digest = base64.b64encode(bytes.fromhex(md5)).decode()
        try:
            response = self.s3.stream("PUT", self.path, query, body, {**headers, "content-md5": digest})
        except S3Refused as error:
            if error.code == "BadDigest":
                raise mismatch from None
            raise
        response.load()
        return response.headers


def put_marker(s3: S3Client, path: str, headers: Mapping[str, str] | None = None) -> str:
    """Sends a DELETE exactly once, and returns the id of the delete marker, or ''. Raises ClientError."""
    response = s3.stream("DELETE", path, headers=headers)
    response.load()
    return response.headers.get(VERSION_ID, "")


def abort_upload(s3: S3Client, path: str, upload_id: str) -> None:
    """Aborts an upload unless it has ended. Raises ClientError."""
    try:
        s3.request("DELETE", path, {"uploadId": upload_id})
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise


def has_plain_etag(headers: Mapping[str, str]) -> bool:
    """Returns whether the encryption of an object leaves its MD5 as its ETag."""
    return headers.get(ENCRYPTION, "AES256") == "AES256"


def _verified_etag(source: PartSource, sent: Sequence[_SentPart]) -> str:
    parts, md5s = source.layout.parts, [part.md5 for part in sent]
    if sum(part.size_bytes for part in sent) != parts[-1].stop:
        raise ClientError("the sizes of the source's parts do not add up to the size of the object")
    etag = f"{hashlib.md5(bytes.fromhex(''.join(md5s)), usedforsecurity=False).hexdigest()}-{len(md5s)}"
    if etag != source.etag:
        # One part and a random ETag is how MinIO stores objects if its MD5 computation is turned off.
        if source.layout.is_exact and len(parts) > 1:
            raise NotCopyable(DAMAGED)
        once = [(span, part.md5) for span, part in zip(parts, sent, strict=True) if span and not part.is_reread]
        if once and not all(source.each(once, partial(_has_md5, source))):
            raise ClientError("two reads of the source returned different data")
    return etag


def _has_md5(source: PartSource, part: tuple[range, str]) -> bool:
    with source.open(part[0]) as body:
        return body.digest() == part[1]
