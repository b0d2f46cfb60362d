"""Snowball uploads: a PutObject whose body is a tar archive, of which each file becomes an object.

The archive is verified as a whole first (staging.py). Each file is then stored with a PutObject of the same client. The
first failure ends the extraction, and the stored files stay. If two files have the same name, the later one wins.
"""

import posixpath
import time
from collections.abc import Iterator, Mapping
from itertools import chain
from mimetypes import guess_file_type
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.core.names import wsgi_of
from objstore.http.archives.decompress import FORMATS, Readable
from objstore.http.archives.tar import ArchiveError, ArchiveMember, members
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import IS_FORM_UPLOAD
from objstore.http.wsgi.request_notes import ITEMS_MAX, notes_of
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput
from objstore.proxy.s3.call import S3Call
from objstore.proxy.s3.forms.headers import headers_of
from objstore.proxy.s3.minio_behaviour import stored_target
from objstore.proxy.s3.minio_extensions.staging import staged_body
from objstore.proxy.s3.operations import objects
from objstore.proxy.s3.operations.copying import SOURCE_HEADER
from objstore.proxy.s3.operations.multipart import uploads
from objstore.proxy.s3.protocol.errors import S3Error, not_implemented
from objstore.proxy.s3.protocol.metadata import VERBATIM
from objstore.proxy.s3.protocol.target import target_of
from objstore.proxy.s3.steps import recorded, step
from objstore.runtime.concurrency.bounded_map import bounded_map

HEADER = "x-amz-meta-snowball-auto-extract"
FILES_MAX = ITEMS_MAX
"""The most files in an archive, so that the request's record names them all."""
EXPANSION_MAX, FREE_BYTES = 100, 256 << 20
"""An archive may expand to FREE_BYTES plus this multiple of its size, which bounds the work that an upload causes."""
DURATION_S_MAX = 900.0
"""The server does not learn that a client has given up, and a rate limit could stretch an extraction over days."""
_OPTION = "x-amz-meta-minio-snowball-"
_FOR_EVERY_FILE = tuple(
    environ_key(f"x-amz-{name}")
    for name in ("acl", "grant-", "object-lock-", "server-side-encryption", "storage-class", "tagging")
)
"""The other headers of the request, such as its content type and metadata, describe the archive."""
_PAX_HEADER, _PAX_VERSION = "minio.metadata.", "minio.versionId"
_PAX_AMZ_HEADERS = ("x-amz-meta-", "x-amz-storage-class", "x-amz-tagging", "x-amz-website-redirect-location")
_COMPRESSIONS = {b"\x1f\x8b\x08": "tar.gz", **{b"BZh%d1AY&SY" % level: "tar.bz2" for level in range(1, 10)}}
_UNSUPPORTED = {
    b"\x28\xb5\x2f\xfd": "Zstandard", b"\x04\x22\x4d\x18": "LZ4", b"\xff\x06\x00\x00": "S2 or Snappy",
    b"\xfd7zXZ\x00": "xz", b"PK\x03\x04": "ZIP",
}  # fmt: skip
_SMALL_BYTES = 64 << 10
"""Files up to this size are buffered, and stored concurrently."""
_BATCH_FILES, _CONCURRENCY = 128, 32


def put(call: S3Call) -> Response:
    if SOURCE_HEADER in call.environ or _is_only_metadata(call):
        return objects.put(call)
    if IS_FORM_UPLOAD in call.environ:  # The form's policy confines only the key of the archive.
        raise not_implemented("extracting an archive from a form", HEADER)
    for name in filter(call.header, ("if-match", "if-unmodified-since")):
        raise not_implemented("conditions on an archive that is extracted", name)
    notes_of(call.environ).action = "ExtractArchive"
    attributes = {name: value for name, value in call.environ.items() if name.startswith(_FOR_EVERY_FILE)}
    with staged_body(call, attributes) as body:
        condition = {name: call.environ[name] for name in ("HTTP_IF_NONE_MATCH",) if name in call.environ}
        _Extraction(call, attributes | condition).run(_Unpacked(body.pieces()))
    return Response(HTTPStatus.OK, dict(body.headers))


def create_upload(call: S3Call) -> Response:
    if _is_only_metadata(call):
        return uploads.create(call)
    raise not_implemented("extracting an archive that is uploaded in parts; send it in one PutObject", HEADER)


def _is_only_metadata(call: S3Call) -> bool:
    return (call.header(HEADER) or "").lower() != "true" or call.header(VERBATIM) == "true"


class _Unpacked:
    """The decompressed archive. Its methods raise S3Error if it expands too much."""

    def __init__(self, pieces: Iterator[bytes]) -> None:
        self._pieces = pieces
        self._reader: Readable | None = None
        self._packed_bytes = self._read_bytes = self._file_bytes = 0

    def read(self, size: int = -1, /) -> bytes:
        if self._reader is None:
            self._reader = self._open()
        data = self._reader.read(size)
        self._read_bytes += len(data)
        self._check(self._read_bytes)
        return data

    def count_content(self, size: int) -> None:
        """Counts bytes of files separately, because the holes of a sparse file are not in the archive."""
        self._file_bytes += size
        self._check(self._file_bytes)

    def _open(self) -> Readable:
        first = next(self._pieces, b"")
        for magic, name in _UNSUPPORTED.items():
            if first.startswith(magic):
                raise not_implemented(f"archives in the format {name}; use tar, alone or with gzip or bzip2")
        packed = IteratorInput(map(self._counted, chain([first], self._pieces)))
        return FORMATS[next((name for magic, name in _COMPRESSIONS.items() if first.startswith(magic)), "tar")](packed)

    def _counted(self, piece: bytes) -> bytes:
        self._packed_bytes += len(piece)
        return piece

    def _check(self, size: int) -> None:
        if size > FREE_BYTES + EXPANSION_MAX * self._packed_bytes:
            why = f"The archive expands to more than {EXPANSION_MAX} times its size. Send it without compression."
            raise S3Error("EntityTooLarge", why)


class _Extraction:
    """Stores the files of one archive. Its methods raise S3Error."""

    def __init__(self, call: S3Call, attributes: Mapping[str, str]) -> None:
        self._call = call
        self._attributes = attributes
        self._prefix = (call.header(f"{_OPTION}prefix") or "").strip("/")
        self._has_directories = (call.header(f"{_OPTION}ignore-dirs") or "").lower() != "true"
        self._ignores_errors = (call.header(f"{_OPTION}ignore-errors") or "").lower() == "true"
        self._batch: dict[str, tuple[ArchiveMember, bytes]] = {}
        self._archive_error: S3Error | None = None
        self._deadline_s = time.monotonic() + DURATION_S_MAX

    def run(self, archive: _Unpacked) -> None:
        try:
            for count, member in enumerate(members(archive, "tar", with_directories=self._has_directories), 1):
                if count > FILES_MAX:
                    raise S3Error("EntityTooLarge", f"The archive has more than {FILES_MAX} files.")
                self._add(member, self._content(archive, member))
        except ArchiveError as error:
            raise _unreadable(error) from None
        self._flush()

    def _content(self, archive: _Unpacked, member: ArchiveMember) -> Iterator[bytes]:
        """Yields a file's content. Only an S3Error can pass through PutObject, which then stores nothing."""
        try:
            for piece in member.pieces(_SMALL_BYTES):
                archive.count_content(len(piece))
                yield piece
        except (ArchiveError, S3Error) as error:
            self._archive_error = error if isinstance(error, S3Error) else _unreadable(error)
            raise self._archive_error from None

    def _add(self, member: ArchiveMember, content: Iterator[bytes]) -> None:
        name = posixpath.normpath(member.name)
        if name == ".":
            return
        name += "/" if member.name.endswith("/") else ""
        is_large = member.size + sum(len(key) + len(value) for key, value in member.records.items()) > _SMALL_BYTES
        if is_large or name in self._batch or len(self._batch) == _BATCH_FILES:
            self._flush()
        if is_large:
            self._store(name, member, IteratorInput(content))
        else:
            self._batch[name] = member, b"".join(content)

    def _flush(self) -> None:
        batch, self._batch = list(self._batch.items()), {}
        bounded_map(_CONCURRENCY, lambda each: self._store(each[0], each[1][0], BytesInput(each[1][1])), batch)

    def _store(self, name: str, member: ArchiveMember, body: BytesInput | IteratorInput) -> None:
        if time.monotonic() >= self._deadline_s:
            why = f"The extraction stopped after {DURATION_S_MAX:.0f} seconds. Send the files in smaller archives."
            raise S3Error("EntityTooLarge", why)
        path = wsgi_of(name)
        try:
            if name.partition("/")[0] == "..":
                raise S3Error("InvalidArgument", "Its name leads out of the archive.")
            target = target_of(f"/{self._prefix}/{path}" if self._prefix else f"/{path}", self._call.bucket)
            key = stored_target(self._call.environ, target).key or ""
            entries: dict[str, Any] = {**self._attributes, **_headers_of(name, member)}
            entries |= {"CONTENT_LENGTH": str(member.size), "wsgi.input": body}
            with recorded(self._call, "PutObject", key, HTTPStatus.OK):
                objects.put(step(self._call, "PUT", key, entries=entries))
        except S3Error as error:
            if self._archive_error is not None:
                raise self._archive_error from None
            # A failure of the store is never ignored, because the client can repeat the request.
            if not self._ignores_errors or error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                why = f"The extraction stopped at the file {name[:1024]!r}: {error.message}"
                raise S3Error(error.code, why.removesuffix(" Nothing was changed."), error.fields) from None


def _headers_of(name: str, member: ArchiveMember) -> dict[str, str]:
    """Returns the headers that MinIO's SDKs put into the pax records of a file, as environ keys. Raises S3Error."""
    if _PAX_VERSION in member.records:
        raise not_implemented("choosing the id of a version")
    fields = {"content-type": guess_file_type(name)[0] or "application/octet-stream"}
    for record, value in member.records.items():
        if record.startswith(_PAX_HEADER):
            header = record.removeprefix(_PAX_HEADER).lower()
            if header.startswith(("x-amz-", "x-minio-", "if-")) and not header.startswith(_PAX_AMZ_HEADERS):
                raise not_implemented(f"the header {header[:80]!r} for a single file")
            if header not in ("acl", "tagging"):  # These names mean something only in a form.
                fields[header] = value
    try:
        return headers_of(fields)
    except S3Error as error:
        why = f"Its header {error.fields.get('ArgumentName')!r} is not valid."
        raise S3Error("InvalidArgument", why, error.fields) from None


def _unreadable(error: ArchiveError) -> S3Error:
    return S3Error("BadRequest", f"The body is not a valid tar archive: {str(error)[:1024]}.")


OPERATIONS = {("PUT", "object", ""): put, ("POST", "object", "uploads"): create_upload}
