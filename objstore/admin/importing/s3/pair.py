"""The BucketPair for an S3 source: the headers, tags, ACL and lock of each version."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import parse_qsl, quote, urlencode

from objstore.admin.buckets.s3_client import S3Client, S3Refused, response_document
from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.model import MARKER, ImportRecord, ImportWrite, ListedObject, NotImportable, ObjectContent
from objstore.admin.importing.s3.acls import grant_headers, grants_of
from objstore.admin.importing.s3.bucket import S3BucketFacts, S3BucketSettings
from objstore.admin.importing.s3.listing import versions_of
from objstore.admin.importing.s3.transfer import ENCRYPTION, BodyTransfer, abort_leftover_uploads
from objstore.authz.original_time import ORIGINAL_TIME
from objstore.client.errors import ClientError
from objstore.client.transfer.workers import Workers
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.s3.protocol.documents import Content, document

_CLASS, _REDIRECT = "x-amz-storage-class", "x-amz-website-redirect-location"
_KMS_KEY = f"{ENCRYPTION}-aws-kms-key-id"
_COPIED = frozenset({
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
    _CLASS, _REDIRECT, ENCRYPTION, _KMS_KEY,
})  # fmt: skip
_TAGS, _ACL, _RETENTION, _HOLD = "tagging", "acl", "retention", "legal-hold"
"""The attributes of a version, named after their subresources."""
_BYPASS = {"x-amz-bypass-governance-retention": "true"}


class S3BucketPair:
    """See BucketPair. With `keeps_times`, the destination's user must be an administrator of the account."""

    def __init__(
        self,
        source: S3Client,
        destination: S3Client,
        names: tuple[str, str],
        journal: ImportJournal,
        workers: Workers,
        *,
        keeps_times: bool,
    ) -> None:
        self.source_name, self.name = names
        self._source, self._destination = source, destination
        self._journal, self._workers, self._keeps_times = journal, workers, keeps_times
        self._settings = S3BucketSettings(source, destination, *names, journal)
        self._facts = S3BucketFacts()
        self._refused: dict[tuple[str, str], str] = {}
        """The optional headers that the destination has refused, with its error codes."""

    def prepare(self, *, is_dry: bool) -> list[str]:
        reasons: list[str] = []
        self._facts = self._settings.prepare(reasons, is_dry=is_dry)
        if not is_dry:
            abort_leftover_uploads(self._destination, self._journal, self.name)
        return reasons

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        return self._settings.finish(is_final=is_final, has_foreign=has_foreign)

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        return versions_of(self._source, self.source_name, key, is_versioned=self._facts.is_source_versioned)

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        if not self._facts.exists:
            return iter(())
        return versions_of(self._destination, self.name, key, is_versioned=self._facts.is_versioned)

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        conditions = {ORIGINAL_TIME: write.time.normal} if self._keeps_times else {}
        if version.is_marker:
            write.announce(ObjectContent(MARKER))
            response = self._destination.stream("DELETE", f"{self.name}/{version.key}", headers=conditions)
            response.load()
            return response.headers.get("x-amz-version-id", "")
        if not self._facts.is_versioned:
            old = write.replaces
            conditions |= {"if-none-match": "*"} if old is None else {"if-match": f'"{old.content.etag}"'}
        transfer = self._transfer(version, conditions)
        with transfer.open("HEAD" if transfer.is_multipart else "GET") as response:
            wanted, lost_grants = self._attributes(version, response.headers, is_head=transfer.is_multipart)
            headers, lost = self._headers(response.headers, wanted)
            # The lock follows in refresh(), so that only a verified copy is ever locked.
            stored = {name: value for name, value in wanted.items() if name in (_TAGS, _ACL)}

            def announce(etag: str) -> None:
                write.announce(ObjectContent(etag, stored, "; ".join([*lost, *lost_grants]), stored == wanted))

            try:
                if transfer.is_multipart:
                    version_id = transfer.upload(response.headers, headers, announce)
                else:
                    version_id = transfer.put(response, headers, announce)
            except S3Refused as error:
                self._note_refusal(error, headers)
                raise
        # The headers of a slow completion are sent before the id is known.
        return version_id or (next(self.destination_versions(version.key)).id if self._facts.is_versioned else NULL)

    def refresh(self, version: ListedObject, record: ImportRecord, save: Callable[[ObjectContent], None]) -> None:
        with self._transfer(version, {}).open("HEAD") as response:
            wanted, _ = self._attributes(version, response.headers, is_head=True)
        content = record.content
        for name in (_TAGS, _ACL, _HOLD, _RETENTION):
            old, new = content.attributes.get(name, ""), wanted.get(name, "")
            if old != new and (new or name != _RETENTION or _is_in_force(old)):
                try:
                    self._set(record, name, new)
                except S3Refused as error:
                    text = f"the object was copied, but not its {name}: {error}"
                    raise S3Refused(text, error.status, error.code) from None
                content = replace(content, attributes={**content.attributes, name: new})
                save(content)
        if not content.is_complete:
            save(replace(content, is_complete=True))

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
        attributes = record.content.attributes
        if attributes.get(_HOLD):
            self._set(record, _HOLD, "")
        headers = _BYPASS if attributes.get(_RETENTION) else {}
        if not self._facts.is_versioned:
            headers = {"if-match": f'"{record.content.etag}"'}
        self._destination.request("DELETE", f"{self.name}/{record.key}", self._query(record), headers=headers)

    def _transfer(self, version: ListedObject, conditions: Mapping[str, str]) -> BodyTransfer:
        return BodyTransfer(
            self._source, self._destination, self._journal, self._workers, self.source_name, self.name, version,
            self._source_query(version.id), conditions,
        )  # fmt: skip

    def _source_query(self, version_id: str) -> dict[str, str]:
        return {"versionId": version_id} if self._facts.is_source_versioned else {}

    def _query(self, record: ImportRecord) -> dict[str, str]:
        return {"versionId": record.destination_id} if self._facts.is_versioned else {}

    def _attributes(
        self, version: ListedObject, found: Mapping[str, str], *, is_head: bool
    ) -> tuple[dict[str, str], list[str]]:
        """Returns the attributes that are set in the source, and what cannot be copied of them."""
        attributes, lost = {}, ""
        if found.get("x-amz-tagging-count", "0") != "0" or (is_head and not self._facts.counts_tags):
            body = self._subresource(version, _TAGS)
            tags = response_document(body, "Tagging").iterfind("TagSet/Tag") if body else ()
            pairs = sorted((tag.findtext("Key") or "", tag.findtext("Value") or "") for tag in tags)
            attributes[_TAGS] = urlencode(pairs, quote_via=quote)
        if self._facts.has_acls and (body := self._subresource(version, _ACL)):
            attributes[_ACL], lost = grants_of(body)
        retention = f"{found.get('x-amz-object-lock-mode', '')} {found.get('x-amz-object-lock-retain-until-date', '')}"
        if retention.strip() and _is_in_force(retention):
            attributes[_RETENTION] = retention
        if found.get("x-amz-object-lock-legal-hold") == "ON":
            attributes[_HOLD] = "ON"
        return {name: value for name, value in attributes.items() if value}, [lost] if lost else []

    def _subresource(self, version: ListedObject, name: str) -> bytes:
        query = {name: "", **self._source_query(version.id)}
        try:
            return self._source.request("GET", f"{self.source_name}/{version.key}", query).body
        except S3Refused as error:
            if error.status == HTTPStatus.NOT_IMPLEMENTED:
                return b""
            raise S3Refused(f"the source refused to show the {name} of {error}", error.status, error.code) from None

    def _headers(self, found: Mapping[str, str], attributes: Mapping[str, str]) -> tuple[dict[str, str], list[str]]:
        """Returns the headers of the write, and descriptions of those that the destination does not accept."""
        headers = {name: value for name, value in found.items() if name in _COPIED or name.startswith("x-amz-meta-")}
        if _KMS_KEY in headers:
            headers[_KMS_KEY] = headers[_KMS_KEY].removeprefix("arn:aws:kms:")  # MinIO adds this to a key's name.
        lost = []
        for name in (_CLASS, _REDIRECT, _KMS_KEY):
            if code := self._refused.get((name, headers.get(name, ""))):
                lost.append(f"the object was copied without {name}: {headers.pop(name)} ({code})")
                if name == _KMS_KEY:
                    headers[ENCRYPTION] = "AES256"
                    lost[-1] += ", and is encrypted with SSE-S3"
        if _TAGS in attributes:
            headers["x-amz-tagging"] = attributes[_TAGS]
        if _ACL in attributes:
            headers |= grant_headers(attributes[_ACL], self._facts.owner)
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

    def _set(self, record: ImportRecord, name: str, value: str) -> None:
        body = b""
        headers: Mapping[str, str] = {}
        if name == _TAGS:
            pairs = parse_qsl(value, keep_blank_values=True)
            tags: list[tuple[str, Content]] = [("Tag", [("Key", key), ("Value", text)]) for key, text in pairs]
            body = document("Tagging", [("TagSet", tags)])
        elif name == _ACL:
            headers = grant_headers(value, self._facts.owner)
        elif name == _HOLD:
            body = document("LegalHold", [("Status", value or "OFF")])
        else:
            mode, _, until = value.partition(" ")
            body = document("Retention", [("Mode", mode), ("RetainUntilDate", until)] if value else "")
            headers = _BYPASS if record.content.attributes.get(_RETENTION) else {}
        self._destination.request("PUT", f"{self.name}/{record.key}", {name: "", **self._query(record)}, body, headers)


def _is_in_force(retention: str) -> bool:
    """Returns whether a retention has not ended yet. Raises NotImportable."""
    try:
        return datetime.fromisoformat(retention.partition(" ")[2]) > datetime.now(UTC)
    except (ValueError, TypeError):
        raise NotImportable(f"the source reports the retention {retention!r}, which has no valid date") from None
