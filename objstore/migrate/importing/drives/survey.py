"""Reads all metadata on MinIO's drives before an import, to find its size and whatever it will not be able to read."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from objstore.client.errors import ClientError
from objstore.migrate.importing.drives.client import DriveS3
from objstore.migrate.importing.drives.omissions import server_omissions, version_omissions
from objstore.migrate.importing.drives.volume import VolumeKey
from objstore.migrate.importing.identities.entries import StoreIdentities
from objstore.migrate.importing.identities.passes import identities_problem
from objstore.migrate.importing.passes import ImportObserver
from objstore.migrate.importing.report import ImportProblem
from objstore.migrate.importing.s3.bucket import unsupported_settings
from objstore.proxy.s3.protocol.target import is_bucket_name, is_reserved
from objstore.runtime.disk.minio_drives import is_fenced

_REMNANTS_NAMED = 10
_REMNANTS = "of deleted or unfinished writes on too few drives, which MinIO does not serve either"
_MOVED_REMNANTS = "on too few drives, because they have been moved already, or MinIO had deleted or not finished them"
_OTHER_NAME = "objstore does not allow this name for a bucket; objstore import can rename it with {}=NEW"
_UNKNOWN_SETTING = "setting {}: this release does not know it; import the bucket from a running MinIO"


@dataclass(slots=True)
class VolumeSurvey:
    """The versions and bytes that can be read, and the number of problems that report() has received.

    on_key: Receives each key with its bucket, so that nobody else needs to walk the drives.
    totals: The number of keys and their bytes, by the bucket's name in the destination.
    """

    source: DriveS3
    observer: ImportObserver
    report: Callable[[ImportProblem], None]
    on_key: Callable[[str, VolumeKey], None] = lambda bucket, key: None
    versions: int = 0
    size_bytes: int = 0
    problems: int = 0
    totals: dict[str, tuple[int, int]] = field(default_factory=dict)

    def add_server(self) -> None:
        for text in server_omissions(self.source.volume):
            self.observer.notice(text)

    def add_identities(self, read: Callable[[], StoreIdentities]) -> None:
        try:
            for (kind, name), reason in sorted(read().refused.items()):
                self._report(ImportProblem("", f"{kind} {name}", "", reason))
        except ClientError as error:
            self._report(identities_problem(error))

    def add_buckets(self, buckets: Sequence[tuple[str, str]]) -> None:
        """buckets: The names on the drives and in the destination."""
        for source_name, name in buckets:
            try:
                if not is_bucket_name(name) or is_reserved(name):
                    raise ClientError(_OTHER_NAME.format(source_name))
                self.source.request("GET", source_name)
            except ClientError as error:
                self._report(ImportProblem(name, "", "", str(error)))
                continue
            unknown = map(_UNKNOWN_SETTING.format, self.source.unknown_settings(source_name))
            for reason in (*unsupported_settings(self.source, source_name), *unknown):
                self._report(ImportProblem(name, "", "", reason))
            self._add_keys(source_name, name)

    def _add_keys(self, source_name: str, name: str) -> None:
        remnants, named, omitted, earlier_bytes, keys = 0, [], Counter[str](), self.size_bytes, 0
        for count, key in enumerate(self.source.volume.keys(source_name)):
            self.observer.listing(name, count)
            self.on_key(source_name, key)
            keys += bool(key.versions)
            remnants += key.has_remnant
            if key.has_remnant and remnants <= _REMNANTS_NAMED:
                named.append(key.name)
            for version, _ in key.versions:
                if version.refusal:
                    self._report(ImportProblem(name, key.name, version.id, version.refusal))
                else:
                    self.versions += 1
                    self.size_bytes += version.size_bytes
                    omitted.update(version_omissions(version))
        self.totals[name] = keys, self.size_bytes - earlier_bytes
        for what, count in sorted(omitted.items()):
            self.observer.notice(f"{name}: {count} version(s) are copied without {what}")
        if remnants:
            kinds = _MOVED_REMNANTS if any(map(is_fenced, self.source.volume.drives)) else _REMNANTS
            names = ", ".join(sorted(named)) + ", …" * (remnants > len(named))
            self.observer.notice(f"{name}: {remnants} key(s) have remnants {kinds}: {names}")

    def _report(self, problem: ImportProblem) -> None:
        self.problems += 1
        self.report(problem)
