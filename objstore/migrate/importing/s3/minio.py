"""What the import of a bucket does differently if the source is MinIO: its policy, its quota and its hidden keys.

MinIO stores an object as a folder, and its listings do not look into the folder of an object. While `a` exists, even as
a delete marker, they omit `a/b` and `a/c/d`. The prefix `a/` finds nothing, so a hidden key can only be looked up by
its name. The import knows the names that it has copied before, and searches MinIO's drives for the others, unless the
operator has listed them in a file.
"""

import json
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from email.utils import parsedate_to_datetime
from itertools import chain, islice
from pathlib import Path

from objstore.client.copying.s3.listing import versions_of
from objstore.client.copying.version import MARKER, ListedObject, listed_ticks
from objstore.client.errors import ClientError, Stopped
from objstore.client.s3 import S3Refused
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.journal import SOURCE, ImportJournal
from objstore.migrate.importing.minio_admin import MinioAdmin, parsing
from objstore.migrate.importing.s3.minio_search import key_of_folder, keys_below
from objstore.migrate.importing.settings import SettingsLedger
from objstore.proxy.authz.policy.minio_policies import bucket_policy

_MAY_HIDE = (
    "MinIO does not list a key such as a/b while an object a exists, and the search for such keys has failed ({}); "
    "use MinIO's root key, or add --hidden-keys as in doc/operations/import.md"
)
_MAY_LACK_VERSIONS = (
    "{}: only the current version is copied, because MinIO does not list a key below another object; to copy any "
    "older ones, import from its drives"
)


@dataclass(frozen=True, slots=True)
class MinioSource:
    """All methods raise ClientError.

    admin, destination: The admin APIs of both stores.
    notice: Shows a text to the operator.
    key_file: Has a line BUCKET/KEY for each object, which may be the path of its folder on a drive of MinIO.
    """

    admin: MinioAdmin
    destination: MinioAdmin
    notice: Callable[[str], None]
    key_file: Path | None = None

    def bucket_policy(self, bucket: str, text: str) -> str:
        """Returns the policy that has the same effect here, or '' if the source's has none."""
        with parsing("the policy"):
            policy, named = bucket_policy(json.loads(text))
        if named:
            self.notice(f"{bucket}: the policy's statements for {', '.join(named)} are left out, as MinIO ignores them")
        return json.dumps(policy, separators=(",", ":")) if policy["Statement"] else ""

    def copy_quota(self, source_name: str, name: str, ledger: SettingsLedger) -> None:
        try:
            size_bytes = self.admin.quota(source_name)
        except S3Refused as error:
            if error.status == HTTPStatus.NOT_FOUND and error.code == "XMinioAdminNoSuchQuotaConfiguration":
                size_bytes = 0
            else:
                self.notice(f"quotas are not copied, because the source does not show them: {error}")
                return
        ledger.copy(
            "quota",
            str(size_bytes or ""),
            lambda: str(self.destination.quota(name) or ""),
            lambda value: self.destination.set_quota(name, int(value or 0)),
        )

    def search(self, bucket: str, journal: ImportJournal, gaps: list[str]) -> list[str]:
        """Returns the keys that may be hidden. If they cannot be found, it adds the reason to `gaps`."""
        if self.key_file is not None:
            return []
        try:
            return sorted(set(keys_below(self.admin, bucket, journal.source_keys())))
        except Stopped:
            raise
        except ClientError as error:
            gaps.append(_MAY_HIDE.format(error))
            return []

    def hidden_keys(
        self, bucket: str, journal: ImportJournal, found: Iterable[str], gaps: list[str], *, is_versioned: bool
    ) -> Iterator[str]:
        """See HidingPair. `found` is the result of search(). Also raises OSError."""
        for key in chain(journal.unlisted_keys(), found, self._keys_in_file(bucket)):
            parents = (key[:index] for index, character in enumerate(key) if character == "/")
            parent = next((each for each in parents if journal.has_listed(SOURCE, each)), None)
            if parent is not None and not journal.has_listed(SOURCE, key):
                yield key
                if journal.has_listed(SOURCE, key):
                    self.notice(f"{bucket}: the object {parent} hides keys, which the import looks up by their names")
                    if is_versioned and not any(versions_of(self.admin.s3, bucket, key, is_versioned=True)):
                        gaps.append(_MAY_LACK_VERSIONS.format(key))

    def current_version(self, bucket: str, key: str, *, is_versioned: bool) -> list[ListedObject]:
        """Returns the version, if any, of a key that even a listing with its own prefix omits."""
        s3 = self.admin.s3
        if not is_versioned:  # MinIO answers a listing of one row by reading the object of that name.
            return list(islice(versions_of(s3, bucket, key, is_versioned=False, page_rows=1), 1))
        try:
            headers = s3.request("HEAD", f"{bucket}/{key}").headers
        except S3Refused as error:
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            if error.headers.get("x-amz-delete-marker") != "true":
                return []
            headers = {"last-modified": error.headers.get("date", ""), **error.headers, "etag": MARKER}
        with parsing("the response for a hidden key"):
            version_id, etag = headers.get("x-amz-version-id", NULL), headers["etag"].strip('"')
            ticks = listed_ticks(version_id, parsedate_to_datetime(headers["last-modified"]).isoformat())
            return [ListedObject(key, version_id, etag, int(headers.get("content-length", 0)), ticks)]

    def _keys_in_file(self, bucket: str) -> Iterator[str]:
        if self.key_file is None:
            return
        with self.key_file.open(encoding="utf-8-sig", errors="replace") as lines:
            for line in lines:
                name, _, key = line.removesuffix("\n").removeprefix("./").partition("/")
                if name == bucket and key:
                    yield key_of_folder(key)
