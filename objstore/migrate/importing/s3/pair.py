"""The BucketPair for an S3 source: the headers, tags, ACL and lock of each version."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace

from objstore.client.copying.errors import NotCopyable, is_transient
from objstore.client.copying.names import check_name_is_kept
from objstore.client.copying.s3.acls import grant_headers
from objstore.client.copying.s3.attributes import (
    ACL,
    HOLD,
    LOCKS,
    RETENTION,
    TAGS,
    VersionAttributes,
    covers,
    is_same,
    shown_in,
)
from objstore.client.copying.s3.listing import versions_of
from objstore.client.copying.s3.upload import ENCRYPTION, put_marker
from objstore.client.copying.version import CONTENT_HEADERS, MARKER, ListedObject
from objstore.client.errors import ClientError
from objstore.client.s3 import S3Client, S3Refused
from objstore.client.transfer.workers import Workers
from objstore.core.imported_ids import GIVEN_ID, OWN_IDS, is_importable
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import REHEARSED, BucketPair, ImportRecord, ImportWrite, ObjectContent
from objstore.migrate.importing.s3.bucket import S3BucketFacts, S3BucketSettings, withheld
from objstore.migrate.importing.s3.minio import MinioSource
from objstore.migrate.importing.s3.rehearsal import RehearsedS3
from objstore.migrate.importing.s3.transfer import BodyTransfer, abort_leftover_uploads
from objstore.migrate.importing.source_users import SourceUsers
from objstore.proxy.authz.original_time import ORIGINAL_TIME

_CLASS, _REDIRECT = "x-amz-storage-class", "x-amz-website-redirect-location"
_KMS_KEY = f"{ENCRYPTION}-aws-kms-key-id"
_COPIED = CONTENT_HEADERS | {_CLASS, _REDIRECT, ENCRYPTION, _KMS_KEY}
_CHANGED_HERE = "it was changed in the destination, and the import does not replace that value"


@dataclass(slots=True)
class _SourceAttributes:
    """The attributes of a version in the source.

    known: The values that the source has shown, where '' means that the attribute is not set.
    unknown: For each of the other attributes, the reason why the source has not shown it.
    lost: What cannot be copied of the values.
    """

    known: dict[str, str]
    unknown: dict[str, str] = field(default_factory=dict)
    lost: list[str] = field(default_factory=list)


def is_copied_header(name: str) -> bool:
    return name in _COPIED or name.startswith("x-amz-meta-")


class S3BucketPair(BucketPair):
    """See BucketPair, RestrictingPair and HidingPair.

    With `keeps_times`, the destination's user must be an administrator of the account.
    """

    def __init__(
        self,
        source: S3Client,
        destination: S3Client,
        names: tuple[str, str],
        journal: ImportJournal,
        workers: Workers,
        *,
        keeps_times: bool,
        is_dry: bool = False,
        minio: MinioSource | None = None,
        users: SourceUsers | None = None,
    ) -> None:
        self.source_name, self.name = names
        self._is_dry, self._minio = is_dry, minio
        destination = RehearsedS3(destination, self.name) if is_dry else destination
        self._source, self._destination = source, destination
        self._journal, self._workers, self._keeps_times = journal, workers, keeps_times
        self._settings = S3BucketSettings(source, destination, *names, journal, minio, users or SourceUsers())
        self._facts = S3BucketFacts()
        self._refused: dict[tuple[str, str], str] = {}
        """The optional headers that the destination has refused, with its error codes."""
        self._unprotected: set[int] = set()
        """The numbers of the records whose copies may lack a lock or tags."""
        self._hidden: list[str] | None = None
        """The result of the search for the keys that MinIO does not list."""

    def prepare(self) -> list[str]:
        reasons: list[str] = []
        self._facts = self._settings.prepare(reasons)
        abort_leftover_uploads(self._destination, self._journal, self.name)
        return reasons

    def restrict(self, *, has_foreign: bool) -> list[str]:
        return self._settings.restrict(has_foreign=has_foreign)

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        return self._settings.finish(
            is_final=is_final, has_foreign=has_foreign, has_unprotected=bool(self._unprotected)
        )

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        is_versioned = self._facts.is_source_versioned
        versions = versions_of(self._source, self.source_name, key, is_versioned=is_versioned)
        if key is None or self._minio is None:
            return versions
        return iter(list(versions) or self._minio.current_version(self.source_name, key, is_versioned=is_versioned))

    def hidden_keys(self, gaps: list[str]) -> Iterator[str]:
        if self._minio is None:
            return iter(())
        if self._hidden is None:  # The search takes longer than a listing, so a pass does not repeat it.
            self._hidden = self._minio.search(self.source_name, self._journal, gaps)
        return self._minio.hidden_keys(
            self.source_name, self._journal, self._hidden, gaps, is_versioned=self._facts.is_source_versioned
        )

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        return versions_of(self._destination, self.name, key, is_versioned=self._facts.is_versioned, headers=OWN_IDS)

    def has_object(self, key: str) -> bool:
        return any(versions_of(self._destination, self.name, key, is_versioned=False))

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        check_name_is_kept(self._destination.account, version.key)
        conditions = {ORIGINAL_TIME: write.time.normal} if self._keeps_times else {}
        if self._keeps_times and self._facts.is_versioned and is_importable(version.id):
            conditions[GIVEN_ID] = version.id
        if version.is_marker:
            write.announce(ObjectContent(MARKER))
            if self._is_dry:
                return REHEARSED
            return put_marker(self._destination, f"{self.name}/{version.key}", conditions)
        if not self._facts.is_versioned:
            old = write.replaces
            conditions |= {"if-none-match": "*"} if old is None else {"if-match": f'"{old.content.etag}"'}
        transfer = self._transfer(version, conditions)
        with transfer.peek() if transfer.is_multipart or self._is_dry else transfer.open() as response:
            source = self._attributes(version, response.headers)
            if TAGS in source.unknown and self._settings.tags_restrict:
                raise NotCopyable(f"the policy depends on its {TAGS}, but {source.unknown[TAGS]}")
            wanted = {name: value for name, value in source.known.items() if value}
            # The lock follows in refresh(), so that only a verified copy is ever locked.
            early = (TAGS,) if self._settings.missing_restrictions else (TAGS, ACL)
            stored = {name: value for name, value in wanted.items() if name in early}
            headers, lost = self._headers(response.headers, stored)
            is_complete = stored == wanted and not source.unknown

            def announce(etag: str) -> None:
                write.announce(ObjectContent(etag, stored, "; ".join([*lost, *source.lost]), is_complete))

            try:
                if self._is_dry:
                    transfer.rehearse(headers, announce)
                    version_id = REHEARSED if self._facts.is_versioned else NULL
                elif transfer.is_multipart:
                    version_id = transfer.upload(response.headers, headers, announce)
                else:
                    version_id = transfer.put(response, headers, announce)
            except S3Refused as error:
                self._note_refusal(error, headers)
                raise
        # The headers of a slow completion are sent before the id is known.
        return version_id or (next(self.destination_versions(version.key)).id if self._facts.is_versioned else NULL)

    def refresh(self, version: ListedObject, record: ImportRecord, save: Callable[[ObjectContent], None]) -> None:
        self._unprotected.add(record.number)
        with self._transfer(version, {}).open("HEAD") as response:
            source = self._attributes(version, response.headers)
        content, failures = record.content, dict(source.unknown)
        for name in (HOLD, RETENTION, TAGS, ACL):
            old = content.attributes.get(name, "")
            new = source.known.get(name, old)
            if name == ACL and new not in ("", old) and (missing := self._missing_restrictions(failures)):
                new, failures[name] = "", withheld(missing)
            try:
                if not is_same(name, old, new) and self._change(record, name, old, new):
                    content = replace(content, attributes={**content.attributes, name: new})
                    save(content)
            except (S3Refused, NotCopyable) as error:
                if is_transient(error):
                    raise
                failures[name] = str(error).removeprefix(f"{self.name}/{record.key}: ")
        if content.is_complete == bool(failures):
            save(replace(content, is_complete=not failures))
        if failures.keys() <= {ACL}:
            self._unprotected.discard(record.number)
        if failures:
            raise NotCopyable("; ".join(f"its {name} was not copied: {why}" for name, why in failures.items()))

    def _missing_restrictions(self, failures: Mapping[str, str]) -> list[str]:
        lacks_tags = TAGS in failures and self._settings.tags_restrict
        return [*self._settings.missing_restrictions, *([f"the object's {TAGS}"] if lacks_tags else [])]

    def _change(self, record: ImportRecord, name: str, old: str, new: str) -> bool:
        """Replaces the value that the import has written. Returns False if a lock that was set here stays instead."""
        copy = self._copy_of(record)
        if name in LOCKS and not old:
            self._settings.enable_lock()
        current, _ = copy.read(name)
        is_own = is_same(name, current, old)
        if not is_own and name in LOCKS and covers(name, current, new):
            return False
        if not is_own and name not in LOCKS and new != current and (name, new) != (ACL, ""):
            raise NotCopyable(_CHANGED_HERE)
        # Without the bypass, the destination accepts only an extension of a retention.
        copy.write(name, new, owner=self._facts.owner, bypasses=is_own and bool(old))
        # A later pass must not lift an extension further than to the retention that was set here.
        return is_own or name not in LOCKS or not current

    def is_in_source(self, record: ImportRecord) -> bool:
        try:
            self._source.request("HEAD", f"{self.source_name}/{record.key}", self._source_query(record.source_id))
        except S3Refused as error:
            if error.status == HTTPStatus.METHOD_NOT_ALLOWED:  # The version is a delete marker.
                return any(each.id == record.source_id for each in self.source_versions(record.key))
            if error.status != HTTPStatus.NOT_FOUND:
                raise
            return False
        return True

    def remove(self, record: ImportRecord) -> None:
        headers = self._copy_of(record).unlock(record.content.attributes)
        if not self._facts.is_versioned:
            headers = {"if-match": f'"{record.content.etag}"'}
        self._destination.request("DELETE", f"{self.name}/{record.key}", self._query(record), headers=headers)
        self._unprotected.discard(record.number)

    def _transfer(self, version: ListedObject, conditions: Mapping[str, str]) -> BodyTransfer:
        return BodyTransfer(
            self._source, self._destination, self._journal, self._workers, self.source_name, self.name, version,
            self._source_query(version.id), conditions,
        )  # fmt: skip

    def _source_query(self, version_id: str) -> dict[str, str]:
        return {"versionId": version_id} if self._facts.is_source_versioned else {}

    def _query(self, record: ImportRecord) -> dict[str, str]:
        return {"versionId": record.destination_id} if self._facts.is_versioned else {}

    def _copy_of(self, record: ImportRecord) -> VersionAttributes:
        return VersionAttributes(self._destination, f"{self.name}/{record.key}", self._query(record))

    def _attributes(self, version: ListedObject, found: Mapping[str, str]) -> _SourceAttributes:
        """Returns the attributes of a version, and requests those that its headers in `found` leave open."""
        facts, path = self._facts, f"{self.source_name}/{version.key}"
        source = _SourceAttributes(shown_in(found))
        if facts.counts_tags and found.get("x-amz-tagging-count", "0") == "0":
            source.known[TAGS] = ""
        if not facts.has_acls:
            source.known[ACL] = ""
        original = VersionAttributes(self._source, path, self._source_query(version.id))
        for name in (*(LOCKS if facts.may_have_locks else ()), TAGS, ACL):
            try:
                if name not in source.known:
                    source.known[name], lost = original.read(name)
                    source.lost += [lost] if lost else []
            except S3Refused as error:
                if is_transient(error):
                    raise
                source.unknown[name] = f"the source does not show it: {str(error).removeprefix(f'{path}: ')}"
        return source

    def _headers(self, found: Mapping[str, str], attributes: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
        """Returns the headers of the write, and descriptions of those that the destination does not accept."""
        headers = {name: value for name, value in found.items() if is_copied_header(name)}
        if _KMS_KEY in headers:
            headers[_KMS_KEY] = headers[_KMS_KEY].removeprefix("arn:aws:kms:")  # MinIO adds this to a key's name.
        lost = []
        for name in (_CLASS, _REDIRECT, _KMS_KEY):
            if code := self._refused.get((name, headers.get(name, ""))):
                lost.append(f"the object was copied without {name}: {headers.pop(name)} ({code})")
                if name == _KMS_KEY:
                    headers[ENCRYPTION] = "AES256"
                    lost[-1] += ", and is encrypted with SSE-S3"
        if TAGS in attributes:
            headers["x-amz-tagging"] = attributes[TAGS]
        if ACL in attributes:
            headers |= grant_headers(attributes[ACL], self._facts.owner)
        return headers, lost

    def _note_refusal(self, error: S3Refused, headers: Mapping[str, str]) -> None:
        """Raises a transient error if the write can be repeated without the header that the destination refused."""
        causes = {
            _CLASS: error.code == "InvalidStorageClass",
            _REDIRECT: error.status == HTTPStatus.NOT_IMPLEMENTED,
            _KMS_KEY: error.code.startswith("KMS."),
        }
        for name, is_cause in causes.items():
            if is_cause and name in headers:
                self._refused[name, headers[name]] = error.code
                raise ClientError(str(error))
