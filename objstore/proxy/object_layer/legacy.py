"""Legacy versioning (X-Versions-Location, X-History-Location): a PUT first copies the old object to an archive.

    stack      DELETE restores the previous version.
    history    DELETE also archives the object and adds a delete marker. Nothing is removed from the archive.

The copy is confirmed before the original is replaced or removed. If the copy fails, the write is refused: with 412 if
the archive container is missing, with 413 if it is over its quota, and otherwise with 503. A manifest is copied as a
manifest, so overwriting a dynamic large object loses nothing.

With strong consistency, every write of the object is conditional, and replaces only the state that it has archived or
chosen to discard. If another write comes first, a PUT archives that one too, and a DELETE starts again.

The copy is made after the new body has been received and verified, so a refused or interrupted PUT leaves no copy.
Removing the copy afterwards would be unsafe, because another PUT of the same name may rely on it.

A copy can still exist alongside its original, if the process died or too few servers stored the new object. The name of
the copy contains the original's timestamp, so DELETE recognizes it and does not restore the object that it is deleting.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import replace
from urllib.parse import unquote

from objstore.backend.consistency.conflicts import CONTENTION_TIMEOUT_S, ConflictOutcome, WriteAttempts
from objstore.core.errors import BadRequest
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath, text_of
from objstore.core.quota import NO_QUOTA, QuotaAllowance, QuotaUsage
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.version_names import NULL, follow_up_timestamp, is_deleted, legacy_prefix
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import InfoService
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import TEXT, Response, page, plain, response_for_error
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import DeleteMarker, ExactCopy
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, contended
from objstore.proxy.adapter.order import AsNewVersion, Exactly
from objstore.proxy.adapter.permissions import require
from objstore.proxy.adapter.quota_usage import remaining_quota
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.segment_guard import mark_for_manifest
from objstore.proxy.adapter.store import (
    Applied,
    Conflicted,
    InDoubt,
    NameState,
    ObjectStore,
    Overtaken,
    Refused,
    WriteResult,
    Written,
    check_before_commit,
)
from objstore.proxy.adapter.subrequests import internal_environ, path_of
from objstore.proxy.adapter.terms import NO_TERMS, WriteTerms
from objstore.proxy.authz.check import policy_denial

STACK, HISTORY = "stack", "history"
_BRIEF_BYTES = 65536
"""The proxy reads a body up to this size before it contacts the object servers, so none waits during the copy."""
_LONG_COPY_BYTES = 1 << 30
"""Object servers wait for one minute at the end of a body. This much can be copied in that time, at 17 MiB/s."""
_MARKER_ATTEMPTS = 10
"""The most timestamps that a delete marker tries while other deletions choose the same ones."""
_RESTORED = "x-object-sysmeta-objstore-restored"
"""Set on an object that a DELETE restored. The value is the timestamp in the name of the restored version."""


def location_of(info: ContainerInfo) -> tuple[str, str] | None:
    """Returns (archive container as the client gave it, mode), or None without legacy versioning."""
    location = info.sysmeta.get("versions-location") or info.versions
    return (location, info.sysmeta.get("versions-mode") or STACK) if location else None


def container_named(location: str) -> str | None:
    """Returns the container that a header value names, as text, or None if the value is invalid."""
    try:
        name = text_of(unquote(location, encoding="latin-1"))
    except BadRequest:
        return None
    return name if name and RESERVED not in name else None


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes a PUT in a container with an archive. Raises OperationRefused or BadRequest, as delete() does."""
    archive, environ = _Archive(store, request), request.environ
    archive.prepare_upload()
    kept: Timestamp | None = None

    def keep() -> None:
        nonlocal kept
        kept = archive.add_current(archive.quota())

    def keep_successor() -> None:
        """Runs after each read of the conditional write, the first of which precedes the body."""
        if kept is not None and archive.has_changed(kept):
            keep()

    check_before_commit(environ, keep)
    if archive.is_strong:
        request.add_terms(WriteTerms(keep_successor))
    return store.forward(environ)


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    archive = _Archive(store, request)
    attempts = WriteAttempts(timeout_s=CONTENTION_TIMEOUT_S, monotonic=store.clock.monotonic)
    while True:
        response = archive.delete_with_marker() if archive.mode == HISTORY else archive.restore_last()
        if response is not None:
            return response
        if attempts.decide() is not ConflictOutcome.RETRIED:
            raise contended()


class _Archive:
    """The archive of the object of one write, which is authorized here. The methods raise OperationRefused."""

    def __init__(self, store: ObjectStore, request: ObjectRequest) -> None:
        if request.version_id not in ("", NULL):
            # Legacy versions are separate objects without ids, so the request must not affect the current object.
            raise BadRequest(
                "This container uses legacy versioning, which has no version ids. Its versions are objects in its "
                "archive container."
            )
        request.authorize()
        self._store, self._environ, self._path = store, request.environ, request.path
        self._request = request
        self._infos: InfoService = request.environ[keys.INFO]
        self.is_strong = self._infos.is_strong_for(request.info.policy_index)
        location, self.mode = location_of(request.info) or ("", STACK)
        self._container = container_named(location)
        self._prefix = legacy_prefix(request.path.obj or "")
        # The archive may have got object lock since it was chosen.
        if self._container is not None and (refused := locked_archive_refusal(self._info(self._container))):
            raise OperationRefused(refused)

    def prepare_upload(self) -> None:
        """Refuses a large upload early if it is certain to fail.

        An old object that would take too long to copy at the end of the body is copied now.
        """
        length = Request(self._environ).content_length
        if (length is not None and length <= _BRIEF_BYTES) or "HTTP_IF_NONE_MATCH" in self._environ:
            return
        with suppress(StoreUnavailable):  # The copy at the end of the body decides.
            current = self._store.head(self._environ, self._path)
            if not current.is_there:
                return
            if self._container is None or self._info(self._container, fresh=True).status == HTTPStatus.NOT_FOUND:
                raise _missing()
            quota = self.quota()
            _check_quota(quota, current)
            if _size_of(current) > _LONG_COPY_BYTES:
                self.add_current(quota)

    def quota(self) -> QuotaAllowance:
        """Returns the remaining quota of the archive container, which limits PUTs but never DELETEs."""
        if self._container is None:
            return NO_QUOTA
        return remaining_quota(self._environ, self._path.account or "", self._container)

    def add_current(self, quota: QuotaAllowance = NO_QUOTA) -> Timestamp:
        """Copies the current object to the archive, if it exists. Returns the time of the name's last change."""
        found = self._store.open(self._environ, self._path)
        with closing(found.response):
            if found.is_there:
                version = self._name(self._prefix + _time_of(found))
                if _size_of(found) <= _LONG_COPY_BYTES or not self._is_copied(found, version):
                    _check_quota(quota, found)
                    self._prepare_copy(found, version)
                    _check(self._store.write(self._environ, version, ExactCopy(found.response, is_new_object=True)))
        return found.changed

    def has_changed(self, since: Timestamp) -> bool:
        return self._store.head(self._environ, self._path).changed != since

    def delete_with_marker(self) -> SubResponse | None:
        """Archives the object and a delete marker, and then executes the DELETE (history mode).

        Returns None if another write has come first.
        """
        changed = self.add_current()
        marker, at = self._add_marker(changed)
        deleted = self._replace(changed, None)
        if not isinstance(deleted, Applied | InDoubt):
            # The copy of a version that happens to have the marker's name is later than this tombstone.
            self._store.delete(self._environ, marker, Exactly(follow_up_timestamp(at)))
        return None if deleted is None else deleted.response

    def restore_last(self) -> SubResponse | None:
        """Replaces the current object with the previous version, or deletes it if there is none (stack mode).

        Returns None if another write has come first.
        """
        current = self._store.head(self._environ, self._path)
        own_time, source = (_time_of(current), current.headers.get(_RESTORED)) if current.is_there else (None, None)
        skipped = []  # A PUT may rely on the copy of the current object until that has been replaced.
        for row in self._rows():
            version, time = self._name(row["name"]), row["name"].rpartition("/")[2]
            if time == source:  # The next DELETE could not tell that this version has been restored.
                self._remove([version])
            elif time == own_time or is_deleted(str(row.get("content_type", ""))):
                skipped.append(version)
            else:
                self._check_policy(version)
                if (found := self._store.open(self._environ, version)).is_there:  # The listing may be stale.
                    return self._restore(current, found, time, [version, *skipped])
        deleted = self._replace(current.changed, None)
        if isinstance(deleted, Applied):
            self._remove(skipped)
        return None if deleted is None else deleted.response

    def _restore(self, current: NameState, found: NameState, time: str, used: list[ClientPath]) -> SubResponse | None:
        with closing(found.response):
            if (condition := self._environ.get(keys.CONDITION)) is not None:
                require(condition())  # The copy replaces only a state that was read before this.
            self._prepare_copy(found, self._path)
            copy = ExactCopy(found.response, is_new_object=True, headers={_RESTORED: time})
            restored = self._replace(current.changed, copy)
        if restored is None:
            return None
        if not isinstance(restored, Written):
            raise StoreUnavailable("The previous version could not be restored.")
        self._remove(used)
        return self._request.respond(plain(HTTPStatus.NO_CONTENT))

    def _prepare_copy(self, found: NameState, to: ClientPath) -> None:
        if "x-static-large-object" in found.headers or "x-object-manifest" in found.headers:
            mark_for_manifest(BoundStore.of(self._store, self._request), to)

    def _replace(self, changed: Timestamp, copy: ExactCopy | None) -> WriteResult | None:
        """Stores a copy as the object, or executes the client's DELETE. Returns None if the object has changed."""
        is_overtaken = False

        def check() -> None:
            nonlocal is_overtaken
            if is_overtaken := self.has_changed(changed):
                raise OperationRefused(page(HTTPStatus.CONFLICT))

        terms = WriteTerms(check) if self.is_strong else NO_TERMS
        if copy is None:
            result = self._store.delete_as_client(terms.apply(dict(self._environ)), None)
        else:
            result = self._store.write(self._environ, self._path, copy, terms=terms)
        return None if is_overtaken and isinstance(result, Conflicted) else result

    def _add_marker(self, after: Timestamp) -> tuple[ClientPath, Timestamp]:
        """Stores a delete marker under a name that no other request shares, because this one may remove it again."""
        for _ in range(_MARKER_ATTEMPTS):
            after = self._store.first_time_after(after)
            marker = self._name(self._prefix + after.normal)
            result = self._store.write(self._environ, marker, DeleteMarker(), AsNewVersion(after))
            if not isinstance(result, Overtaken):
                _check(result)
                return marker, after
        raise StoreUnavailable("Other requests are deleting the object concurrently.")

    def _is_copied(self, current: NameState, version: ClientPath) -> bool:
        with suppress(StoreUnavailable):
            copy = self._store.head(self._environ, version)
            return copy.is_there and copy.headers.get("etag") == current.headers.get("etag")
        return False

    def _remove(self, versions: Iterable[ClientPath]) -> None:
        """Deletes versions that were restored or skipped. A later DELETE skips any that cannot be deleted now."""
        for version in versions:
            self._store.delete(self._environ, version)

    def _rows(self) -> Iterator[Row]:
        """Yields the rows of the object's versions, newest first."""
        if self._container is not None:
            yield from self._store.rows(self._environ, self._name(""), self._prefix, reverse=True)

    def _check_policy(self, version: ClientPath) -> None:
        """Restoring a version reads it, writes the object and deletes the version. A policy may deny each of these."""
        for method, name in (("GET", version), ("PUT", self._path), ("DELETE", version)):
            denied = policy_denial(Request(internal_environ(self._environ, method, path_of(name))))
            if denied is not None:
                raise OperationRefused(denied)

    def _info(self, container: str, *, fresh: bool = False) -> ContainerInfo:
        return self._infos.container(self._environ, self._path.account or "", container, fresh=fresh)

    def _name(self, obj: str) -> ClientPath:
        if self._container is None:
            raise _missing()
        return self._path._replace(container=self._container, obj=obj)


def locked_archive_refusal(archive: ContainerInfo) -> Response | None:
    """Refuses an archive with object lock. Copies would bypass its versioning, and restoring one would remove it."""
    if not archive.has_object_lock:
        return None
    why = "The container for versions has object lock. Name another one in X-Versions-Location or X-History-Location."
    return page(HTTPStatus.PRECONDITION_FAILED, why)


def _time_of(current: NameState) -> str:
    """Returns the timestamp under which this object is archived. Raises OperationRefused."""
    try:
        return Timestamp.parse(current.headers.get("x-timestamp", "")).normal
    except InvalidTimestamp:
        raise StoreUnavailable("The current object has no timestamp.") from None


def _size_of(found: NameState) -> int:
    return int(found.headers.get("content-length", "0"))


def _check_quota(quota: QuotaAllowance, current: NameState) -> None:
    """Raises OperationRefused if a copy of the object would exceed the quota of the archive container."""
    usage = QuotaUsage(_size_of(current), 1)
    if not quota.takes(usage):
        error = replace(quota, names=("quota of the container for versions",)).exceeded_by(usage)
        raise OperationRefused(response_for_error(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, error, TEXT))


def _check(result: WriteResult) -> None:
    """Raises OperationRefused unless a copy or a marker was stored."""
    if isinstance(result, Refused) and result.is_unacceptable:
        raise _missing()
    if not isinstance(result, Written):
        raise StoreUnavailable("The current object could not be kept as a version.")


def _missing() -> OperationRefused:
    why = "The container for versions does not exist or rejected the version."
    return OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, why))
