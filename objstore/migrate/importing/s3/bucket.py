"""Creates a bucket in the destination, and copies its settings at the right moment of the import."""

import json
import re
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from functools import cached_property, partial

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.s3.acls import grant_headers, grants_of
from objstore.client.errors import ClientError, Stopped
from objstore.client.s3 import S3Client, S3Refused, response_document
from objstore.http.s3_documents import document, text_in
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.s3.minio import MinioSource
from objstore.migrate.importing.s3.restrictions import (
    BLOCK,
    NO_ACLS,
    OWNERSHIP,
    POLICY,
    has_allow,
    read_denials,
    restrictions_of,
    tightened,
    without_allows,
)
from objstore.migrate.importing.settings import FOREIGN_OBJECTS, STALE_GRANTS, SettingsLedger, reporting
from objstore.migrate.importing.source_users import SourceUsers

_AFTER_OBJECTS = ("tagging", "cors", "website", POLICY, "acl")
"""The whole policy follows the objects, because it may deny the import's own requests."""
_AFFECT_ALL_OBJECTS = ("website", "acl", "policy", "lifecycle", "object-lock")
_NOT_COPIED = {
    "notification": ("NotificationConfiguration", "define the targets in this cluster, and set the rules again"),
    "replication": (
        "ReplicationConfiguration",
        "no store reveals the keys of its targets; use: objstore replicate add",
    ),
    "logging": ("BucketLoggingStatus", "import the target bucket, and then send PutBucketLogging again"),
}
_UNVERSIONED = (
    "MinIO keeps no versions of {}, but objstore keeps them for all keys; "
    "add a lifecycle rule that expires their noncurrent versions"
)
_LOCK = "object-lock"
_AT_THE_END = ("encryption", _LOCK, "lifecycle")
_LOCK_WITHOUT_DEFAULT = document("ObjectLockConfiguration", [("ObjectLockEnabled", "Enabled")]).decode()
_UNSUPPORTED = (HTTPStatus.NOT_IMPLEMENTED, HTTPStatus.METHOD_NOT_ALLOWED)
_HAS_RULES = (
    "the destination bucket has lifecycle rules, which could remove objects during the import; "
    "remove them with: objstore bucket lifecycle remove {} --all"
)
_MAY_DELETE = "the rules could remove versions whose locks or tags were not copied"


@dataclass(frozen=True, slots=True)
class S3BucketFacts:
    """What the copying of objects must know about a bucket.

    owner: The id of the destination's owner in ACLs.
    has_acls: The source's objects can have ACLs. MinIO responds with the same ACL for all of them.
    counts_tags: The source's responses say whether an object has tags, even to a key that may not read them.
    may_have_locks: The source has object lock, or does not show whether it has.
    """

    is_source_versioned: bool = False
    is_versioned: bool = False
    owner: str = ""
    has_acls: bool = False
    counts_tags: bool = False
    may_have_locks: bool = False


class S3BucketSettings:
    """All methods raise ClientError.

    missing_restrictions: The settings with which the source may forbid something that the destination does not. While
        there are any, nothing that grants access may be copied.
    tags_restrict: Whether the tags of an object can decide who reads it.
    """

    def __init__(
        self,
        source: S3Client,
        destination: S3Client,
        source_name: str,
        name: str,
        journal: ImportJournal,
        minio: MinioSource | None,
        users: SourceUsers,
    ) -> None:
        self._minio = minio
        # On MinIO, a bucket policy gives users nothing, so they lose nothing.
        self._users = users if minio is None else SourceUsers(notice=minio.notice)
        self._source, self._destination = source, destination
        self._source_name, self._name = source_name, name
        self._ledger = SettingsLedger(journal, name)
        self._enabling_lock = threading.Lock()
        self.missing_restrictions: list[str] = []
        self.tags_restrict = False

    @cached_property
    def _owner(self) -> str:
        acl = response_document(self._destination.request("GET", self._name, {"acl": ""}).body, "AccessControlPolicy")
        return acl.findtext("Owner/ID") or ""

    def adopt(self) -> None:
        """Recovers from a lost journal. Only the import may have written to the destination's bucket."""
        if self._destination.account.head(f"/{self._name}") is not None:
            for name in (*_AT_THE_END, *_AFTER_OBJECTS):
                with reporting(name, self._name, []):  # finish() reports a setting that cannot be read.
                    if self._wanted(name) and self._current(name):
                        self._ledger.adopt(name)

    def prepare(self, reasons: list[str]) -> S3BucketFacts:
        """Creates the bucket if necessary. Adds the settings that cannot be copied to `reasons`."""
        self._source.request("GET", self._source_name, {"max-keys": "1"})
        is_minio = self._minio is not None
        is_source_versioned = bool(versioning_of(self._source, self._source_name))
        reasons += unsupported_settings(self._source, self._source_name)
        if self._destination.account.head(f"/{self._name}") is None:
            self._destination.request("PUT", self._name)
        state = versioning_of(self._destination, self._name)
        if _read(self._destination, self._name, "lifecycle"):
            self._write("lifecycle", "")  # An earlier final pass that did not end the import has set them.
            if _read(self._destination, self._name, "lifecycle"):
                raise NotCopyable(_HAS_RULES.format(self._name))
        is_versioned = is_source_versioned or bool(state)
        if is_versioned and state != "Enabled":
            set_versioning(self._destination, self._name, "Enabled")
        with reporting("encryption", self._name, reasons):
            self._write("encryption", self._wanted("encryption"))
        may_have_locks, has_acls = is_source_versioned, not is_minio
        with reporting(_LOCK, self._name, reasons):
            may_have_locks = bool(self._wanted(_LOCK))
            # A default retention would lock versions that are not locked in the source.
            self._write(_LOCK, _LOCK_WITHOUT_DEFAULT if may_have_locks else "")
        with reporting(OWNERSHIP, self._name, reasons):
            has_acls = has_acls and NO_ACLS not in self._wanted(OWNERSHIP)
        with reporting("acl", self._name, reasons):
            has_acls = has_acls and bool(self._wanted("acl"))
        return S3BucketFacts(is_source_versioned, is_versioned, self._owner, has_acls, is_minio, may_have_locks)

    def restrict(self, *, has_foreign: bool) -> list[str]:
        """See RestrictingPair."""
        reasons: list[str] = []
        for name in (OWNERSHIP, BLOCK):
            with reporting(name, self._name, reasons):
                self._write(name, self._wanted(name))
        missing = self.missing_restrictions = self._missing(OWNERSHIP, BLOCK)
        has_granted, is_restricted = self._has_granted(), False
        with reporting(POLICY, self._name, reasons):
            wanted = self._wanted(POLICY)
            self.tags_restrict = "s3:existingobjecttag" in wanted.lower()
            if not (has_granted and missing):
                self._tighten_policy(wanted, has_foreign=has_foreign)
                is_restricted = True
        is_stale = has_granted and not is_restricted
        missing += [] if is_restricted else self._missing(POLICY)
        if "acl" in self._ledger.names:
            with reporting("acl", self._name, reasons):
                was_stale, is_stale = is_stale, True
                if not self._ledger.has_sent("acl", self._wanted_grants()[0]):
                    self._write("acl", "")  # finish() writes the new grants.
                is_stale = was_stale or bool(missing)
        if is_stale:
            raise NotCopyable("; ".join([STALE_GRANTS, *reasons]))
        return reasons

    def _tighten_policy(self, wanted: str, *, has_foreign: bool) -> None:
        """Applies what a policy takes away. What it adds must wait for the removal of the objects that have gone.

        A bucket's first policy denies only reads, so that the import can still write.
        """
        interim = read_denials(wanted)
        if POLICY in self._ledger.names:
            if self._ledger.has_sent(POLICY, wanted) or self._ledger.has_sent(POLICY, interim):
                return
            current = self._current(POLICY)
            if (interim := tightened(current, wanted)) == current:
                return
        elif not interim or self._is_in_place(POLICY, wanted):
            return
        elif has_foreign:
            raise ClientError(FOREIGN_OBJECTS)
        try:
            self._write(POLICY, interim)
        except S3Refused:
            # The result is too large, or the resources or conditions of a statement fit only its other actions.
            self._write(POLICY, without_allows(wanted))

    def enable_lock(self) -> None:
        """Enables object lock for a locked version, in case the source does not show the bucket's configuration."""
        with self._enabling_lock:
            if _LOCK not in self._ledger.names and not self._current(_LOCK):
                self._write(_LOCK, _LOCK_WITHOUT_DEFAULT)

    def finish(self, *, is_final: bool, has_foreign: bool, has_unprotected: bool = False) -> list[str]:
        """has_unprotected: Some copies lack a lock or tags that they may have in the source."""
        reasons: list[str] = []
        if is_final and versioning_of(self._source, self._source_name) == "Suspended":
            with reporting("versioning", self._name, reasons):
                set_versioning(self._destination, self._name, "Suspended")
        for name in (*(_AT_THE_END if is_final else ()), *_AFTER_OBJECTS):
            with reporting(name, self._name, reasons):
                if name == POLICY:
                    wanted, named = self._wanted_policy()
                    reasons += self._users.reasons(self._name, name, named)
                elif name == "acl":
                    wanted, lost = self._wanted_grants()
                    reasons += [f"setting acl: {lost}"] if lost else []
                else:
                    wanted = self._wanted(name)
                is_first_allow = name == POLICY and has_allow(wanted) and not self._has_granted()
                is_new = wanted and (name == _LOCK or name not in self._ledger.names or is_first_allow)
                if is_new and has_foreign and name in _AFFECT_ALL_OBJECTS:
                    raise ClientError(FOREIGN_OBJECTS)
                if name == "lifecycle" and wanted and has_unprotected:
                    raise ClientError(_MAY_DELETE)
                if name == POLICY and has_allow(wanted) and (missing := self._missing(OWNERSHIP, BLOCK)):
                    raise ClientError(withheld(missing))
                if name == "acl" and wanted and (missing := self._missing(OWNERSHIP, BLOCK, POLICY)):
                    raise ClientError(withheld(missing))
                self._write(name, wanted)
        if is_final and self._minio is not None:  # A quota could refuse the import's own writes.
            with reporting("quota", self._name, reasons):
                self._minio.copy_quota(self._source_name, self._name, self._ledger)
        return reasons

    def _missing(self, *names: str) -> list[str]:
        """Returns those of the settings whose restrictions are unknown, or are not all in the destination."""
        missing = []
        for name in names:
            try:
                missing += [] if self._is_in_place(name, self._wanted(name)) else [name]
            except Stopped:
                raise
            except ClientError:
                missing.append(name)
        return missing

    def _is_in_place(self, name: str, wanted: str) -> bool:
        restrictions = restrictions_of(name, wanted)
        if not restrictions or self._ledger.has_sent(name, wanted):
            return True
        return restrictions <= restrictions_of(name, self._current(name))

    def _has_granted(self) -> bool:
        """Returns whether the import has written a policy that allows something."""
        return POLICY in self._ledger.names and has_allow(self._current(POLICY))

    def _wanted_grants(self) -> tuple[str, str]:
        text = self._wanted("acl")
        return grants_of(text.encode()) if text else ("", "")

    def _wanted(self, name: str) -> str:
        if name == POLICY:
            return self._wanted_policy()[0]
        text = _read_source(self._source, self._source_name, name)
        return "" if name == _LOCK and "Enabled</" not in text else text

    def _wanted_policy(self) -> tuple[str, list[str]]:
        """Returns the policy for the destination, and the names of the source's users that are left out of it."""
        text = _read_source(self._source, self._source_name, POLICY)
        if text and self._minio is not None:
            text = self._minio.bucket_policy(self._name, text)
        if self._source_name != self._name:
            old = re.escape(json.dumps(f"arn:aws:s3:::{self._source_name}")[:-1])
            text = re.sub(f'{old}(?=[/"*]|\\\\/)', f'"arn:aws:s3:::{self._name}', text)
        return self._users.policy(text)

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


def withheld(missing: Iterable[str]) -> str:
    """Returns the reason why something that grants access is not copied."""
    return f"it grants access, so it is withheld until these settings have been copied: {', '.join(missing)}"


def unsupported_settings(source: S3Client, bucket: str) -> list[str]:
    """Returns a reason for each setting of a bucket that the import never copies."""
    reasons: list[str] = []
    for name, (root, advice) in _NOT_COPIED.items():
        with reporting(name, bucket, reasons):
            text = _read_source(source, bucket, name)
            if text and len(response_document(text.encode(), root)):
                raise ClientError(advice)
    with reporting("versioning", bucket, reasons):
        if excluded := _excluded_from_versioning(_read_source(source, bucket, "versioning")):
            raise ClientError(_UNVERSIONED.format(", ".join(excluded)))
    return reasons


def _excluded_from_versioning(text: str) -> list[str]:
    if not text:
        return []
    found = response_document(text.encode(), "VersioningConfiguration")
    prefixes = [f"the prefix {each.text}" for each in found.iterfind("ExcludedPrefixes/Prefix")]
    return prefixes + ["keys that end with a slash"] * (text_in(found, "ExcludeFolders") == "true")


def _read_source(source: S3Client, bucket: str, name: str) -> str:
    try:
        return _read(source, bucket, name)
    except S3Refused as error:
        reason = str(error).removeprefix(f"{bucket}: ")
        raise S3Refused(f"the source does not show it: {reason}", error.status, error.code) from None


def versioning_of(s3: S3Client, bucket: str) -> str:
    """Returns Enabled, Suspended or ''. Raises ClientError."""
    text = _read(s3, bucket, "versioning")
    return text and (text_in(response_document(text.encode(), "VersioningConfiguration"), "Status") or "")


def set_versioning(s3: S3Client, bucket: str, state: str) -> None:
    """Raises ClientError."""
    s3.request("PUT", bucket, {"versioning": ""}, document("VersioningConfiguration", [("Status", state)]))


def _read(s3: S3Client, bucket: str, name: str) -> str:
    """Returns a setting, or '' if it is not set or the store does not have this feature."""
    try:
        text = s3.request("GET", bucket, {name: ""}).body.decode("utf-8", "replace")
    except S3Refused as error:
        is_unset = error.status == HTTPStatus.NOT_FOUND and error.code not in ("", "NoSuchBucket")
        if is_unset or error.status in _UNSUPPORTED:
            return ""
        raise
    # A store that does not know the subresource lists the bucket.
    return "" if "<ListBucketResult" in text[:200] else text


def protections_of(s3: S3Client, bucket: str) -> list[str]:
    """Returns the settings with which a bucket protects its objects, and which only the S3 API shows.

    A container whose name is not that of a bucket has none. Raises ClientError.
    """
    found: list[str] = []
    for name in (OWNERSHIP, BLOCK, POLICY, _LOCK):
        try:
            text = _read(s3, bucket, name)
        except S3Refused as error:
            if error.code == "AccessDenied" or error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            return found
        if "Enabled</" in text if name == _LOCK else restrictions_of(name, text):
            found.append(name)
    return found
