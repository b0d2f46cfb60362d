"""Creates a bucket in the destination, and copies its settings at the right moment of the import."""

from __future__ import annotations

import json
import re
from dataclasses import dataclass
from functools import cached_property, partial

from objstore.admin.buckets.s3_client import S3Client, S3Refused, response_document
from objstore.admin.importing.journal import ImportJournal
from objstore.admin.importing.model import NotImportable
from objstore.admin.importing.s3.acls import grant_headers, grants_of
from objstore.admin.importing.settings import SettingsLedger, reporting
from objstore.client.errors import ClientError
from objstore.http.status import HTTPStatus
from objstore.s3.protocol.documents import document, text_in

_BEFORE_OBJECTS = ("ownershipControls", "publicAccessBlock", "encryption")
_AFTER_OBJECTS = ("tagging", "cors", "website", "acl", "policy")
"""A policy follows the objects, because it may deny the import's own requests."""
_AFFECT_ALL_OBJECTS = ("website", "acl", "policy", "lifecycle", "object-lock")
_NOT_COPIED = {
    "notification": ("NotificationConfiguration", "define the targets in this cluster, and set the rules again"),
    "replication": ("ReplicationConfiguration", "objstore does not replicate to other S3 stores"),
    "logging": ("BucketLoggingStatus", "objstore does not write access logs into buckets"),
}
_LOCK = "object-lock"
_LOCK_WITHOUT_DEFAULT = document("ObjectLockConfiguration", [("ObjectLockEnabled", "Enabled")]).decode()
_UNSUPPORTED = (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.METHOD_NOT_ALLOWED)
_HAS_RULES = (
    "the destination bucket has lifecycle rules, which could remove objects during the import; "
    "remove them with: objstore bucket lifecycle remove {} --all"
)


@dataclass(frozen=True, slots=True)
class S3BucketFacts:
    """What the copying of objects must know about a bucket.

    owner: The id of the destination's owner in ACLs.
    has_acls: The source's objects can have ACLs. MinIO responds with the same ACL for all of them.
    counts_tags: The source's HEAD responses say whether an object has tags.
    """

    exists: bool = False
    is_source_versioned: bool = False
    is_versioned: bool = False
    owner: str = ""
    has_acls: bool = False
    counts_tags: bool = False


class S3BucketSettings:
    """All methods raise ClientError."""

    def __init__(
        self, source: S3Client, destination: S3Client, source_name: str, name: str, journal: ImportJournal
    ) -> None:
        self._source, self._destination = source, destination
        self._source_name, self._name = source_name, name
        self._ledger = SettingsLedger(journal, name)

    @cached_property
    def _owner(self) -> str:
        acl = response_document(self._destination.request("GET", self._name, {"acl": ""}).body, "AccessControlPolicy")
        return acl.findtext("Owner/ID") or ""

    def prepare(self, reasons: list[str], *, is_dry: bool) -> S3BucketFacts:
        """Creates the bucket if necessary. Adds the settings that cannot be copied to `reasons`."""
        listing = self._source.request("GET", self._source_name, {"max-keys": "1"})
        is_minio = listing.headers.get("server", "").startswith("MinIO")
        is_source_versioned = bool(_versioning(self._source, self._source_name))
        self._report_unsupported(reasons)
        if self._destination.account.head(f"/{self._name}") is None:
            if is_dry:
                return S3BucketFacts(is_source_versioned=is_source_versioned)
            self._destination.request("PUT", self._name)
        state = _versioning(self._destination, self._name)
        if _read(self._destination, self._name, "lifecycle") and not (is_dry and "lifecycle" in self._ledger.names):
            if not is_dry:
                self._write("lifecycle", "")  # An earlier final pass that did not end the import has set them.
            if _read(self._destination, self._name, "lifecycle"):
                raise NotImportable(_HAS_RULES.format(self._name))
        if is_dry:
            return S3BucketFacts(True, is_source_versioned, bool(state))
        is_versioned = is_source_versioned or bool(state)
        if is_versioned and state != "Enabled":
            self._set_versioning("Enabled")
        for name in _BEFORE_OBJECTS:
            with reporting(name, self._name, reasons):
                self._write(name, self._wanted(name))
        with reporting(_LOCK, self._name, reasons):
            # A default retention would lock versions that are not locked in the source.
            self._write(_LOCK, _LOCK_WITHOUT_DEFAULT if self._wanted(_LOCK) else "")
        has_acls = False
        with reporting("acl", self._name, reasons):
            has_acls = not is_minio and bool(_read(self._source, self._source_name, "acl"))
            has_acls = has_acls and "BucketOwnerEnforced" not in self._wanted("ownershipControls")
        return S3BucketFacts(True, is_source_versioned, is_versioned, self._owner, has_acls, counts_tags=is_minio)

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        reasons: list[str] = []
        if is_final and _versioning(self._source, self._source_name) == "Suspended":
            with reporting("versioning", self._name, reasons):
                self._set_versioning("Suspended")
        for name in (*((_LOCK, "lifecycle") if is_final else ()), *_AFTER_OBJECTS):
            with reporting(name, self._name, reasons):
                wanted = self._wanted(name)
                if name == "acl" and wanted:
                    wanted, lost = grants_of(wanted.encode())
                    reasons += [f"setting acl: {lost}"] if lost else []
                is_new = wanted and (name == _LOCK or name not in self._ledger.names)
                if is_new and has_foreign and name in _AFFECT_ALL_OBJECTS:
                    raise ClientError("it would also apply to objects in the destination that are not from the source")
                self._write(name, wanted)
        return reasons

    def _report_unsupported(self, reasons: list[str]) -> None:
        for name, (root, advice) in _NOT_COPIED.items():
            with reporting(name, self._source_name, reasons):
                text = self._wanted(name)
                if text and len(response_document(text.encode(), root)):
                    raise ClientError(advice)

    def _wanted(self, name: str) -> str:
        text = _read(self._source, self._source_name, name)
        if name == _LOCK and "Enabled</" not in text:
            return ""
        if name != "policy" or self._source_name == self._name:
            return text
        old = re.escape(json.dumps(f"arn:aws:s3:::{self._source_name}")[:-1])
        return re.sub(f'{old}(?=[/"*]|\\\\/)', f'"arn:aws:s3:::{self._name}', text)

    def _write(self, name: str, wanted: str) -> None:
        self._ledger.copy(name, wanted, partial(self._current, name), partial(self._send, name))

    def _current(self, name: str) -> str:
        text = _read(self._destination, self._name, name)
        return grants_of(text.encode())[0] if name == "acl" else text

    def _send(self, name: str, value: str) -> None:
        if name == "acl":
            self._destination.request("PUT", self._name, {name: ""}, headers=grant_headers(value, self._owner))
        else:
            self._destination.request("PUT" if value else "DELETE", self._name, {name: ""}, value.encode())

    def _set_versioning(self, state: str) -> None:
        body = document("VersioningConfiguration", [("Status", state)])
        self._destination.request("PUT", self._name, {"versioning": ""}, body)


def _versioning(s3: S3Client, bucket: str) -> str:
    text = _read(s3, bucket, "versioning")
    return text and (text_in(response_document(text.encode(), "VersioningConfiguration"), "Status") or "")


def _read(s3: S3Client, bucket: str, name: str) -> str:
    """Returns a setting, or '' if it is not set or the store does not have this feature."""
    try:
        text = s3.request("GET", bucket, {name: ""}).body.decode("utf-8", "replace")
    except S3Refused as error:
        if error.status in _UNSUPPORTED or (error.status == HTTPStatus.NOT_FOUND and error.code != "NoSuchBucket"):
            return ""
        raise
    # A store that does not know the subresource lists the bucket.
    return "" if "<ListBucketResult" in text[:200] else text
