"""Streams one body into an S3 store, and verifies it before it becomes visible.

The source's ETag is the proof where it is an MD5, or the MD5 of the parts' MD5s. Where it is not, as with SSE-KMS in
other stores, the body is read twice and the digests must agree.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple, Protocol, TypeVar

from objstore.client.errors import ClientError
from objstore.client.exchange import BytesBody, ReplayableBody
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.copying.bodies import OpenSpan, RelayedBody
from objstore.copying.errors import DAMAGED, NotCopyable
from objstore.copying.s3.parts import PartLayout
from objstore.copying.version import StoredCopy
from objstore.http.s3_documents import Content, document, text_in
from objstore.http.status import HTTPStatus

ENCRYPTION, VERSION_ID = "x-amz-server-side-encryption", "x-amz-version-id"
SINGLE_BYTES_MAX = 5 << 30
CHECKSUMS = ("crc32", "crc32c", "crc64nvme", "sha1", "sha256")
"""The algorithms that most stores accept."""
_EMPTY_MD5 = hashlib.md5(usedforsecurity=False).hexdigest()
_T = TypeVar("_T")
_R = TypeVar("_R")


class ConcurrentMap(Protocol):
    def __call__(self, items: Sequence[_T], do: Callable[[_T], _R], /) -> list[_R]: ...


class PartSource(NamedTuple):
    """The parts of a version.

    etag: The source's ETag. With an exact layout, another result means that the body is damaged.
    each: Runs the work on the parts.
    """

    layout: PartLayout
    etag: str
    open: OpenSpan
    each: ConcurrentMap


class _SentPart(NamedTuple):
    md5: str
    size_bytes: int
    etag: str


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
        digest = base64.b64encode(bytes.fromhex(md5)).decode()
        self.announce(md5)
        try:
            stored = self._send({}, body, {**self.headers, **self.conditions, **checksum, "content-md5": digest})
        except S3Refused as error:
            if error.code == "BadDigest":
                raise NotCopyable(DAMAGED) from None
            raise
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
        query = {"partNumber": str(numbered[0]), "uploadId": upload_id}
        if not numbered[1]:
            md5, size_bytes, stored = _EMPTY_MD5, 0, self._send(query, BytesBody(), {})
        else:
            with source.open(numbered[1]) as body:
                stored = self._send(query, body, {})
            md5, size_bytes = body.md5, body.size
        # The completion fails unless the store has the same MD5.
        return _SentPart(md5, size_bytes, md5 if has_plain_etag(stored) else stored.get("etag", "").strip('"'))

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

    def _send(self, query: Mapping[str, str], body: ReplayableBody, headers: Mapping[str, str]) -> Mapping[str, str]:
        response = self.s3.stream("PUT", self.path, query, body, headers)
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
        if source.each(parts, partial(_digest_of_part, source)) != md5s:
            raise ClientError("two reads of the source returned different data")
    return etag


def _digest_of_part(source: PartSource, part: range) -> str:
    if not part:
        return _EMPTY_MD5
    with source.open(part) as body:
        return body.digest()
