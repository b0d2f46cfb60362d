"""Answers the import's reads of an S3 source from MinIO's drives, so that all its rules apply to them unchanged."""

import re
from collections.abc import Generator, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from urllib.parse import parse_qsl

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.s3.attributes import TAGS
from objstore.client.exchange import ReplayableBody, StreamingResponse
from objstore.client.login import ApiResponse
from objstore.client.s3 import S3Client, refusal_of
from objstore.http.s3_documents import Content, document
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.drives.bodies import DriveVersion, read_body
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.volume import MinioVolume, VolumeKey

_SETTINGS = {
    "policy": "PolicyConfigJSON",
    "notification": "NotificationConfigXML",
    "lifecycle": "LifecycleConfigXML",
    "object-lock": "ObjectLockConfigXML",
    "versioning": "VersioningConfigXML",
    "encryption": "EncryptionConfigXML",
    "tagging": "TaggingConfigXML",
    "replication": "ReplicationConfigXML",
}
"""The field with each subresource of a bucket."""
_OTHER_DOCUMENTS = ("QuotaConfigJSON", "BucketTargetsConfigJSON", "BucketTargetsConfigMetaJSON")
"""The targets belong to the replication rules, which are reported."""
_PRIVATE_ELEMENT = re.compile(rb"<ExpiryUpdatedAt>[^<]*</ExpiryUpdatedAt>")
"""MinIO stores this with the lifecycle rules, and does not show it."""
_QUOTA_PATH = "minio/admin/v3/get-bucket-quota"
_CACHED_KEYS = 128
"""Twice the most transfers that run at once. Without the cache, each version of a key would parse all the others."""


class DriveS3(S3Client):
    """Reads buckets and objects, but does not list them. It has neither a connection nor credentials."""

    def __init__(self, volume: MinioVolume) -> None:
        self.volume = volume
        self._key = lru_cache(_CACHED_KEYS)(volume.key)
        self._bucket_settings = lru_cache(1)(volume.bucket_settings)

    def forget(self) -> None:
        """Makes the next requests read the drives again."""
        self._key.cache_clear()
        self._bucket_settings.cache_clear()

    def unknown_settings(self, bucket: str) -> list[str]:
        """Returns the fields with documents that no request shows, as another release of MinIO may store them."""
        known, fields = {*_SETTINGS.values(), *_OTHER_DOCUMENTS}, self._bucket_settings(bucket)
        unknown = [name for name, value in fields.items() if isinstance(value, bytes) and value and name not in known]
        has_old_lock = fields.get("LockEnabled") and not fields.get(_SETTINGS["object-lock"])
        return unknown + ["LockEnabled"] * bool(has_old_lock)

    def version(self, bucket: str, key: str, version_id: str | None) -> DriveVersion:
        """Returns a version or a delete marker, or without an id the latest. Raises ClientError."""
        found: VolumeKey = self._key(bucket, key)
        for each in found.versions:
            if version_id is None or each.described.id in (version_id, UNKNOWN):
                if each.described.refusal:
                    raise NotCopyable(each.described.refusal)
                return each
        raise refusal_of(f"{bucket}/{key}", HTTPStatus.NOT_FOUND, "NoSuchKey", "The drives do not have it.")

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: bytes = b"",
        headers: Mapping[str, str] | None = None,
    ) -> ApiResponse:
        assert method in ("GET", "HEAD")
        query, (bucket, _, key) = query or {}, path.partition("/")
        subresource = next((name for name in query if name not in ("versionId", "max-keys")), "")
        if path == _QUOTA_PATH and "bucket" in query:
            content = self._bucket_settings(query["bucket"]).get("QuotaConfigJSON") or b"{}"
        elif key:
            content = _attribute(path, self.version(bucket, key, query.get("versionId")), subresource)
        elif subresource:
            content = self._bucket_settings(bucket).get(_SETTINGS.get(subresource, "")) or b""
            content = _PRIVATE_ELEMENT.sub(b"", content) if subresource == "lifecycle" else content
            if not content:
                raise refusal_of(path, HTTPStatus.NOT_FOUND, "NoSuchConfiguration", "The bucket does not have it.")
        else:
            content = b""
            self._bucket_settings(bucket)  # Without its settings, it is not even known whether a bucket has versions.
        return ApiResponse(HTTPStatus.OK, {}, content)

    def stream(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        body: ReplayableBody | None = None,
        headers: Mapping[str, str] | None = None,
    ) -> StreamingResponse:
        assert method in ("GET", "HEAD")
        bucket, _, key = path.partition("/")
        version = self.version(bucket, key, (query or {}).get("versionId"))
        span = range(version.described.size_bytes if method == "GET" else 0)
        if wanted := (headers or {}).get("range"):
            first, _, last = wanted.removeprefix("bytes=").partition("-")
            span = range(int(first), int(last) + 1)
        shown = dict(version.described.headers)
        shown["x-amz-tagging-count"] = str(len(_tags(version)))
        if version.described.checksum is not None:
            shown[f"x-amz-checksum-{version.described.checksum[0]}"] = version.described.checksum[1]
        blocks = (block for block in read_body(version, span, is_strict=False))
        return _DriveResponse(blocks, shown, len(span))


@dataclass(slots=True)
class _DriveResponse:
    """See StreamingResponse. Reading the body raises NotCopyable."""

    blocks: Generator[bytes]
    headers: dict[str, str]
    size: int | None
    status: int = HTTPStatus.OK
    body: bytes = b""

    def load(self) -> None:
        self.body = b"".join(self.blocks)

    def pieces(self, at_once_bytes: int) -> Iterator[bytes]:
        return self.blocks

    def close(self) -> None:
        self.blocks.close()


def _attribute(path: str, version: DriveVersion, name: str) -> bytes:
    """The headers of a version show its whole lock, so a request for more finds nothing."""
    if name == TAGS:
        tags: list[tuple[str, Content]] = [("Tag", [("Key", key), ("Value", text)]) for key, text in _tags(version)]
        return document("Tagging", [("TagSet", tags)])
    if name:
        raise refusal_of(path, HTTPStatus.NOT_FOUND, "NoSuchObjectLockConfiguration", "The version does not have it.")
    return b""


def _tags(version: DriveVersion) -> list[tuple[str, str]]:
    return parse_qsl(dict(version.described.headers).get("x-amz-tagging", ""), keep_blank_values=True)
