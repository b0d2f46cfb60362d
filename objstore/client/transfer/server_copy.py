"""The server-side copy of one object within an account. The data does not pass through the client.

A large object is copied piece by piece, so two objects never share parts or segments. The copy is a multipart object if
the pieces are valid parts, and otherwise has segments of its own. Pieces from an earlier attempt are not copied again.
"""

import hashlib
import json
from collections.abc import Mapping
from urllib.parse import urlencode

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.location import RemoteLocation
from objstore.client.s3 import response_document
from objstore.client.transfer import multipart
from objstore.client.transfer.file_content import FileChanged
from objstore.client.transfer.multipart import MultipartUpload
from objstore.client.transfer.object_info import (
    SWIFT_ONLY,
    RemoteObjectInfo,
    fetch_segments,
    head_object,
    s3_headers,
    user_headers,
)
from objstore.client.transfer.segments import ManifestSegment, segments_prefix
from objstore.client.transfer.upload import DestinationContainers
from objstore.client.transfer.workers import JobResult, JobStatus, Workers
from objstore.core.names import RESERVED
from objstore.core.version_names import NULL, VERSION_ID
from objstore.http.status import HTTPStatus


class ServerCopier:
    def __init__(self, account: Account, workers: Workers, *, always: bool = False, uses_parts: bool = True) -> None:
        """uses_parts: As in UploadOptions. The copy of a multipart object is one in any case."""
        self._uses_parts = uses_parts
        self._account = account
        self._workers = workers
        self._always = always
        self.containers = DestinationContainers(account)

    def copy(
        self, source: RemoteLocation, to: RemoteLocation, there: RemoteObjectInfo | None, reader: Account | None = None
    ) -> JobResult:
        """Copies an object. Raises ClientError.

        there: The existing destination, if known.
        reader: The account as of the time or version that is copied, unless that is the current one.
        """
        reader = reader or self._account
        info = head_object(reader, source)
        if info is None:
            raise ClientError(f"{source}: no such object")
        if source == to and not reader.at:
            raise ClientError(f"{source}: cannot copy an object onto itself")
        if there is not None and there.is_manifest and not there.is_sure:
            there = head_object(self._account, to)
        pieces = fetch_segments(reader, source) if info.is_manifest else []
        is_same = there is not None and bool(info.etag) and (_same(info, there) or self._has_pieces(to, there, pieces))
        if is_same and not info.is_joined and not self._always:
            return JobResult(JobStatus.SKIPPED, str(source), str(to), info.size_bytes)
        self._workers.progress.resize(info.size_bytes)
        self.containers.ensure(to.container, prefix=to.name)
        if self._are_parts(pieces):
            self._copy_parts(pieces, source, to, info, is_current=reader is self._account)
            return JobResult(JobStatus.COPIED, str(source), str(to), info.size_bytes)
        is_whole = not info.is_manifest or is_multipart_object(pieces)
        etag = self._copy(reader, source, to) if is_whole else self._copy_large(pieces, source, to, info)
        is_verified = not info.is_joined and not (is_whole and info.is_manifest)
        if is_verified and etag and etag != info.etag:
            raise ClientError(f"{source}: the object changed during the copy; copy it again")
        return JobResult(JobStatus.COPIED, str(source), str(to), info.size_bytes, is_verified=is_verified)

    def _has_pieces(self, to: RemoteLocation, there: RemoteObjectInfo, pieces: list[ManifestSegment]) -> bool:
        """Returns whether the destination has these pieces. A multipart object's ETag also depends on their nesting."""
        if not (there.is_manifest and pieces and there.size_bytes == sum(piece.size_bytes for piece in pieces)):
            return False
        etags = [piece.etag for piece in pieces]
        return all(etags) and etags == [piece.etag for piece in fetch_segments(self._account, to)]

    def _are_parts(self, pieces: list[ManifestSegment]) -> bool:
        """Returns whether the pieces of a large object can become the parts of a multipart upload."""
        if not (pieces and (self._uses_parts or is_multipart_object(pieces))):
            return False
        least, most = multipart.part_limits(self._account)
        return (
            multipart.CAPABILITY in self._account.info
            and len(pieces) <= most
            and all(piece.etag and 0 < piece.size_bytes <= multipart.PART_BYTES_MAX for piece in pieces)
            and all(piece.size_bytes >= least for piece in pieces[:-1])
        )

    def _copy_parts(
        self,
        pieces: list[ManifestSegment],
        source: RemoteLocation,
        to: RemoteLocation,
        info: RemoteObjectInfo,
        *,
        is_current: bool,
    ) -> None:
        found = info.headers or {}
        version_id = "" if is_current else found.get(VERSION_ID.lower(), NULL)
        upload = MultipartUpload(self._account, to, s3_headers(found) | self._tagging(source, version_id), info.etag)

        def one(number: int) -> str:
            piece = pieces[number - 1]
            span = range(piece.start, piece.start + piece.size_bytes)
            if existing.get(number) != piece.etag and upload.copy_part(number, source, version_id, span) != piece.etag:
                raise FileChanged(f"{source}: the object changed during the copy; copy it again")
            return piece.etag

        with upload.aborted_if_hopeless():
            existing = upload.stored_parts()
            upload.complete(self._workers.pieces(range(1, len(pieces) + 1), one))
        if not SWIFT_ONLY.isdisjoint(found):
            # An object that has replaced the copy must not get its expiry.
            etag = hashlib.md5("".join(piece.etag for piece in pieces).encode(), usedforsecurity=False).hexdigest()
            headers, replaced = user_headers(found) | {"if-match": f'"{etag}"'}, (HTTPStatus.PRECONDITION_FAILED,)
            self._account.session.request("POST", to.path, headers=headers, also=replaced)

    def _tagging(self, source: RemoteLocation, version_id: str) -> dict[str, str]:
        """Returns the header that gives a copy the tags of its source, as far as the user may read them."""
        query = {"s3": "tagging", "key": source.name, **({"versionId": version_id} if version_id else {})}
        try:
            tags = response_document(self._account.get(f"/{source.container}", query).body, "Tagging").iter("Tag")
        except RequestRefused as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            return {}
        text = urlencode([(tag.findtext("Key", ""), tag.findtext("Value", "")) for tag in tags])
        return {"x-amz-tagging": text} if text else {}

    def _copy(self, reader: Account, source: RemoteLocation, to: RemoteLocation) -> str:
        """Copies an object with one request, and returns the ETag of the copy."""
        with self._workers.slots:
            return reader.copy(source.path, to.path)

    def _copy_large(
        self, pieces: list[ManifestSegment], source: RemoteLocation, to: RemoteLocation, info: RemoteObjectInfo
    ) -> str:
        segments = to.segments_container
        self.containers.ensure(segments, like=to.container, prefix=to.name)
        prefix = f"{segments_prefix(to.name)}copy-{info.etag}/"
        existing = {
            row.name: (row.size_bytes, row.etag)
            for row in self._account.objects(segments, prefix, is_unseen_empty=True)
        }
        paths = dict.fromkeys(piece.path for piece in pieces if piece.path)
        names = {path: f"{prefix}{index:08d}" for index, path in enumerate(paths)}
        by_path = {piece.path: piece for piece in pieces if piece.path}

        def one(piece: ManifestSegment) -> tuple[str, str]:
            """Copies a segment, and returns its source path and the ETag of its copy."""
            size, etag = (piece.entry or {})["size_bytes"], (piece.entry or {})["etag"]
            if not piece.is_manifest and existing.get(names[piece.path]) == (size, etag):
                return piece.path, str(etag)
            new = self._account.copy(piece.path, RemoteLocation(segments, names[piece.path]).path)
            # A nested manifest is copied as one plain object, which has a different ETag.
            if new != etag and not piece.is_manifest:
                raise ClientError(f"{source}: a segment changed during the copy; copy it again")
            return piece.path, new

        etags = dict(self._workers.pieces(list(by_path.values()), one))
        entries = [_moved(piece, names, etags, segments) for piece in pieces]
        query = {"multipart-manifest": "put"}
        response = self._account.put(to.path, json.dumps(entries).encode(), user_headers(info.headers or {}), query)
        is_same = not any(piece.is_manifest for piece in pieces)
        return response.headers.get("etag", "").strip('"') if is_same else ""


def is_multipart_object(pieces: list[ManifestSegment]) -> bool:
    """Returns whether these are the parts of an S3 multipart upload, which no client can name."""
    return any(RESERVED in piece.path for piece in pieces)


def _same(one: RemoteObjectInfo, other: RemoteObjectInfo) -> bool:
    return (one.size_bytes, one.etag) == (other.size_bytes, other.etag)


def _moved(
    piece: ManifestSegment, names: Mapping[str, str], etags: Mapping[str, str], segments: str
) -> dict[str, object]:
    """Returns the entry of a segment in the new manifest."""
    entry = dict(piece.entry or {})
    if piece.path:
        entry.update(path=RemoteLocation(segments, names[piece.path]).path, etag=etags[piece.path])
    return entry
