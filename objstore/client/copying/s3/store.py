"""The requests with which an OrderedTarget writes to a bucket of any S3 store."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from itertools import accumulate

from objstore.client.copying.bodies import md5_of, opened, stored_md5s
from objstore.client.copying.errors import NotCopyable, is_transient
from objstore.client.copying.ordered import OrderedWrite
from objstore.client.copying.records import CopyRecord
from objstore.client.copying.s3.attributes import LOCKS, RETENTION, VersionAttributes, covers, is_same, write_headers
from objstore.client.copying.s3.listing import listing_of, versions_of
from objstore.client.copying.s3.parts import layout_of, own_layout
from objstore.client.copying.s3.upload import (
    CHECKSUMS,
    ENCRYPTION,
    SINGLE_BYTES_MAX,
    PartSource,
    S3Upload,
    abort_upload,
    put_marker,
)
from objstore.client.copying.stores import TargetFacts
from objstore.client.copying.version import ListedObject, StoredCopy
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.core.body_checksum import FULL_OBJECT, HEADER
from objstore.core.version_names import NULL
from objstore.http.s3_documents import text_in
from objstore.http.status import HTTPStatus
from objstore.runtime.concurrency.bounded_map import bounded_map

PARTS_AT_ONCE = 4


class S3Store:
    """See OrderedStore."""

    def __init__(self, s3: S3Client, bucket: str) -> None:
        self._s3, self._bucket = s3, bucket
        self._facts = TargetFacts(is_versioned=False)

    def check(self) -> TargetFacts:
        self._facts = bucket_facts(self._s3, self._bucket)
        return self._facts

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]:
        return listing_of(self._s3, self._bucket, prefix, after, is_versioned=self._facts.is_versioned)

    def versions(self, key: str) -> Iterator[ListedObject]:
        return versions_of(self._s3, self._bucket, key, is_versioned=self._facts.is_versioned)

    def put(self, write: OrderedWrite) -> StoredCopy:
        version, source = write.version, write.source
        for name in () if self._facts.has_object_lock else LOCKS:
            write.attributes.pop(name, None)  # The object is stored, and update() then reports the missing lock.
        # The lock is part of the write, because the bucket's default retention would otherwise take its place.
        headers = {**version.headers, **write_headers(write.attributes)}
        headers |= {f"x-amz-meta-{name}": value for name, value in version.metadata.items()}
        if version.storage_class:
            headers["x-amz-storage-class"] = version.storage_class
        if version.encryption is not None:
            headers[ENCRYPTION] = "AES256"  # The names of the source's keys mean nothing in another store.
        upload = S3Upload(self._s3, self._written_path(version.key), headers, write.announce)
        if version.part_sizes or version.size_bytes > SINGLE_BYTES_MAX:
            bounds = [0, *accumulate(version.part_sizes)]
            layout = layout_of(bounds, len(bounds) - 1, version.size_bytes, is_exact="-N" not in version.etag)
            layout, open_span = layout or own_layout(version.size_bytes), partial(opened, source, version)
            parts = PartSource(layout, version.etag, open_span, _each, stored_md5s(version))
            return upload.put_parts(parts, write.note_upload)
        checksum, md5, stated = version.checksum, md5_of(source, version), {}
        if checksum is not None and checksum.algorithm in CHECKSUMS and checksum.type == FULL_OBJECT:
            stated[HEADER + checksum.algorithm] = checksum.value
        with opened(source, version) as body:
            return upload.put(body, md5, stated)

    def delete(self, key: str) -> str:
        return put_marker(self._s3, self._written_path(key))

    def update(self, key: str, record: CopyRecord, name: str, value: str) -> None:
        copy, is_own = self._copy(key, record), False
        if name in LOCKS and not self._facts.has_object_lock and value:
            raise NotCopyable(f"its {name} was not copied, because the target's bucket has no object lock")
        if name in LOCKS and not self._facts.has_object_lock and name not in record.attributes:
            return
        if name == RETENTION:
            current, _ = copy.read(name)
            is_own = is_same(name, current, record.attributes.get(name, ""))
            if is_same(name, current, value) or (not is_own and covers(name, current, value)):
                return  # A longer retention that was set in the target stays.
            is_own &= not covers(name, value, current)
        copy.write(name, value, bypasses=is_own)

    def remove(self, key: str, record: CopyRecord) -> None:
        copy = self._copy(key, record)
        try:
            self._s3.request("DELETE", copy.path, {"versionId": record.id}, headers=copy.unlock(record.attributes))
        except S3Refused as error:
            if error.code not in ("NoSuchKey", "NoSuchVersion"):
                raise

    def abort(self, key: str, upload_id: str) -> None:
        abort_upload(self._s3, f"{self._bucket}/{key}", upload_id)

    def close(self) -> None:
        self._s3.account.session.close()

    def _written_path(self, key: str) -> str:
        if "//" in f"/{key}":
            raise NotCopyable("another store could drop a leading or repeated / from the key, and replace an object")
        return f"{self._bucket}/{key}"

    def _copy(self, key: str, record: CopyRecord) -> VersionAttributes:
        query = {"versionId": record.id} if self._facts.is_versioned or record.id != NULL else {}
        return VersionAttributes(self._s3, f"{self._bucket}/{key}", query)


def bucket_facts(s3: S3Client, bucket: str) -> TargetFacts:
    """Returns what a bucket supports. Raises ClientError, also if it does not exist."""
    try:
        versioning = response_document(s3.request("GET", bucket, {"versioning": ""}).body, "VersioningConfiguration")
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_IMPLEMENTED:
            raise
        s3.request("GET", bucket, {"max-keys": "1"})
        return TargetFacts(is_versioned=False)
    if text_in(versioning, "Status") != "Enabled":
        return TargetFacts(is_versioned=False)
    try:
        return TargetFacts(True, has_object_lock=b">Enabled<" in s3.request("GET", bucket, {"object-lock": ""}).body)
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_FOUND and is_transient(error):
            raise
        return TargetFacts(is_versioned=True)


def _each[T, R](items: Sequence[T], do: Callable[[T], R]) -> list[R]:
    return bounded_map(PARTS_AT_ONCE, do, items)
