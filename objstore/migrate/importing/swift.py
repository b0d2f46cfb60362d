"""The BucketPair for a Swift source, which writes through the Swift API of the cluster.

Manifests and symlinks are copied as they are, and segments as the ordinary objects that they are. A container therefore
keeps its name, and a manifest waits until the container with its segments has been copied.
"""

import json
import sys
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import fields, replace
from functools import cached_property, partial
from typing import Any
from urllib.parse import unquote

from objstore.client.account import Account
from objstore.client.copying.bodies import RelayedBody
from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.names import check_name_is_kept
from objstore.client.copying.swift.versions import VERSION_ID, VERSIONING, put_marker, remove_version, versions_of
from objstore.client.copying.version import CONTENT_HEADERS, MARKER, ListedObject
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.exchange import BytesBody, ReplayableBody, StreamingResponse
from objstore.client.transfer.workers import Workers
from objstore.core.constraints import check_metadata, check_name
from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true
from objstore.core.limits import Limits
from objstore.core.names import wsgi_of
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import (
    REHEARSED,
    BucketPair,
    ImportRecord,
    ImportWrite,
    MissingDependency,
    ObjectContent,
)
from objstore.migrate.importing.settings import FOREIGN_OBJECTS, STALE_GRANTS, SettingsLedger, reporting
from objstore.migrate.importing.source_users import SourceUsers
from objstore.proxy.authz.original_time import ORIGINAL_TIME

_MANIFEST = {"multipart-manifest": "get", "format": "raw"}
"""Only for a GET. Swift responds with 500 to a HEAD with these parameters."""
_CHANGEABLE = CONTENT_HEADERS | {"x-delete-at", "x-object-manifest", "x-robots-tag"}
_LINK = ("x-symlink-target", "x-symlink-target-account", "x-symlink-target-etag")
_ACLS = ("x-container-read", "x-container-write")
_IN_FINAL_PASS = (
    "x-versions-location", "x-history-location", "x-container-meta-quota-bytes", "x-container-meta-quota-count",
)  # fmt: skip
"""These settings would archive or refuse the import's own writes."""
_GRANT_ACCESS = (*_ACLS, "x-container-meta-temp-url-key", "x-container-meta-temp-url-key-2")
_NOT_OWNER = "the source shows them only to an owner of the account; import as one"
_ALSO_IMPORT = "import the container with its {} too"
_NESTING_MAX = 10
_HIDDEN = "hidden"
"""The id of the delete marker that stands for an object which has versions but no current one, as after its expiry."""


class SwiftContainerPair(BucketPair):
    """See BucketPair and RestrictingPair.

    s3_protections: Returns the names of the container's S3 settings that protect its objects. Raises ClientError.
    rehearsed: In a dry run, the names of all containers that are being imported. Otherwise None.
    """

    def __init__(
        self,
        source: Account,
        destination: Account,
        name: str,
        journal: ImportJournal,
        workers: Workers,
        *,
        keeps_times: bool,
        users: SourceUsers,
        s3_protections: Callable[[str], list[str]],
        rehearsed: Collection[str] | None,
    ) -> None:
        self.source_name = self.name = name
        self._source, self._destination = source, destination
        self._workers, self._keeps_times = workers, keeps_times
        self._users, self._s3_protections = users, s3_protections
        self._rehearsed, self._is_dry = rehearsed or (), rehearsed is not None
        self._unsent: dict[str, str] = {}
        """The settings that a dry run would have written."""
        self._ledger = SettingsLedger(journal, name)
        self._exists = self._is_source_versioned = self._is_versioned = False

    def prepare(self) -> list[str]:
        found, own = self._settings(self._source), self._destination.head(f"/{self.name}")
        self._exists = own is not None or not self._is_dry
        self._is_source_versioned = VERSIONING in found
        self._is_versioned = VERSIONING in (own or {}) or self._is_source_versioned
        reasons = []
        if found.get("x-container-sync-to"):
            reasons.append("setting x-container-sync-to: set up container sync again after the switch")
        if own is None and not self._is_dry:
            policy = found.get("x-storage-policy", "")
            policies = self._destination.info.get("swift", {}).get("policies", ())
            is_known = any(policy.lower() == each.get("name", "").lower() for each in policies)
            self._destination.put(f"/{self.name}", headers={"X-Storage-Policy": policy} if is_known else {})
        if self._is_versioned and not is_true((own or {}).get(VERSIONING)):
            self._set(VERSIONING, "true")
        for name in self._ledger.names.intersection(_IN_FINAL_PASS):
            self._copy_setting(name, "")
        return reasons

    def restrict(self, *, has_foreign: bool) -> list[str]:
        reasons, found = self._unknown_access(), self._settings(self._source)
        granted = self._ledger.names.intersection(_GRANT_ACCESS)
        if reasons and granted:
            raise NotCopyable("; ".join([STALE_GRANTS, *reasons]))
        for name in sorted(granted):
            with reporting(name, self.name, reasons):
                self._copy_setting(name, found.get(name, ""))
        return reasons

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        found, written, reasons = self._settings(self._source), self._ledger.names, self._unknown_access()
        names = {name for name in found if name.startswith("x-container-meta-") or name in _ACLS + _IN_FINAL_PASS}
        for name in sorted((names | written).difference(_GRANT_ACCESS if reasons else ())):
            with reporting(name, self.name, reasons):
                if name in _ACLS:
                    reasons += self._users.reasons(self.name, name, self._users.acl(found.get(name, ""))[1])
                if has_foreign and name in _GRANT_ACCESS and name not in written:
                    raise ClientError(FOREIGN_OBJECTS)
                if is_final or name not in _IN_FINAL_PASS:
                    self._copy_setting(name, found.get(name, ""))
        if is_final and self._is_source_versioned and not is_true(found.get(VERSIONING)):
            self._set(VERSIONING, "false")
        return reasons

    def _unknown_access(self) -> list[str]:
        """Returns the reasons why the container's headers do not tell who has access, so that none may be granted."""
        reasons: list[str] = []
        with reporting("ACLs and temporary URL keys", self.name, reasons):
            refusals = (HTTPStatus.FORBIDDEN,)
            if self._source.session.request("HEAD", "", also=refusals).status in refusals:
                raise ClientError(_NOT_OWNER)
            if names := self._s3_protections(self.name):
                raise ClientError(
                    f"they are withheld, because the Swift API cannot copy the bucket's {', '.join(names)}; "
                    "import it with an S3 source"
                )
        return reasons

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        newest, has_current = None, True
        for version in versions_of(self._source, self.name, key, is_versioned=self._is_source_versioned):
            if newest is None or version.key != newest.key:
                yield from _hiding_marker(newest, has_current)
                newest, has_current = version, False
            has_current |= version.is_latest
            yield version
        yield from _hiding_marker(newest, has_current)

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        if not self._exists:
            return iter(())
        return versions_of(self._destination, self.name, key, is_versioned=self._is_versioned)

    def has_object(self, key: str) -> bool:
        return any(versions_of(self._destination, self.name, key, is_versioned=False))

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        check_name_is_kept(self._destination, version.key)
        path = f"/{self.name}/{version.key}"
        headers = {ORIGINAL_TIME: write.time.normal} if self._keeps_times else {}
        if self._is_dry:
            return self._rehearse(version, write)
        if version.is_marker:
            write.announce(ObjectContent(MARKER))
            return put_marker(self._destination, path, headers)
        if not self._is_versioned:
            old = write.replaces
            headers |= {"if-none-match": "*"} if old is None else {"if-match": old.content.etag}
        with self._source.session.reading(path, query=self._source_query(version.id) | _MANIFEST) as response:
            found = response.headers
            attributes = self._checked(version, found)
            body, query, etag = self._body(version, response, headers)
            write.announce(ObjectContent(etag, attributes))
            try:
                stored = self._destination.session.request(
                    "PUT", path, query=query, headers=headers | attributes, body=body, repeats=False
                )
            except RequestRefused as error:
                if error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
                    raise NotCopyable("the body does not match the source's ETag, so it may be damaged") from None
                is_link = "x-symlink-target-etag" in found
                if error.status == (HTTPStatus.BAD_REQUEST if query else HTTPStatus.CONFLICT if is_link else 0):
                    text = f"{error}; {_ALSO_IMPORT.format('segments' if query else 'target')}"
                    raise MissingDependency(text) from None
                raise
        return stored.headers.get(VERSION_ID, NULL)

    def _rehearse(self, version: ListedObject, write: ImportWrite) -> str:
        attributes: Mapping[str, str] = {}
        if not version.is_marker:
            path, query = f"/{self.name}/{version.key}", self._source_query(version.id)
            found = self._source.session.request("HEAD", path, query=query).headers
            attributes = self._checked(version, found)
            if "x-symlink-target-etag" in found:
                self._require(f"/{unquote(found['x-symlink-target'])}", "target")
            elif is_true(found.get("x-static-large-object")):
                for segment in _segments(self._source.get(path, query | _MANIFEST).body):
                    self._require(segment, "segments")
        write.announce(ObjectContent(version.etag, attributes))
        return REHEARSED if self._is_versioned else NULL

    def _require(self, path: str, role: str, depth: int = 0) -> None:
        """Raises NotCopyable unless the destination has an object, or will have it after the import."""
        found = self._source.head(path) if path.split("/")[1] in self._rehearsed else None
        if found is not None and depth < _NESTING_MAX and is_true(found.get("x-static-large-object")):
            for segment in _segments(self._source.get(path, _MANIFEST).body):
                self._require(segment, role, depth + 1)
        if found is None and self._destination.head(path) is None:
            raise NotCopyable(f"the destination lacks {path}; {_ALSO_IMPORT.format(role)}")

    def _checked(self, version: ListedObject, found: Mapping[str, str]) -> dict[str, str]:
        """Returns a version's attributes. Raises NotCopyable if the destination's limits do not allow the copy."""
        attributes, limits = _attributes(found), self._limits
        for name in ("x-symlink-target", "x-object-manifest"):
            check_name_is_kept(self._destination, unquote(found.get(name, "")).removeprefix("/").partition("/")[2])
        try:
            check_name(version.key, "Object", limits.max_object_name_length)
            check_metadata([(wsgi_of(name), wsgi_of(value)) for name, value in attributes.items()], "object", limits)
        except BadRequest as error:
            raise NotCopyable(error.reason) from None
        return attributes

    @cached_property
    def _limits(self) -> Limits:
        """The limits that the destination publishes. Any other is left to the destination itself."""
        names = [each.name for each in fields(Limits) if each.name.startswith("max_")]
        published: dict[str, Any] = {name: self._destination.limit("swift", name, sys.maxsize) for name in names}
        return Limits(**published)

    def _body(
        self, version: ListedObject, response: StreamingResponse, headers: dict[str, str]
    ) -> tuple[ReplayableBody, dict[str, str], str]:
        """Returns the body and the query of the PUT, and the ETag that listings will show. Adds to `headers`."""
        found = response.headers
        etag = found.get("etag", "").strip('"')
        if "x-symlink-target" in found:
            RelayedBody.of(response).digest()
            headers |= {name: found[name] for name in _LINK if name in found}
            if headers.get(_LINK[1]) == self._source.name:
                del headers[_LINK[1]]
            return BytesBody(), {}, version.etag
        if is_true(found.get("x-static-large-object")):
            # The destination compares every segment with the ETag and the size in the manifest.
            manifest = b"".join(RelayedBody.of(response).pieces())
            return BytesBody(manifest), {"multipart-manifest": "put"}, version.etag
        headers["etag"] = etag
        return RelayedBody.of(response, self._workers.progress.counter()), {}, etag

    def refresh(self, version: ListedObject, record: ImportRecord, save: Callable[[ObjectContent], None]) -> None:
        path = f"/{self.name}/{version.key}"
        if not version.is_latest:
            return  # Only the metadata of the current version can change.
        wanted = _attributes(self._source.session.request("HEAD", path, query=self._source_query(version.id)).headers)
        if wanted != record.content.attributes:
            self._checked(version, wanted)
            if not self._is_dry:
                self._destination.session.request("POST", path, headers=wanted, also=(HTTPStatus.TEMPORARY_REDIRECT,))
            save(replace(record.content, attributes=wanted))

    def is_in_source(self, record: ImportRecord) -> bool:
        if record.content.etag == MARKER:
            return any(each.id == record.source_id for each in self.source_versions(record.key))
        path, query = f"/{self.name}/{record.key}", self._source_query(record.source_id)
        also = (HTTPStatus.NOT_FOUND,)
        response = self._source.session.request("HEAD", path, query=query, headers={"X-Newest": "true"}, also=also)
        return response.status != HTTPStatus.NOT_FOUND

    def remove(self, record: ImportRecord) -> None:
        if self._is_dry:
            return
        if self._is_versioned:
            remove_version(self._destination, self.name, record.key, record.destination_id, is_objstore=True)
        else:
            path = f"/{self.name}/{record.key}"
            self._destination.session.request("DELETE", path, headers={"if-match": record.content.etag})

    def _source_query(self, version_id: str) -> dict[str, str]:
        return {"symlink": "get"} | ({"version-id": version_id} if self._is_source_versioned else {})

    def _settings(self, account: Account) -> Mapping[str, str]:
        found = account.head(f"/{self.name}")
        if found is None:
            raise NotCopyable(f"the account {account.name} has no container with this name")
        return found

    def _copy_setting(self, name: str, value: str) -> None:
        wanted = self._users.acl(value)[0] if name in _ACLS else value
        self._ledger.copy(name, wanted, partial(self._current, name), partial(self._set, name))

    def _current(self, name: str) -> str:
        stored = (self._destination.head(f"/{self.name}") or {}) if self._is_dry else self._settings(self._destination)
        return {**stored, **self._unsent}.get(name, "")

    def _set(self, name: str, value: str) -> None:
        try:
            check_metadata([(wsgi_of(name), wsgi_of(value))], "container", self._limits)
        except BadRequest as error:
            raise NotCopyable(error.reason) from None
        if self._is_dry:
            self._unsent[name] = value
        else:
            self._destination.post(f"/{self.name}", {name: value})


def _attributes(found: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in found.items() if name in _CHANGEABLE or name.startswith("x-object-meta-")}


def _segments(manifest: bytes) -> list[str]:
    """Returns the paths in a raw manifest. Raises ClientError."""
    try:
        return list({f"/{each['path'].lstrip('/')}": None for each in json.loads(manifest) if "path" in each})
    except ValueError, TypeError, AttributeError, RecursionError:
        raise NotCopyable("the manifest cannot be parsed") from None


def _hiding_marker(newest: ListedObject | None, has_current: bool) -> Iterator[ListedObject]:
    if newest is not None and not has_current:
        yield ListedObject(newest.key, _HIDDEN, MARKER, 0, newest.ticks + 1)
