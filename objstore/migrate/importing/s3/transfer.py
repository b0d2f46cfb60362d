"""Reads one version from an S3 source, with the boundaries of its parts, and passes it to an S3Upload."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass

from objstore.client.copying.bodies import RelayedBody, is_md5
from objstore.client.copying.s3.parts import PARTS_MAX, PartLayout, own_layout, probed_layout, stated_layout
from objstore.client.copying.s3.upload import (
    CHECKSUMS,
    ENCRYPTION,
    SINGLE_BYTES_MAX,
    PartSource,
    S3Upload,
    abort_upload,
    has_plain_etag,
)
from objstore.client.copying.version import ListedObject
from objstore.client.errors import ClientError
from objstore.client.exchange import StreamingResponse
from objstore.client.s3 import S3Client, S3Refused
from objstore.client.transfer.workers import Workers
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.journal import ImportJournal
from objstore.proxy.s3.protocol.etags import part_count

_ATTRIBUTES_BYTES_MAX = 4 << 20
_NO_SUCH_PART = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, HTTPStatus.NOT_IMPLEMENTED)
_UPLOAD = "upload "
_CHECKSUMS = tuple(f"x-amz-checksum-{name}" for name in CHECKSUMS)


@dataclass(frozen=True, slots=True)
class BodyTransfer:
    """The transfer of one version. All methods raise ClientError.

    query: Selects the version in the source.
    conditions: The headers of the request that makes the version visible.
    layout: The parts, if the source need not be asked for them.
    trusts_etag: An ETag that looks like an MD5 is one.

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
    layout: PartLayout | None = None
    trusts_etag: bool = True

    @property
    def is_multipart(self) -> bool:
        return 0 < part_count(self.version.etag) <= PARTS_MAX or self.version.size_bytes > SINGLE_BYTES_MAX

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
                RelayedBody.of(response).digest()  # The connection is reused only after the body has been read.
        yield response

    def rehearse(self, headers: Mapping[str, str], announce: Callable[[str], None]) -> None:
        """Lets the destination of a dry run check the headers. CreateMultipartUpload has the checks of PutObject."""
        self.destination.request("POST", self._path, {"uploads": ""}, headers=headers)
        announce(self.version.etag)

    def put(self, response: StreamingResponse, headers: Mapping[str, str], announce: Callable[[str], None]) -> str:
        """Stores the body of `response` with one request, and returns the version id."""
        upload, found = self._upload(headers, announce), response.headers
        checksum = next(({name: found[name]} for name in _CHECKSUMS if "-" not in found.get(name, "-")), {})
        if self.trusts_etag and is_md5(self.version.etag) and has_plain_etag(found):
            return upload.put(self._relayed(response), self.version.etag, checksum).id or NULL
        md5 = RelayedBody.of(response).digest()
        with self.open() as again:
            return upload.put(self._relayed(again), md5, checksum).id or NULL

    def upload(self, found: Mapping[str, str], headers: Mapping[str, str], announce: Callable[[str], None]) -> str:
        """Stores the version with the source's part sizes, and returns its id. `found` has the source's headers."""
        parts, is_exact = self.layout or self._layout()
        layout = PartLayout(parts, is_exact and ENCRYPTION not in found)
        source = PartSource(layout, self.version.etag, self._open_part, self.workers.pieces)
        return self._upload(headers, announce).put_parts(source, self._note_upload).id

    def _upload(self, headers: Mapping[str, str], announce: Callable[[str], None]) -> S3Upload:
        if "x-amz-meta-snowball-auto-extract" in headers:
            headers = {**headers, "x-amz-objstore-verbatim": "true"}  # The source has stored the archive as one object.
        return S3Upload(self.destination, self._path, headers, announce, self.conditions)

    def _note_upload(self, upload_id: str, is_open: bool) -> None:
        self.journal.set_fact(self.bucket, _UPLOAD + upload_id, self.version.key if is_open else "")
        if is_open:  # After a power cut, nothing else would free its parts.
            self.journal.sync()

    def _layout(self) -> PartLayout:
        count, size_bytes = part_count(self.version.etag), self.version.size_bytes
        if count == 1 and size_bytes <= SINGLE_BYTES_MAX:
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
                return b"".join(RelayedBody.of(response).pieces())
        return b""

    def _head_of_part(self, number: int) -> Mapping[str, str] | None:
        try:
            with self.open("HEAD", {"partNumber": str(number)}, {"if-match": f'"{self.version.etag}"'}) as response:
                return response.headers
        except S3Refused as error:
            if error.status not in _NO_SUCH_PART:
                raise
        return None

    @contextmanager
    def _open_part(self, part: range) -> Iterator[RelayedBody]:
        is_whole = len(part) == self.version.size_bytes
        with self.open(headers={} if is_whole else {"range": f"bytes={part.start}-{part.stop - 1}"}) as response:
            yield self._relayed(response)

    def _relayed(self, response: StreamingResponse) -> RelayedBody:
        body = RelayedBody.of(response, self.workers.progress.counter())
        body.keeps_md5 = False  # The destination verifies each body by its Content-MD5.
        return body

    @property
    def _path(self) -> str:
        return f"{self.bucket}/{self.version.key}"


def has_leftover_uploads(journal: ImportJournal, bucket: str) -> bool:
    return bool(journal.facts(bucket, _UPLOAD))


def abort_leftover_uploads(destination: S3Client, journal: ImportJournal, bucket: str) -> None:
    """Aborts the uploads of an import that was interrupted. Raises ClientError."""
    for upload_id, key in journal.facts(bucket, _UPLOAD).items():
        abort_upload(destination, f"{bucket}/{key}", upload_id)
        journal.set_fact(bucket, _UPLOAD + upload_id, "")
