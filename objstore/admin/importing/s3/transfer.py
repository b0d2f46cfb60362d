"""Streams the body of one version between two S3 stores, and verifies it before it becomes visible.

The source's ETag is the proof where it is an MD5, or the MD5 of the parts' MD5s. Where it is not, as with SSE-KMS, the
body is read twice and the digests must agree.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial

from objstore.admin.importing.journal import ImportJournal
from objstore.client.errors import ClientError
from objstore.client.exchange import BytesBody, ReplayableBody, StreamingResponse
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.client.transfer.workers import Workers
from objstore.copying.bodies import RelayedBody, is_md5, md5_of
from objstore.copying.errors import NotCopyable
from objstore.copying.s3.parts import PARTS_MAX, PartLayout, own_layout, probed_layout, stated_layout
from objstore.copying.version import ListedObject
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.s3.protocol.documents import Content, document, text_in
from objstore.s3.protocol.etags import part_count

ENCRYPTION = "x-amz-server-side-encryption"
_SINGLE_BYTES_MAX = 5 << 30
_ATTRIBUTES_BYTES_MAX = 4 << 20
_EMPTY_MD5 = hashlib.md5(usedforsecurity=False).hexdigest()
_NO_SUCH_PART = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, HTTPStatus.NOT_IMPLEMENTED)
_UPLOAD = "upload "
_CHECKSUMS = tuple(f"x-amz-checksum-{name}" for name in ("crc32", "crc32c", "crc64nvme", "sha1", "sha256"))
_CORRUPT = "the body does not match the source's ETag or checksum, so it may be damaged in the source"


@dataclass(frozen=True, slots=True)
class BodyTransfer:
    """The transfer of one version. All methods raise ClientError.

    query: Selects the version in the source.
    conditions: The headers of the request that makes the version visible.

    The methods that store the version call announce() with its ETag before that request.
    """

    source: S3Client
    destination: S3Client
    journal: ImportJournal
    workers: Workers
    source_bucket: str
    bucket: str
    version: ListedObject
    query: Mapping[str, str]
    conditions: Mapping[str, str]

    @property
    def is_multipart(self) -> bool:
        return 0 < part_count(self.version.etag) <= PARTS_MAX or self.version.size_bytes > _SINGLE_BYTES_MAX

    def open(
        self, method: str = "GET", query: Mapping[str, str] | None = None, headers: Mapping[str, str] | None = None
    ) -> closing[StreamingResponse]:
        """Requests the version from the source, provided that it has not been replaced since it was listed."""
        path = f"{self.source_bucket}/{self.version.key}"
        sent = {"x-amz-checksum-mode": "ENABLED", **(headers or {})}
        try:
            response = self.source.stream(method, path, {**self.query, **(query or {})}, headers=sent)
        except S3Refused as error:
            raise S3Refused(f"the source refused to read {error}", error.status, error.code) from None
        if method == "HEAD":
            list(response.pieces(1))  # The connection is reused only after the empty body has been read.
        if not query and response.headers.get("etag", "").strip('"') != self.version.etag:
            response.close()
            raise ClientError("the object changed in the source while it was copied")
        return closing(response)

    @contextmanager
    def peek(self) -> Iterator[StreamingResponse]:
        """Requests the version's headers. Unlike a HEAD, this gets the reason why a body cannot be read."""
        with self.open(headers={"range": "bytes=0-0"} if self.version.size_bytes else {}) as response:
            if response.size in (0, 1):
                md5_of(response)  # The connection is reused only after the body has been read.
        yield response

    def rehearse(self, headers: Mapping[str, str], announce: Callable[[str], None]) -> None:
        """Lets the destination of a dry run check the headers. CreateMultipartUpload has the checks of PutObject."""
        self.destination.request("POST", self._path, {"uploads": ""}, headers=headers)
        announce(self.version.etag)

    def put(self, response: StreamingResponse, headers: Mapping[str, str], announce: Callable[[str], None]) -> str:
        """Stores the body of `response` with one request, and returns the version id. The destination verifies it."""
        md5 = self.version.etag
        if not (is_md5(md5) and _has_plain_etag(response.headers)):
            md5 = md5_of(response)
            with self.open() as again:
                return self._put(again, headers, md5, announce)
        return self._put(response, headers, md5, announce)

    def _put(
        self, response: StreamingResponse, headers: Mapping[str, str], md5: str, announce: Callable[[str], None]
    ) -> str:
        sent = {**headers, **self.conditions, "content-md5": base64.b64encode(bytes.fromhex(md5)).decode()}
        checksum = next((name for name in _CHECKSUMS if "-" not in response.headers.get(name, "-")), None)
        if checksum is not None:
            sent[checksum] = response.headers[checksum]
        announce(md5)
        try:
            stored = self._send({}, RelayedBody(response, self.workers.progress.counter()), sent)
        except S3Refused as error:
            if error.code == "BadDigest":
                raise NotCopyable(_CORRUPT) from None
            raise
        return stored.get("x-amz-version-id", NULL)

    def upload(self, found: Mapping[str, str], headers: Mapping[str, str], announce: Callable[[str], None]) -> str:
        """Stores the version with the source's part sizes, and returns its id. `found` has the source's headers."""
        parts, is_exact = self._layout()
        created = self.destination.request("POST", self._path, {"uploads": ""}, headers=headers)
        upload_id = text_in(response_document(created.body, "InitiateMultipartUploadResult"), "UploadId") or ""
        self.journal.set_fact(self.bucket, _UPLOAD + upload_id, self.version.key)
        try:
            results = self.workers.pieces(list(enumerate(parts, 1)), partial(self._copy_part, upload_id))
            md5s = [md5 for md5, _ in results]
            if sum(size for _, size in results) != self.version.size_bytes:
                raise ClientError("the sizes of the source's parts do not add up to the size of the object")
            etag = f"{hashlib.md5(bytes.fromhex(''.join(md5s)), usedforsecurity=False).hexdigest()}-{len(md5s)}"
            if etag != self.version.etag:
                # One part and a random ETag is how MinIO stores objects if its MD5 computation is turned off.
                if is_exact and len(parts) > 1 and ENCRYPTION not in found:
                    raise NotCopyable(_CORRUPT)
                if self.workers.pieces(parts, self._digest_of_part) != md5s:
                    raise ClientError("two reads of the source returned different data")
            announce(etag)
            version_id = self._complete(upload_id, md5s)
        except ClientError:
            with suppress(ClientError):
                _abort(self.destination, self.journal, self.bucket, self.version.key, upload_id)
            raise
        self.journal.set_fact(self.bucket, _UPLOAD + upload_id, "")
        return version_id

    def _layout(self) -> PartLayout:
        count, size_bytes = part_count(self.version.etag), self.version.size_bytes
        if count == 1 and size_bytes <= _SINGLE_BYTES_MAX:
            return PartLayout([range(size_bytes)], is_exact=True)
        if not 1 < count <= PARTS_MAX:
            return own_layout(size_bytes)
        stated = stated_layout(self._attributes(), count, size_bytes)
        return stated or probed_layout(self._head_of_part, count, size_bytes) or own_layout(size_bytes)

    def _attributes(self) -> bytes:
        """Returns the response of GetObjectAttributes, or nothing if the source or its key lacks that operation."""
        headers = {"x-amz-object-attributes": "ObjectParts", "x-amz-max-parts": str(PARTS_MAX)}
        with suppress(S3Refused), self.open(query={"attributes": ""}, headers=headers) as response:
            # A store that does not know the subresource sends the object.
            if "etag" not in response.headers and response.size in range(_ATTRIBUTES_BYTES_MAX):
                return b"".join(RelayedBody(response).pieces())
        return b""

    def _head_of_part(self, number: int) -> Mapping[str, str] | None:
        try:
            with self.open("HEAD", {"partNumber": str(number)}, {"if-match": f'"{self.version.etag}"'}) as response:
                return response.headers
        except S3Refused as error:
            if error.status not in _NO_SUCH_PART:
                raise
        return None

    def _open_part(self, part: range) -> closing[StreamingResponse]:
        is_whole = len(part) == self.version.size_bytes
        return self.open(headers={} if is_whole else {"range": f"bytes={part.start}-{part.stop - 1}"})

    def _copy_part(self, upload_id: str, numbered: tuple[int, range]) -> tuple[str, int]:
        """Returns the MD5 and the size of the part. The completion fails unless the destination has the same MD5."""
        query = {"partNumber": str(numbered[0]), "uploadId": upload_id}
        if not numbered[1]:
            self._send(query, BytesBody(), {})
            return _EMPTY_MD5, 0
        with self._open_part(numbered[1]) as response:
            body = RelayedBody(response, self.workers.progress.counter())
            self._send(query, body, {})
        return body.md5, body.size

    def _digest_of_part(self, part: range) -> str:
        if not part:
            return _EMPTY_MD5
        with self._open_part(part) as response:
            return md5_of(response)

    def _complete(self, upload_id: str, md5s: Sequence[str]) -> str:
        parts: list[tuple[str, Content]] = [
            ("Part", [("PartNumber", number), ("ETag", f'"{md5}"')]) for number, md5 in enumerate(md5s, 1)
        ]
        body = document("CompleteMultipartUpload", parts)
        # A repeated completion returns the result of the first, so this request may be retried.
        response = self.destination.request("POST", self._path, {"uploadId": upload_id}, body, self.conditions)
        if b"<CompleteMultipartUploadResult" not in response.body:
            error = response_document(response.body.lstrip(), "Error")
            raise ClientError(f"{text_in(error, 'Message')} ({text_in(error, 'Code')})")
        return response.headers.get("x-amz-version-id", "")

    def _send(self, query: Mapping[str, str], body: ReplayableBody, headers: Mapping[str, str]) -> Mapping[str, str]:
        response = self.destination.stream("PUT", self._path, query, body, headers)
        response.load()
        return response.headers

    @property
    def _path(self) -> str:
        return f"{self.bucket}/{self.version.key}"


def abort_leftover_uploads(destination: S3Client, journal: ImportJournal, bucket: str) -> None:
    """Aborts the uploads of an import that was interrupted. Raises ClientError."""
    for upload_id, key in journal.facts(bucket, _UPLOAD).items():
        _abort(destination, journal, bucket, key, upload_id)


def _abort(destination: S3Client, journal: ImportJournal, bucket: str, key: str, upload_id: str) -> None:
    try:
        destination.request("DELETE", f"{bucket}/{key}", {"uploadId": upload_id})
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
    journal.set_fact(bucket, _UPLOAD + upload_id, "")


def _has_plain_etag(headers: Mapping[str, str]) -> bool:
    """Returns whether the encryption of an object leaves its MD5 as its ETag."""
    return headers.get(ENCRYPTION, "AES256") == "AES256"
