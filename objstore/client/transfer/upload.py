"""The upload of one file.

1. If the destination already has the same size and checksum, the upload is skipped.
2. A file of up to one segment is sent with its MD5 as the ETag, so that the cluster never stores a corrupted body.
3. A larger file is sent as the parts of a multipart upload, or else as Swift's segments, several at a time. Those that
   an interrupted upload has left with the same MD5 are not sent again. The object is stored only if the file is
   unchanged.
4. The segments of the replaced object are deleted if this client created them and nothing else can read them. They stay
   if the container may keep versions, or if another client has written the object in the meantime.
"""

import os
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from mimetypes import guess_file_type

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.location import RemoteLocation
from objstore.client.s3 import S3Refused
from objstore.client.transfer import multipart, object_info
from objstore.client.transfer.file_content import FileChanged, FileRegion, md5_of
from objstore.client.transfer.local_tree import LocalFile
from objstore.client.transfer.multipart import MultipartUpload
from objstore.client.transfer.object_info import (
    RemoteObjectInfo,
    container_headers,
    fetch_segments,
    head_object,
    keeps_versions,
    s3_headers,
)
from objstore.client.transfer.segments import (
    SEGMENT_BYTES,
    SEGMENTS_MAX,
    ManifestSegment,
    SegmentPlan,
    manifest_body,
    manifest_etag,
    plan_segments,
    segments_prefix,
)
from objstore.client.transfer.workers import JobResult, JobStatus, Workers
from objstore.http.status import HTTPStatus

OBJECT_BYTES_MAX = (5 << 30) + 2
_ANY_TYPE = "application/octet-stream"
_MANIFEST_PUT = {"multipart-manifest": "put"}


@dataclass(frozen=True, slots=True)
class UploadOptions:
    """The options of an upload.

    segment_bytes: Larger files are split into parts or segments.
    always: Uploads a file even if the destination appears to be identical.
    keeps_segments: Keeps the segments of a replaced object.
    uses_parts: Large files become multipart objects if the cluster offers that.
    """

    segment_bytes: int = SEGMENT_BYTES
    always: bool = False
    keeps_segments: bool = False
    uses_parts: bool = True


class DestinationContainers:
    """The containers that a copy writes to. Each is checked once, and is created if it is missing."""

    def __init__(self, account: Account) -> None:
        self._account = account
        self._lock = threading.Lock()
        self._known: dict[str, Mapping[str, str]] = {}
        self.made: list[str] = []

    def ensure(self, name: str, like: str = "", prefix: str = "") -> Mapping[str, str]:
        """Returns a container's headers, and creates the container if necessary.

        like: A container whose storage policy and read ACL a new container copies.
        prefix: The name of an object that will be written.
        """
        with self._lock:
            if name not in self._known:
                self._known[name] = self._head_or_create(name, like, prefix)
            return self._known[name]

    def _head_or_create(self, name: str, like: str, prefix: str) -> Mapping[str, str]:
        headers = container_headers(self._account, name, prefix)
        if headers is not None:
            return headers
        model = self._known.get(like, {})
        inherited = {key: model[key] for key in ("x-storage-policy", "x-container-read") if model.get(key)}
        if like and self._account.is_public_bucket(like):
            inherited["x-container-read"] = ",".join(filter(None, (inherited.get("x-container-read"), ".r:*")))
        try:
            self._account.put(f"/{name}", headers=inherited)
        except RequestRefused as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            why = f"the bucket {name} does not exist, and you may not create it; ask an owner of the account to"
            raise RequestRefused(f"{why} create it: {error}", error.status) from None
        self.made.append(name)
        return self._account.head(f"/{name}") or {}


class Uploader:
    def __init__(self, account: Account, workers: Workers, options: UploadOptions) -> None:
        self.account = account
        self.workers = workers
        self.options = options
        self.containers = DestinationContainers(account)

    def upload(self, file: LocalFile, to: RemoteLocation, there: RemoteObjectInfo | None) -> JobResult:
        """Uploads a file. `there` describes the existing destination, if known. Raises ClientError or OSError."""
        descriptor = os.open(file.path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            return _Upload(self, file, to, there, descriptor).run()
        finally:
            os.close(descriptor)


class _Upload:
    def __init__(
        self, owner: Uploader, file: LocalFile, to: RemoteLocation, existing: RemoteObjectInfo | None, descriptor: int
    ) -> None:
        self._owner = owner
        self._account = owner.account
        self._file = file
        self._to = to
        self._existing = existing
        self._descriptor = descriptor
        self._initial_stat = os.fstat(descriptor)
        self._size = self._initial_stat.st_size
        self._md5 = ""

    def run(self) -> JobResult:
        if self._existing is not None and not self._owner.options.always and self._is_identical(self._existing):
            return JobResult(JobStatus.SKIPPED, self._file.path, str(self._to), self._size)
        container = self._owner.containers.ensure(self._to.container, prefix=self._to.name)
        old = self._old_segments(container)
        if self._size <= min(self._owner.options.segment_bytes, self._object_bytes_max):
            etag = self._put_whole()
        elif self._owner.options.uses_parts and multipart.CAPABILITY in self._account.info:
            etag = self._put_parts()
        else:
            etag = self._put_segments()
        if old:
            self._remove(old, etag)
        return JobResult(JobStatus.COPIED, self._file.path, str(self._to), self._size)

    @property
    def _object_bytes_max(self) -> int:
        return self._account.limit("swift", "max_file_size", OBJECT_BYTES_MAX)

    def _hash(self, start: int, size_bytes: int) -> str:
        return md5_of(self._descriptor, start, size_bytes, self._account.session.check)

    def _is_identical(self, existing: RemoteObjectInfo) -> bool:
        """Returns whether the cluster already has exactly this content."""
        if existing.size_bytes != self._size:
            return False
        if existing.md5:
            self._md5 = self._hash(0, self._size)
            return self._md5 == existing.md5
        if not existing.is_manifest:
            return False
        parts = fetch_segments(self._account, self._to)
        if sum(part.size_bytes for part in parts) != self._size or not all(part.etag for part in parts):
            return False
        return all(self._hash(part.start, part.size_bytes) == part.etag for part in parts)

    # Single objects

    def _put_whole(self) -> str:
        """Uploads the file as one object, and returns its ETag."""
        etag = self._md5 or self._hash(0, self._size)
        body = FileRegion(self._descriptor, 0, self._size, self._owner.workers.progress.counter())
        with self._owner.workers.slots:
            try:
                response = self._account.put(self._to.path, body, {**self._headers(), "ETag": etag})
            except RequestRefused as error:
                raise self._changed(error) from None
        self._compare(response.headers, etag)
        return etag

    # Large objects

    def _put_parts(self) -> str:
        """Uploads the file as a multipart object, and returns the manifest_etag() of its parts."""
        least, most = multipart.part_limits(self._account)
        if self._size <= min(least, self._object_bytes_max):
            return self._put_whole()
        plan = self._plan(least, most, min(multipart.PART_BYTES_MAX, self._object_bytes_max))
        upload = MultipartUpload(self._account, self._to, s3_headers(self._headers()), plan.prefix)
        count = self._owner.workers.progress.counter()

        def one(start: int) -> ManifestSegment:
            number, size = start // plan.segment_bytes + 1, plan.size_at(start)
            etag = self._hash(start, size)
            if existing.get(number) == etag:
                count(size)
            else:
                etag = upload.put_part(number, FileRegion(self._descriptor, start, size, count), etag)
            return ManifestSegment(start, size, etag)

        try:
            with upload.aborted_if_hopeless():
                existing = upload.stored_parts()
                parts = self._owner.workers.pieces(list(plan.starts), one)
                self._check_unchanged()
                upload.complete([part.etag for part in parts])
        except S3Refused as error:
            self._check_unchanged()
            # A concurrent copy of the same file shares the upload, and may have completed it.
            stored = head_object(self._account, self._to) if error.code == "NoSuchUpload" else None
            if stored is None or not self._is_identical(stored):
                raise
            return ""
        return manifest_etag(parts)

    def _put_segments(self) -> str:
        """Uploads the file as a static large object, and returns its ETag."""
        if "slo" not in self._account.info:
            raise ClientError(f"{self._size} bytes is too large for one object, and large objects are not enabled")
        segments = self._to.segments_container
        self._owner.containers.ensure(segments, like=self._to.container, prefix=self._to.name)
        plan = self._plan(1, self._account.limit("slo", "max_manifest_segments", SEGMENTS_MAX), self._object_bytes_max)
        existing = {row.name: row for row in self._account.objects(segments, plan.prefix, is_unseen_empty=True)}
        count = self._owner.workers.progress.counter()

        def one(start: int) -> ManifestSegment:
            name, size = plan.name_at(start), plan.size_at(start)
            etag = self._hash(start, size)
            row = existing.get(name)
            path = RemoteLocation(segments, name).path
            if row is not None and (row.size_bytes, row.etag) == (size, etag):
                count(size)
            else:
                self._account.put(path, FileRegion(self._descriptor, start, size, count), {"ETag": etag})
            return ManifestSegment(start, size, etag, path)

        try:
            parts = self._owner.workers.pieces(list(plan.starts), one)
        except RequestRefused as error:
            raise self._changed(error) from None
        self._check_unchanged()
        etag = manifest_etag(parts)
        headers = {**self._headers(), "ETag": etag}
        response = self._account.put(self._to.path, manifest_body(parts), headers, _MANIFEST_PUT)
        self._compare(response.headers, etag)
        return etag

    def _plan(self, bytes_min: int, count_max: int, bytes_max: int) -> SegmentPlan:
        version, wanted = str(self._initial_stat.st_mtime_ns), max(self._owner.options.segment_bytes, bytes_min)
        return plan_segments(self._to, self._size, version, wanted, count_max, bytes_max)

    # Shared steps

    def _headers(self) -> dict[str, str]:
        kind = guess_file_type(self._to.name)[0] or _ANY_TYPE
        mtime = object_info.mtime_text(self._initial_stat.st_mtime_ns)
        return {"content-type": kind, object_info.MTIME.lower(): mtime}

    def _check_unchanged(self) -> None:
        now = os.fstat(self._descriptor)
        if (now.st_size, now.st_mtime_ns) != (self._initial_stat.st_size, self._initial_stat.st_mtime_ns):
            raise FileChanged("the file changed during the copy; copy it again")

    def _changed(self, error: RequestRefused) -> ClientError:
        """Returns the error to raise for a refused PUT. A checksum mismatch may mean that the file has changed."""
        if error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
            self._check_unchanged()
        return error

    def _compare(self, headers: Mapping[str, str], etag: str) -> None:
        stored = headers.get("etag", "").strip('"')
        if stored and stored != etag:
            raise ClientError(f"{self._to}: stored with ETag {stored}, expected {etag}; copy it again")

    # Segments of the replaced object

    def _old_segments(self, container: Mapping[str, str]) -> list[str]:
        """Returns the paths of the object's current segments, if they may be deleted when it is replaced."""
        if self._owner.options.keeps_segments or keeps_versions(container):
            return []
        if self._existing is None or not self._existing.is_manifest:
            return []
        own_prefix = RemoteLocation(self._to.segments_container, segments_prefix(self._to.name)).path
        # Anyone who may write the object can have written its manifest. Longer paths belong to other objects.
        paths = (part.path for part in fetch_segments(self._account, self._to) if part.path.startswith(own_prefix))
        return [path for path in paths if path.removeprefix(own_prefix).count("/") == 1]

    def _remove(self, old: list[str], etag: str) -> None:
        """Deletes old segments on a best-effort basis, because leftovers only waste space.

        Does nothing if another client has written the object since, because its manifest may use these segments.
        """
        try:
            stored = head_object(self._account, self._to)
            parts = fetch_segments(self._account, self._to) if stored is not None and stored.is_manifest else []
            if stored is None or (manifest_etag(parts) if parts else stored.etag) != etag:
                return
            now = {part.path for part in parts}
            for path in old:
                if path not in now:
                    self._account.delete(path)
        except ClientError:
            return
