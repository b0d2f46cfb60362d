"""X-Versions-Location and X-History-Location: what a PUT replaces is first copied to another container.

stack    DELETE brings the last version back
history  DELETE copies too, and leaves a delete marker; nothing is ever taken out of the other container

A copy is confirmed before the original is replaced or removed; what cannot be copied is not replaced (412 when the
container for versions is missing, 413 past its quota, else 503). A manifest is copied as the manifest it is, so that
overwriting a dynamic large object loses nothing. Of PUTs at the same moment those that are overwritten may be missing
among the versions: only the object versioning API (objects.py) gives every write a name of its own.

The copy is made when the new body is here and right, so that a PUT which is refused or breaks off leaves none. It
cannot be taken back instead: another PUT of the name may be about to replace the same object, and rely on the same
copy. A copy whose original is still there (the process died, too few servers took the new object) has the time of that
original in its name: DELETE knows it by that, and does not bring back what it deletes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from urllib.parse import unquote

from objstore.core.errors import BadRequest
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED, ClientPath, text_of, wsgi_of
from objstore.core.quota import NO_QUOTA, Room, Usage
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.http import environ as keys
from objstore.http.access import denial, policy_denial
from objstore.http.environ import Environ, InfoService, StartResponse, WSGIApp
from objstore.http.listing_rows import Row
from objstore.http.request import Request
from objstore.http.response import Response, page, plain
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import SubResponse, call
from objstore.middleware.quota_room import room_in
from objstore.middleware.versioning.archive import Unlisted, internal, listed, read_current, store
from objstore.middleware.versioning.names import DELETED_PARAMETER, DELETED_TYPE, is_deleted, legacy_prefix
from objstore.runtime.clock import Clock

STACK, HISTORY = "stack", "history"
_BRIEF_BYTES = 65536
"""Of a body that the proxy reads before it asks any object server: nobody waits while the old object is copied."""
_LONG_COPY_BYTES = 1 << 30
"""Object servers wait for a minute at the end of a body. This much is copied by then, at 17 MiB/s."""
_RESTORED = "x-object-sysmeta-objstore-restored"
"""Of an object that a DELETE brought back: the time in the name of the version that it was."""


class _Refused(Exception):
    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


def location_of(info: ContainerInfo) -> tuple[str, str] | None:
    """(container for versions as it was given, mode) of a container."""
    location = info.sysmeta.get("versions-location") or info.versions
    return (location, info.sysmeta.get("versions-mode") or STACK) if location else None


def container_named(location: str) -> str | None:
    """The container that a header's value names, as text; None when it names none."""
    try:
        name = text_of(unquote(location, encoding="latin-1"))
    except BadRequest:
        return None
    return name if name and RESERVED not in name else None


class LegacyVersions:
    """location, mode: of the container that the request is about."""

    def __init__(self, app: WSGIApp, clock: Clock) -> None:
        self._app = app
        self._clock = clock

    def put(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, info: ContainerInfo, location: str
    ) -> Iterable[bytes]:
        def keep() -> Response | None:
            try:
                self._keep(environ, path, location, self._room(environ, path, location))
            except _Refused as refused:
                return refused.response
            return None

        try:
            self._admit(environ, info)
            self._look_ahead(environ, path, location)
        except _Refused as refused:
            return refused.response(environ, start_response)
        environ[keys.BEFORE_COMMIT] = keep
        return self._app(environ, start_response)

    def delete(
        self,
        environ: Environ,
        start_response: StartResponse,
        path: ClientPath,
        info: ContainerInfo,
        location: str,
        mode: str,
    ) -> Iterable[bytes]:
        try:
            self._admit(environ, info)
            if mode == HISTORY:
                self._keep(environ, path, location)
                self._mark_deleted(environ, path, location)
            else:
                answer = self._restore_last(environ, path, location)
                if answer is not None:
                    return answer(environ, start_response)
        except _Refused as refused:
            return refused.response(environ, start_response)
        return self._app(environ, start_response)

    def _admit(self, environ: Environ, info: ContainerInfo) -> None:
        """The copies are made with the system's rights: the client's are asked here (CVE-2015-1856). Raises
        _Refused."""
        denied = denial(Request(environ), info.write_acl)
        if denied is not None:
            raise _Refused(denied)

    def _look_ahead(self, environ: Environ, path: ClientPath, location: str) -> None:
        """Before a body that takes its time: refuse what will be refused, and copy what takes too long at the end.
        Raises _Refused."""
        length = Request(environ).content_length
        if (length is not None and length <= _BRIEF_BYTES) or "HTTP_IF_NONE_MATCH" in environ:
            return
        current = read_current(self._app, environ, environ["PATH_INFO"], "HEAD")
        current.discard()
        if current.status != HTTPStatus.OK:
            return
        infos: InfoService = environ[keys.INFO]
        account, container = path.account or "", container_named(location)
        if container is None or infos.container(environ, account, container, fresh=True).status == HTTPStatus.NOT_FOUND:
            raise _Refused(_missing())
        room = self._room(environ, path, location)
        _check_room(room, current)
        if _is_long(current):
            self._keep(environ, path, location, room)

    def _room(self, environ: Environ, path: ClientPath, location: str) -> Room:
        """What the quotas of the container for versions leave to a PUT. A DELETE is never refused for them."""
        container = container_named(location)
        return NO_QUOTA if container is None else room_in(environ, path.account or "", container)

    def _keep(self, environ: Environ, path: ClientPath, location: str, room: Room = NO_QUOTA) -> None:
        """Copy what is there, if anything is. Raises _Refused."""
        found = read_current(self._app, environ, environ["PATH_INFO"])
        if found.status == HTTPStatus.NOT_FOUND:
            found.discard()
            return
        if found.status != HTTPStatus.OK:
            found.close()
            raise _Refused(_unavailable("The current object could not be read."))
        version = _path(path, location, legacy_prefix(path.obj or "") + _time_of(found))
        if _is_long(found) and self._is_copied(environ, found, version):
            found.close()
            return
        _check_room(room, found)
        _check(store(self._app, environ, found, version))

    def _is_copied(self, environ: Environ, current: SubResponse, version: str) -> bool:
        copy = read_current(self._app, environ, version, "HEAD")
        copy.discard()
        return copy.status == HTTPStatus.OK and copy.headers.get("etag") == current.headers.get("etag")

    def _mark_deleted(self, environ: Environ, path: ClientPath, location: str) -> None:
        name = legacy_prefix(path.obj or "") + self._clock.now().normal
        marker = internal(environ, "PUT", _path(path, location, name))
        marker["CONTENT_TYPE"] = DELETED_TYPE
        marker[keys.CONTENT_TYPE_PARAMETERS] = DELETED_PARAMETER
        answer = call(self._app, marker)
        answer.discard()
        _check(answer)

    def _restore_last(self, environ: Environ, path: ClientPath, location: str) -> Response | None:
        """Stack mode: put the last version in the place of the current one. None: there is none, just delete."""
        own, own_times = environ["PATH_INFO"], self._own_times(environ)
        passed = []
        for row in self._versions(environ, path, location):
            version = _path(path, location, row["name"])
            time = version.rpartition("/")[2]
            # A delete marker of history mode, or a copy of what is to be deleted: neither is what was stored before.
            if is_deleted(str(row.get("content_type", ""))) or time in own_times:
                passed.append(version)
                continue
            _check_policy(environ, version)
            found = read_current(self._app, environ, version)
            if found.status == HTTPStatus.NOT_FOUND:
                found.discard()  # Its row is behind the times.
                continue
            if found.status != HTTPStatus.OK:
                found.close()
                raise _Refused(_unavailable("The last version could not be read."))
            restored = store(self._app, environ, found, own, x_object_sysmeta_objstore_restored=time)
            if not restored.is_success:
                raise _Refused(_unavailable("The last version could not be brought back."))
            self._remove(environ, version, *passed)
            return plain(HTTPStatus.NO_CONTENT)
        self._remove(environ, *passed)
        return None

    def _own_times(self, environ: Environ) -> set[str]:
        """Times by which a version is known for a copy of the current object. Raises _Refused."""
        current = read_current(self._app, environ, environ["PATH_INFO"], "HEAD")
        current.discard()
        if current.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
            raise _Refused(_unavailable("The current object could not be read."))
        if current.status == HTTPStatus.NOT_FOUND:
            return set()
        return {_time_of(current), current.headers.get(_RESTORED, "")}

    def _remove(self, environ: Environ, *versions: str) -> None:
        """What is current again, or stands for nothing. A later DELETE passes over what cannot be removed now."""
        for version in versions:
            call(self._app, internal(environ, "DELETE", version)).discard()

    def _versions(self, environ: Environ, path: ClientPath, location: str) -> Iterator[Row]:
        """Rows of the object's versions, the newest first. Raises _Refused."""
        container = container_named(location)
        if container is None:
            return
        try:
            yield from listed(self._app, environ, path, container, legacy_prefix(path.obj or ""), reverse=True)
        except Unlisted:
            raise _Refused(_unavailable("The versions could not be listed.")) from None


def _check_policy(environ: Environ, version: str) -> None:
    """Restoring a version reads it, writes the object and deletes the version. A policy may deny each of these. Raises
    _Refused."""
    for method, path in (("GET", version), ("PUT", environ["PATH_INFO"]), ("DELETE", version)):
        denied = policy_denial(Request(internal(environ, method, path)))
        if denied is not None:
            raise _Refused(denied)


def _path(path: ClientPath, location: str, name: str) -> str:
    container = container_named(location)
    if container is None:
        raise _Refused(_missing())
    return wsgi_of(f"/{path.version}/{path.account}/{container}/{name}")


def _time_of(current: SubResponse) -> str:
    """The time by which a version of this object is named. Raises _Refused."""
    try:
        return Timestamp.parse(current.headers.get("x-timestamp", "")).normal
    except InvalidTimestamp:
        current.close()
        raise _Refused(_unavailable("The current object has no timestamp.")) from None


def _size_of(answer: SubResponse) -> int:
    return int(answer.headers.get("content-length", "0"))


def _is_long(answer: SubResponse) -> bool:
    return _size_of(answer) > _LONG_COPY_BYTES


def _check_room(room: Room, current: SubResponse) -> None:
    """Raises _Refused where the quotas of the container for versions are in the way."""
    if not room.takes(Usage(_size_of(current), 1)):
        current.close()
        reason = replace(room, names=("quota of the container for versions",)).refusal(Usage(_size_of(current), 1))
        raise _Refused(plain(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, reason))


def _check(stored: SubResponse) -> None:
    """Raises _Refused unless the copy is there."""
    if stored.is_success:
        return
    if stored.status in (HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND):
        raise _Refused(_missing())
    raise _Refused(_unavailable("The current object could not be kept as a version."))


def _missing() -> Response:
    return page(HTTPStatus.PRECONDITION_FAILED, "The container for versions does not exist, or takes no version.")


def _unavailable(why: str) -> Response:
    return plain(HTTPStatus.SERVICE_UNAVAILABLE, f"{why} Nothing has been changed; please try again.")
