"""The BucketPair for MinIO's drives. It is that of an S3 source, with another listing and a stricter verification.

An ETag usually proves a body. If MinIO ran with --no-compat, ETags are random, and nothing marks them as such. A body
that does not match its ETag is therefore judged by the client's checksum, by parity or by the shards' hashes.
"""

import base64
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import accumulate, islice

from objstore.client.copying.errors import DAMAGED, NotCopyable
from objstore.client.copying.s3.parts import layout_of, own_layout
from objstore.client.copying.version import MARKER, ListedObject
from objstore.client.s3 import S3Client
from objstore.client.transfer.workers import Workers
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.migrate.importing.drives.bodies import DriveVersion, read_body
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.quorum import UNKNOWN
from objstore.migrate.importing.drives.read_ahead import KEYS_AHEAD
from objstore.migrate.importing.drives.volume import VolumeKey
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.minio_admin import MinioAdmin
from objstore.migrate.importing.model import ImportRecord, ImportWrite, ObjectContent
from objstore.migrate.importing.plan import STAND_IN
from objstore.migrate.importing.s3.minio import MinioSource
from objstore.migrate.importing.s3.pair import S3BucketPair
from objstore.migrate.importing.s3.transfer import BodyTransfer
from objstore.runtime.checksum import hasher

_NS_PER_TICK = 10**9 // TICKS_PER_SECOND
_NEW_ETAGS = "some intact objects have ETags that are not MD5s, as with MinIO's --no-compat; their copies have new ones"


@dataclass(frozen=True, slots=True)
class DriveStores:
    """What the pairs of one pass share. `notice` is that of its observer."""

    source: DriveS3
    destination: S3Client
    admin: MinioAdmin
    journal: ImportJournal
    workers: Workers
    notice: Callable[[str], None]
    keeps_times: bool = True
    is_dry: bool = False


class DriveBucketPair(S3BucketPair):
    """Unreadable versions are listed too, so that each pass reports them."""

    _source: DriveS3

    def __init__(self, stores: DriveStores, names: tuple[str, str]) -> None:
        minio = MinioSource(MinioAdmin(stores.source), stores.admin, stores.notice)
        super().__init__(
            stores.source, stores.destination, names, stores.journal, stores.workers,
            keeps_times=stores.keeps_times, is_dry=stores.is_dry, minio=minio,
        )  # fmt: skip
        self._has_new_etags = False
        self._trusts_etags = True
        """After the first mismatch, each MD5 is computed before the upload, so that no further body is sent twice."""
        self._unknown: dict[str, str] = {}

    def refusal_of(self, name: str) -> str:
        """Returns the refusal of a listed name without known versions. A folder cannot be looked up as a key."""
        return self._unknown[name]

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        self._source.forget()
        volume = self._source.volume
        for each in volume.keys(self.source_name) if key is None else [volume.key(self.source_name, key)]:
            for version, _ in each.versions:
                if version.id == UNKNOWN:
                    self._unknown[each.name] = version.refusal
            yield from listed_versions(each)

    def hidden_keys(self, gaps: list[str]) -> Iterator[str]:
        return iter(())

    def read_ahead(self, keys: Iterable[str]) -> Iterator[str]:
        left = iter(keys)
        while batch := list(islice(left, KEYS_AHEAD)):
            self._source.volume.read_ahead(self.source_name, batch)
            yield from batch

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        if version.id == UNKNOWN:
            raise NotCopyable(self.refusal_of(version.key))
        if version.id == STAND_IN:
            return super().copy(version, write)
        stored = self._source.version(self.source_name, version.key, version.id)

        def announce(content: ObjectContent) -> None:
            if content.etag != version.etag:
                self._verify(stored)
                self._has_new_etags = True
            write.announce(content)

        trusted_etag = self._trusts_etags
        try:
            return super().copy(version, replace(write, announce=announce))
        except NotCopyable as error:
            if not (trusted_etag and str(error) == DAMAGED):
                raise
        self._trusts_etags = False
        return super().copy(version, replace(write, announce=announce))

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        if self._has_new_etags and self._minio is not None:
            self._minio.notice(f"{self.name}: {_NEW_ETAGS}")
        return super().finish(is_final=is_final, has_foreign=has_foreign)

    def is_in_source(self, record: ImportRecord) -> bool:
        versions = self._source.volume.key(self.source_name, record.key).versions
        return any(each.described.id == record.source_id or each.described.refusal for each in versions)

    def _transfer(self, version: ListedObject, conditions: Mapping[str, str]) -> BodyTransfer:
        layout = self._source.version(self.source_name, version.key, version.id).described.layout
        sizes = [size_bytes for _, size_bytes in layout.parts] if layout else []
        parts = layout_of([0, *accumulate(sizes)], len(sizes), version.size_bytes, is_exact=False) if sizes else None
        transfer = super()._transfer(version, conditions)
        return replace(transfer, layout=parts or own_layout(version.size_bytes), trusts_etag=self._trusts_etags)

    def _verify(self, version: DriveVersion) -> None:
        """Raises NotCopyable or Stopped."""
        algorithm, expected = version.described.checksum or ("", "")
        digest = hasher(algorithm) if algorithm else None
        for block in read_body(version, is_strict=digest is None):
            self._destination.account.session.check()
            if digest is not None:
                digest.update(block)
        if digest is not None and base64.b64encode(digest.digest()).decode() != expected:
            raise NotCopyable(DAMAGED)


class TakeoverPair(DriveBucketPair):
    """No client has written to its destination yet, so every setting there is the import's, even without a journal."""

    def prepare(self) -> list[str]:
        self._settings.adopt()
        return super().prepare()


def listed_versions(key: VolumeKey) -> Iterator[ListedObject]:
    for place, (version, _) in enumerate(key.versions):
        etag = version.etag if version.layout or version.refusal else MARKER
        yield ListedObject(key.name, version.id, etag, version.size_bytes, version.time_ns // _NS_PER_TICK, not place)
