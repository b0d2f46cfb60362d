"""Names what MinIO's drives have besides buckets, objects and identities, and what therefore gets no copy.

None of it makes an import incomplete, because no later pass could copy it.
"""

from collections.abc import Iterator
from contextlib import suppress

from objstore.client.errors import ClientError
from objstore.migrate.importing.drives.volume import MinioVolume
from objstore.migrate.importing.drives.xl_meta import XlVersion
from objstore.migrate.importing.s3.pair import is_copied_header
from objstore.runtime.disk.minio_drives import SYSTEM_FOLDER

_ATTRIBUTES = ("etag", "x-amz-tagging", "x-amz-object-lock-", "x-amz-replication-status", "x-minio-internal-")
"""The beginnings of the headers that are copied in another way, or that describe only MinIO's own state."""
_SERVER_OBJECTS = {
    "config/tier-config.bin": "MinIO's remote tiers are not copied; see doc/operations/storage-classes.md",
    "config/site-replication/state.json": "MinIO's site replication is not copied; see doc/operations/second-site.md",
}


def version_omissions(version: XlVersion) -> Iterator[str]:
    for name, _ in version.headers:
        if not (is_copied_header(name) or name.startswith(_ATTRIBUTES)):
            yield f"the header {name}"
    if version.has_part_checksums:
        yield "the checksums of their parts"


def server_omissions(volume: MinioVolume) -> Iterator[str]:
    if uploads := sum(bool(key.versions) for key in volume.keys(SYSTEM_FOLDER, "multipart/")):
        yield f"{uploads} unfinished multipart upload(s) are not copied, so their clients must start them again"
    if subsystems := sorted(set(_configured_subsystems(volume))):
        yield (
            f"the settings of mc admin config set are not copied ({', '.join(subsystems)}); "
            "doc/coming-from-minio.md names their counterparts"
        )
    for name, text in _SERVER_OBJECTS.items():
        if volume.key(SYSTEM_FOLDER, name).versions:
            yield text


def _configured_subsystems(volume: MinioVolume) -> Iterator[str]:
    """Each entry of the history has the arguments of one command. Only their first word is certainly no secret."""
    for key in volume.keys(SYSTEM_FOLDER, "config/history/"):
        name = ""
        with suppress(ClientError, UnicodeDecodeError):
            name = (volume.content(key) or b"").decode().partition(" ")[0].partition(":")[0]
        yield name if name.isidentifier() else "some that are encrypted or damaged"
