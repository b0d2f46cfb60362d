"""Reads a copy as a client does, and compares it with the version on MinIO's drives."""

import hashlib
from collections.abc import Iterator, Mapping
from contextlib import closing
from urllib.parse import parse_qsl

from objstore.client.copying.bodies import RelayedBody
from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.s3.attributes import covers, shown_in
from objstore.client.copying.s3.upload import VERSION_ID
from objstore.client.copying.version import CONTENT_HEADERS, ListedObject
from objstore.client.s3 import S3Client, S3Refused
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.drives.bodies import DriveVersion, read_body

_NOT_SERVED = "aws-chunked"


def read_back(s3: S3Client, bucket: str, original: DriveVersion, copy: ListedObject) -> None:
    """Raises NotCopyable if the copy differs, or another ClientError if it cannot be read.

    The latest version is requested without its id, which also proves that it is current.
    """
    path, query = f"{bucket}/{copy.key}", {} if copy.is_latest else {"versionId": copy.id}
    if copy.is_marker:
        if copy.is_latest and _exists(s3, path):
            raise NotCopyable("its copy has a current version, although MinIO has deleted the key")
        return
    with closing(s3.stream("GET", path, query)) as response:
        md5 = RelayedBody.of(response).digest()
    differing = list(_differing_headers(dict(original.described.headers), response.headers))
    if response.headers.get(VERSION_ID, NULL) not in (copy.id, original.described.id):
        differing.append("version")
    if response.size != original.described.size_bytes or (md5 != original.described.etag and md5 != _md5(original)):
        differing.append("body")
    if differing:
        raise NotCopyable(f"its copy differs from MinIO's files in: {', '.join(differing)}")


def _exists(s3: S3Client, path: str) -> bool:
    try:
        s3.request("HEAD", path)
    except S3Refused as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        return False
    return True


def _md5(version: DriveVersion) -> str:
    digest = hashlib.md5(usedforsecurity=False)
    for block in read_body(version, is_strict=False):
        digest.update(block)
    return digest.hexdigest()


def _differing_headers(original: Mapping[str, str], shown: Mapping[str, str]) -> Iterator[str]:
    for name, value in original.items():
        if (name in CONTENT_HEADERS or name.startswith("x-amz-meta-")) and value.strip() and _NOT_SERVED not in value:
            # A response may encode other characters than ASCII.
            if name not in shown or (value.isascii() and "=?" not in value and shown[name].split() != value.split()):
                yield name
    tags = parse_qsl(original.get("x-amz-tagging", ""), keep_blank_values=True)
    if str(len(tags)) != shown.get("x-amz-tagging-count", "0"):
        yield "tags"
    locks = shown_in(shown)
    yield from (name for name, lock in shown_in(original).items() if not covers(name, locks.get(name, ""), lock))
