"""Versions of objects by S3's rules, over what the object versioning API stores. See doc/formats/objects.md.

Requests with the fact http.environ.S3_REQUEST come here, and go on to ObjectVersions where both APIs agree. S3 differs
in three things:

- What was written while no versions were kept has the id `null`, and keeps it when it is replaced or deleted. An object
  has one such version at most: should there be two, because the other API wrote as well, it is the newest.
- DELETE leaves a marker also where versions are suspended: that is the null version from then on.
- When the current version goes, or the marker that hides the object, the version before is current. That is one step to
  readers: first the link is turned, then the version goes. The link is dated right after what it takes the place of, so
  that an upload which ends in the meantime wins.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import NamedTuple

from objstore.core.errors import BadRequest
from objstore.core.headers import is_true
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import Timestamp
from objstore.http import environ as keys
from objstore.http.access import denial
from objstore.http.environ import DELETE_MARKER, Environ, StartResponse, WSGIApp
from objstore.http.listing_rows import Row
from objstore.http.request import Request
from objstore.http.response import Response, page
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import SubResponse, call
from objstore.middleware.versioning.archive import Unlisted, internal, listed
from objstore.middleware.versioning.names import (
    NULL,
    NULL_MARK,
    NULL_PARAMETER,
    VERSION_ID,
    following,
    is_deleted,
    parse_id,
    parse_version_name,
    versions_container,
)
from objstore.middleware.versioning.objects import (
    ObjectVersions,
    Refused,
    Version,
    asked_id,
    at_version,
    is_enabled,
    unavailable,
    version_path,
    without_id,
)

_TURNS = 10
"""How often the version before is looked for, while others delete versions of the same object."""
_FIRST_ROWS = 10
"""Of an object's versions, where the newest is wanted."""
_MARKER = (DELETE_MARKER, "true")


class _Stored(NamedTuple):
    """A version or marker as it is listed."""

    at: Timestamp
    is_null: bool
    is_marker: bool

    @property
    def id(self) -> str:
        return NULL if self.is_null else self.at.normal


class S3ObjectVersions:
    def __init__(self, app: WSGIApp, versions: ObjectVersions) -> None:
        self._app = app
        self._versions = versions

    def __call__(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo
    ) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        try:
            asked = asked_id(environ)
            if method in ("GET", "HEAD"):
                answer = self._read(environ, path, info, asked)
            elif method == "DELETE":
                answer = (
                    self._delete_version(environ, path, info, asked) if asked else self._delete(environ, path, info)
                )
            elif method == "PUT" and not asked and not is_enabled(info):
                answer = self._put_null(environ, path)
            elif method == "POST" and asked:
                answer = self._post_version(environ, path, info, asked)
            else:
                return self._versions(environ, start_response, path, info)
        except BadRequest as error:
            return page(HTTPStatus.BAD_REQUEST, error.reason)(environ, start_response)
        except Refused as refused:
            return refused.response(environ, start_response)
        start_response(answer.status_line, answer.header_list)
        return answer.body

    # Reading

    def _read(self, environ: Environ, path: ClientPath, info: ContainerInfo, asked: str) -> SubResponse:
        if not asked:
            return self._read_current(environ, path, info)
        at = self._time(environ, path, asked, info.read_acl)
        answer = self._as_stored(environ, path, info, at)
        is_marker = answer.status == HTTPStatus.NOT_FOUND and is_deleted(answer.headers.get("content-type", ""))
        return _with_version(answer, asked, is_marker=is_marker)

    def _read_current(self, environ: Environ, path: ClientPath, info: ContainerInfo) -> SubResponse:
        answer = self._forward(environ, path, info)
        if answer.status != HTTPStatus.NOT_FOUND:
            return _with_version(answer, NULL) if is_true(answer.headers.get(NULL_MARK)) else answer
        newest = None
        with suppress(Refused):  # There is no object, whether a marker says so or not.
            newest = next(self._stored(environ, path, _FIRST_ROWS), None)
        is_marker = newest is not None and newest.is_marker
        return _with_version(answer, newest.id if newest is not None and is_marker else "", is_marker=is_marker)

    def _as_stored(self, environ: Environ, path: ClientPath, info: ContainerInfo, at: Timestamp | None) -> SubResponse:
        """The client's request of the version that has this time, None for an object that is no version."""
        asked = f"version-id={at.normal if at is not None else NULL}"
        others = without_id(environ)
        return self._forward({**environ, "QUERY_STRING": f"{others}&{asked}" if others else asked}, path, info)

    def _forward(self, environ: Environ, path: ClientPath, info: ContainerInfo) -> SubResponse:
        """The answer where the rules are those of the other API."""
        return call(lambda environ, start_response: self._versions(environ, start_response, path, info), environ)

    # Metadata

    def _post_version(self, environ: Environ, path: ClientPath, info: ContainerInfo, asked: str) -> SubResponse:
        at = self._time(environ, path, asked, info.write_acl)
        if at is None:
            return call(self._app, {**environ, "QUERY_STRING": without_id(environ)})
        version = self._versions.stored(environ, path, at)
        if version is not None and version.is_marker:
            raise Refused(denial(Request(environ), info.write_acl) or page(HTTPStatus.METHOD_NOT_ALLOWED))
        return call(self._app, at_version(environ, path, at))

    # Writing where versions are suspended

    def _put_null(self, environ: Environ, path: ClientPath) -> SubResponse:
        before = self._versions.current(environ, path)
        answer = call(self._app, environ)
        if answer.status == HTTPStatus.CREATED and not before.is_plain:
            self._remove_null(environ, path)
        return _with_version(answer, NULL) if answer.is_success else answer

    def _delete(self, environ: Environ, path: ClientPath, info: ContainerInfo) -> SubResponse:
        if is_enabled(info):
            answer = self._forward(environ, path, info)
            return _with_version(answer, answer.headers.get(VERSION_ID.lower(), ""), is_marker=_is_done(answer))
        denied = denial(Request(environ), info.write_acl)
        if denied is not None:
            raise Refused(denied)
        before = self._versions.current(environ, path)
        at = self._versions.store_marker(environ, path, is_null=True)
        answer = call(self._app, {**environ, "HTTP_X_TIMESTAMP": following(at).internal})
        if _is_done(answer) and not before.is_plain:
            self._remove_null(environ, path, but=at)
        return _with_version(answer, NULL, is_marker=_is_done(answer))

    def _remove_null(self, environ: Environ, path: ClientPath, *, but: Timestamp | None = None) -> None:
        """The null version that there was before the new one, which is stored by now. One that cannot be removed is the
        older of two."""
        with suppress(Refused):
            at = self._null(environ, path, but=but)
            if at is not None:
                self._versions.remove(internal(environ, "DELETE", version_path(path, at))).discard()

    # Deleting versions

    def _delete_version(self, environ: Environ, path: ClientPath, info: ContainerInfo, asked: str) -> SubResponse:
        at = self._time(environ, path, asked, info.write_acl)
        denied = self._denial(environ, path, info, at)
        if denied is not None:
            return denied
        version = self._versions.stored(environ, path, at) if at is not None else None
        is_marker = version is not None and version.is_marker
        self._uncover(environ, path, at, is_marker=is_marker)
        if at is not None:
            removed = self._versions.remove(internal(environ, "DELETE", version_path(path, at)))
            removed.discard()
            if not _is_done(removed):
                raise Refused(unavailable("The version could not be removed."))
            # Whoever deleted the version after it may have made it current in the meantime.
            self._uncover(environ, path, at, is_marker=False)
        return _with_version(call(Response(HTTPStatus.NO_CONTENT), environ), asked, is_marker=is_marker)

    def _denial(
        self, environ: Environ, path: ClientPath, info: ContainerInfo, at: Timestamp | None
    ) -> SubResponse | None:
        """Versions have the rights of the container that they lie in."""
        if at is None:
            denied = denial(Request(environ), info.write_acl)
        else:
            hidden = environ[keys.INFO].container(environ, path.account, versions_container(path.container or ""))
            denied = denial(Request(at_version(environ, path, at)), hidden.write_acl)
        return call(denied, environ) if denied is not None else None

    def _uncover(self, environ: Environ, path: ClientPath, at: Timestamp | None, *, is_marker: bool) -> None:
        """Have readers see the version before the one that is about to go, if that is what they see. at: None for an
        object that is no version. Raises Refused: then nothing may go."""
        gone: set[Timestamp | None] = {at}
        for _ in range(_TURNS):
            current = self._versions.current(environ, path)
            is_seen = current.version in gone if current.is_there else is_marker
            if not is_seen:
                return
            before = self._newest(environ, path, gone)
            if at is not None and not current.is_there and before is not None and before.at > at:
                return  # Another marker hides it.
            stamp = following(max(current.stamp, following(at)) if at is not None else current.stamp)
            if before is None or before.is_marker:
                if current.is_there:
                    self._remove_link(environ, stamp)
                return
            linked = self._versions.link(environ, path, before, stamp, keeps=False)
            if not linked.is_success:
                raise Refused(unavailable("The version before could not be made current."))
            if linked.status == HTTPStatus.CREATED and self._versions.stored(environ, path, before.at) is not None:
                return
            if linked.status == HTTPStatus.CREATED:
                gone.add(before.at)
            gone.discard(None)  # What is there from here on and is no version has been written since.
        raise Refused(unavailable("Others are changing the object at the same time."))

    def _remove_link(self, environ: Environ, stamp: Timestamp) -> None:
        answer = call(self._app, internal(environ, "DELETE", environ["PATH_INFO"], x_timestamp=stamp.internal))
        answer.discard()
        if not (_is_done(answer) or answer.status == HTTPStatus.CONFLICT):
            raise Refused(unavailable("The current version could not be unlinked."))

    # What is stored

    def _time(self, environ: Environ, path: ClientPath, asked: str, acl: str | None) -> Timestamp | None:
        """That of the version of an id; None where the object itself is the null version. acl: the container's, for
        what the client does. Raises Refused where there is no null version."""
        at = parse_id(asked)
        if at is None and not self._versions.current(environ, path).is_plain:
            at = self._null(environ, path)
            if at is None:
                raise Refused(denial(Request(environ), acl) or page(HTTPStatus.NOT_FOUND))
        return at

    def _newest(self, environ: Environ, path: ClientPath, gone: set[Timestamp | None]) -> Version | None:
        """The newest version or marker that is there; a row may outlive it by a moment."""
        for row in self._stored(environ, path, _FIRST_ROWS):
            if row.at not in gone:
                found = self._versions.stored(environ, path, row.at)
                if found is not None:
                    return found
        return None

    def _null(self, environ: Environ, path: ClientPath, *, but: Timestamp | None = None) -> Timestamp | None:
        """The time of the null version, where it is one of those that have been replaced or deleted."""
        return next((row.at for row in self._stored(environ, path) if row.is_null and row.at != but), None)

    def _stored(self, environ: Environ, path: ClientPath, page_rows: int = 0) -> Iterator[_Stored]:
        """Newest first. Raises Refused when nobody can say."""
        container = versions_container(path.container or "")
        try:
            for row in listed(self._app, environ, path, container, f"\0{path.obj}\0", page_rows=page_rows):
                found = parse_version_name(row["name"])
                if found is not None:
                    yield _Stored(Timestamp.parse(found[1]), is_null(row), is_deleted(row.get("content_type", "")))
        except Unlisted:
            raise Refused(unavailable("The versions could not be listed.")) from None


def is_null(row: Row) -> bool:
    """Whether a version's row is that of the null version."""
    return NULL_PARAMETER in split(row.get("hash", ""))[1]


def _is_done(answer: SubResponse) -> bool:
    """Whether a DELETE has left nothing."""
    return answer.is_success or answer.status == HTTPStatus.NOT_FOUND


def _with_version(answer: SubResponse, version_id: str, *, is_marker: bool = False) -> SubResponse:
    """The answer with what S3 says of the version that it is about; '' for none."""
    headers = [pair for pair in answer.header_list if pair[0] != VERSION_ID]
    if version_id:
        headers.append((VERSION_ID, version_id))
    if is_marker:
        headers.append(_MARKER)
    return SubResponse(answer.status_line, headers, answer.body)
