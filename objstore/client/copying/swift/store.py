"""The requests with which an OrderedTarget writes to a container of a Swift cluster.

A multipart object, or one that exceeds the cluster's size limit, becomes a static large object. Its segments are
CONTAINER_segments/objstore/<SHA-256 of the key>/<time of the version>/<number>, so a repeated write reuses their names.
Swift has no tags, which are left out, and no object lock.
"""

import hashlib
import json
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import accumulate, pairwise

from objstore.client.account import Account
from objstore.client.copying.bodies import digested, md5_of, opened, stored_md5s
from objstore.client.copying.errors import DAMAGED, NotCopyable
from objstore.client.copying.names import check_name_is_kept
from objstore.client.copying.ordered import OrderedWrite
from objstore.client.copying.records import CopyRecord
from objstore.client.copying.s3.attributes import LOCKS
from objstore.client.copying.s3.store import PARTS_AT_ONCE
from objstore.client.copying.stores import TargetFacts
from objstore.client.copying.swift.versions import (
    VERSION_ID,
    VERSIONING,
    listing_of,
    put_marker,
    remove_version,
    versions_of,
)
from objstore.client.copying.version import CONTENT_HEADERS, ListedObject, StoredCopy
from objstore.client.errors import ClientError, RequestRefused
from objstore.core.http.headers import is_true
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.runtime.concurrency.bounded_map import bounded_map

_SEGMENT_BYTES = 1 << 30


class SwiftStore:
    """See OrderedStore."""

    def __init__(self, account: Account, container: str) -> None:
        self._account, self._container, self._segments = account, container, f"{container}_segments"
        self._is_versioned = self._has_segments = self._keeps_archive = False

    def check(self) -> TargetFacts:
        try:
            found = self._account.head(f"/{self._container}")
        except RequestRefused as error:
            if error.status != HTTPStatus.UNAUTHORIZED:
                raise
            found = self._account.head(f"/{self._container}")  # The session now replaces its expired token.
        if found is None:
            raise ClientError(f"the account {self._account.name} has no container {self._container!r}")
        self._is_versioned = is_true(found.get(VERSIONING))
        # Older versions of a large object still need their segments.
        self._keeps_archive = not found.keys().isdisjoint((VERSIONING, "x-versions-location", "x-history-location"))
        absent = (HTTPStatus.NOT_FOUND, HTTPStatus.FORBIDDEN)
        self._has_segments |= (
            self._account.session.request("HEAD", f"/{self._segments}", also=absent).status not in absent
        )
        return TargetFacts(self._is_versioned)

    def listing(self, prefix: str = "", after: str = "") -> Iterator[ListedObject]:
        return listing_of(self._account, self._container, prefix, after, is_versioned=self._is_versioned)

    def versions(self, key: str) -> Iterator[ListedObject]:
        check_name_is_kept(self._account, key)  # All work on a key begins here.
        if self._is_versioned:
            return versions_of(self._account, self._container, key, is_versioned=True)
        # Swift's listings may be outdated, so the object itself is read.
        path, also = f"/{self._container}/{key}", (HTTPStatus.NOT_FOUND,)
        found = self._account.session.request("HEAD", path, headers={"X-Newest": "true"}, also=also)
        etag = found.headers.get("etag", "").strip('"')
        return iter(() if found.status in also else [ListedObject(key, NULL, etag, 0, 0)])

    def put(self, write: OrderedWrite) -> StoredCopy:
        version, path = write.version, f"/{self._container}/{write.version.key}"
        if version.encryption is not None:
            raise NotCopyable("it is encrypted, and the Swift API cannot request that; allow plaintext for the target")
        for name in LOCKS:
            write.attributes.pop(name, None)
        headers = {name: value for name, value in version.headers.items() if name in CONTENT_HEADERS}
        headers |= {f"x-object-meta-{name}": value for name, value in version.metadata.items()}
        folder, spans = self._folder(version.key, version.time.ticks), self._spans(write)
        try:
            if spans:
                self._account.put(f"/{self._segments}")
                self._has_segments = True
                put_segment = partial(self._put_segment, write, folder, stored_md5s(version))
                segments = bounded_map(PARTS_AT_ONCE, put_segment, list(enumerate(spans)))
                etag = hashlib.md5("".join(md5 for _, md5 in segments).encode(), usedforsecurity=False).hexdigest()
                write.announce(etag)
                manifest = json.dumps([{"path": name, "etag": md5} for name, md5 in segments]).encode()
                stored = self._account.put(path, manifest, headers, {"multipart-manifest": "put"})
            else:
                etag = headers["etag"] = md5_of(write.source, version)
                write.announce(etag)
                with opened(write.source, version) as body:
                    stored = self._account.put(path, body, headers)
        except RequestRefused as error:
            if error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
                raise NotCopyable(DAMAGED) from None
            raise
        self._sweep_replaced(version.key, folder)
        return StoredCopy(stored.headers.get(VERSION_ID, "") if self._is_versioned else NULL, etag)

    def delete(self, key: str) -> str:
        marker_id = put_marker(self._account, f"/{self._container}/{key}")
        self._sweep_replaced(key)
        return marker_id

    def update(self, key: str, record: CopyRecord, name: str, value: str) -> None:
        if name in LOCKS and value:
            raise NotCopyable(f"its {name} was not copied, because Swift has no object lock")

    def remove(self, key: str, record: CopyRecord) -> None:
        remove_version(self._account, self._container, key, record.id)
        self._sweep(self._folder(key, record.ticks))

    def abort(self, key: str, upload_id: str) -> None:
        """Swift has no uploads. The next attempt replaces the segments of an interrupted one."""

    def close(self) -> None:
        self._account.session.close()

    def _spans(self, write: OrderedWrite) -> list[range]:
        """Returns the ranges of the segments, which are the parts if the limits allow. A plain object has none."""
        size_bytes, sizes = write.version.size_bytes, write.version.part_sizes
        bytes_max = self._account.limit("swift", "max_file_size", 5 << 30)
        count_max = self._account.limit("slo", "max_manifest_segments", 1000)
        if 1 < len(sizes) <= count_max and max(sizes) <= bytes_max and "slo" in self._account.info:
            return [range(*each) for each in pairwise([0, *accumulate(sizes)]) if each[0] < each[1]]
        step = min(max(_SEGMENT_BYTES, -(-size_bytes // count_max)), bytes_max)
        starts = range(0, size_bytes if size_bytes > bytes_max else 0, step)
        if len(starts) > count_max:
            raise NotCopyable(f"the target accepts at most {count_max} segments of {bytes_max} bytes")
        return [range(start, min(start + step, size_bytes)) for start in starts]

    def _put_segment(
        self, write: OrderedWrite, folder: str, md5s: Mapping[range, str], numbered: tuple[int, range]
    ) -> tuple[str, str]:
        """Returns the path and the MD5, which the cluster has verified."""
        path = f"/{self._segments}/{folder}{numbered[0]:05}"
        with digested(partial(opened, write.source, write.version), numbered[1], md5s.get(numbered[1])) as part:
            self._account.put(path, part.body, {"etag": part.md5})
        return path, part.md5

    def _folder(self, key: str, ticks: int | None = None) -> str:
        return f"objstore/{hashlib.sha256(key.encode()).hexdigest()}/" + ("" if ticks is None else f"{ticks}/")

    def _sweep_replaced(self, key: str, kept: str = "") -> None:
        if not self._keeps_archive:
            self._sweep(self._folder(key), kept)

    def _sweep(self, prefix: str, kept: str = "") -> None:
        for entry in self._account.objects(self._segments, prefix, is_unseen_empty=True) if self._has_segments else ():
            if not (kept and entry.name.startswith(kept)):
                self._account.delete(f"/{self._segments}/{entry.name}")
