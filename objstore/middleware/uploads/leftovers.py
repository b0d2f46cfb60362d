"""Parts of uploads that no object needs any more, and what decides that.

An object that an upload made says which one. It may be the current one under its key, or a version; manifests are never
copied anywhere else, because no client can name a part. Each place is asked for its newest state, and the parts go only
when all of them have answered that they do not need them. They are left to the expirer, which deletes them as they are
now: a request that reads them may still end.
"""

from __future__ import annotations

import logging
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, quoted, wsgi_of
from objstore.core.row_etag import split
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.uploads import (
    S3_ETAG,
    UPLOAD_ID,
    State,
    hidden_container,
    is_id,
    parse_upload,
    parts_prefix,
    swifts_container,
    swifts_prefix,
    upload_name,
    upload_of_part,
)
from objstore.http import environ as keys
from objstore.http.environ import DeletionService, Environ, WSGIApp
from objstore.http.operations import requested_version
from objstore.http.response import Response, plain
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import call
from objstore.middleware.versioning.archive import Unlisted, internal, listed, read_current
from objstore.middleware.versioning.legacy import container_named, location_of
from objstore.middleware.versioning.names import legacy_prefix, version_name, versions_container
from objstore.runtime import green
from objstore.runtime.several import several

_AT_ONCE = 8
COMMIT_S = 0.5
"""So long may an object be on its way to the disks after its last look at the upload."""
_log = logging.getLogger("objstore.uploads")


class Unsure(DomainError):
    """Whether parts are needed cannot be found out now."""


@dataclass(frozen=True, slots=True)
class Made:
    """An object as the upload that made it knows it. etag: S3's, "" where that is not known. at: its timestamp."""

    upload: str
    etag: str = ""
    at: Timestamp | None = None


class Leftovers:
    """app: the pipeline below the filter for large objects, which shows manifests as they are stored."""

    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def made_by(self, environ: Environ, *, has_versions: bool) -> Made | None:
        """The upload whose object a PUT or DELETE takes the place of; None for any other object. has_versions: of the
        bucket, which keeps all but the null one."""
        version = requested_version(environ) or ("null" if has_versions else "")
        query = f"symlink=get&version-id={quoted(version)}" if version else "symlink=get"
        answer = call(self._app, internal(environ, "HEAD", environ["PATH_INFO"], query, x_newest="true"))
        answer.discard()
        return _made(answer.headers) if answer.is_success else None

    def release(self, environ: Environ, path: ClientPath, info: ContainerInfo, made: Made) -> bool:
        """Have the parts of an upload deleted unless an object under the key of path needs them. Raises Unsure,
        Unlisted."""
        if self._user(environ, path, info, made) is not None:
            return False
        self._remove(environ, path, made.upload)
        return True

    def end(self, environ: Environ, path: ClientPath, info: ContainerInfo, name: str) -> Response:
        """DELETE of an upload with its parts. name: of core/uploads.upload_name. 409: an object needs them. What says
        that an upload is complete need not be there."""
        parsed = parse_upload(name)
        assert parsed is not None and path.container is not None, name
        state, key, upload = parsed
        record = _path(path, hidden_container(path.container), name)
        path = path._replace(obj=key)
        found = call(self._app, internal(environ, "HEAD", record, x_newest="true"))
        found.discard()
        if not found.is_success and (state is State.OPEN or found.status != HTTPStatus.NOT_FOUND):
            return plain(found.status)
        made = _made(found.headers) or Made(upload)
        if state is State.OPEN:
            return self._give_up(environ, path, info, made, record)
        try:
            if self._user(environ, path, info, made) is not None:
                return plain(HTTPStatus.CONFLICT, "An object needs the parts of this upload.")
            self._remove(environ, path, upload)
        except (Unsure, Unlisted) as error:
            _log.warning("path=%r upload=%s: it stays: %s", environ["PATH_INFO"], upload, error)
            return plain(HTTPStatus.SERVICE_UNAVAILABLE, "Whether an object needs the parts is not known; try again.")
        return plain(self._forget(environ, record))

    def _give_up(self, environ: Environ, path: ClientPath, info: ContainerInfo, made: Made, record: str) -> Response:
        """An upload that goes on. A client may still be completing it, whose own time has run out: so it is forgotten
        first, which refuses whoever wants to store the object from then on, and its parts go when the one is done who
        had looked just before."""
        status = self._forget(environ, record)
        if status != HTTPStatus.NO_CONTENT:
            return plain(status)
        green.sleep(COMMIT_S)
        try:
            user = self._user(environ, path, info, made)
            if user is None:
                self._remove(environ, path, made.upload)
            else:
                self._keep(environ, path, made.upload, user)
        except (Unsure, Unlisted) as error:
            # The account-upload-reaper finds them.
            _log.warning("path=%r upload=%s: its parts stay for a day: %s", environ["PATH_INFO"], made.upload, error)
        return plain(status)

    def _forget(self, environ: Environ, record: str) -> int:
        """Remove what says that there is an upload; 204 when it is gone."""
        removed = call(self._app, internal(environ, "DELETE", record))
        removed.discard()
        is_gone = removed.is_success or removed.status == HTTPStatus.NOT_FOUND
        return HTTPStatus.NO_CONTENT if is_gone else removed.status

    def clear(self, environ: Environ, path: ClientPath) -> None:
        """Of a bucket that is gone: everything behind it. Raises Unlisted."""
        hidden = hidden_container(path.container or "")
        names = [row["name"] for row in listed(self._app, environ, path, hidden, "")]
        uploads = {name: parsed[2] for name in names if (parsed := parse_upload(name)) is not None}
        known = set(uploads.values())
        # At once: a bucket of the same name that is made next has none of them.
        self._delete_now(environ, path, hidden, list(uploads))
        # The parts of others wait for the expirer already.
        self._delete_later(environ, path, hidden, [name for name in names if upload_of_part(name) in known])
        call(self._app, internal(environ, "DELETE", _path(path, hidden))).discard()

    # Who needs the parts

    def _user(self, environ: Environ, path: ClientPath, info: ContainerInfo, made: Made) -> Made | None:
        """An object that needs the parts. Raises Unsure, Unlisted."""
        for container, name in self._places(environ, path, info, made):
            answer = read_current(self._app, environ, _path(path, container, name), "HEAD")
            answer.discard()
            if answer.is_success:
                found = _made(answer.headers)
                if found is not None and found.upload == made.upload:
                    return found
            elif answer.status != HTTPStatus.NOT_FOUND:
                raise Unsure(f"/{container}/{name}: {answer.status_line}")
        return None

    def _places(self, environ: Environ, path: ClientPath, info: ContainerInfo, made: Made) -> Iterator[tuple[str, str]]:
        """(container, object) of everything that may need the parts: first the key, for what leaves it is a version
        before that. Raises Unlisted."""
        assert path.container is not None and path.obj is not None
        yield path.container, path.obj
        if info.sysmeta.get("versions-container"):
            kept, prefix = versions_container(path.container), f"\0{path.obj}\0"
            own = version_name(path.obj, made.at) if made.at is not None else ""
        else:
            location = location_of(info)
            named = container_named(location[0]) if location is not None else None
            if named is None:
                return
            kept, prefix = named, legacy_prefix(path.obj)
            own = prefix + made.at.normal if made.at is not None else ""
        if own:
            yield kept, own  # Its row may come later than itself.
        for row in listed(self._app, environ, path, kept, prefix):
            etag = split(row["hash"])[1].get("s3_etag", "").strip('"')
            if etag and row["name"] != own and (not made.etag or etag == made.etag):
                yield kept, row["name"]

    # Removal

    def _keep(self, environ: Environ, path: ClientPath, upload: str, user: Made) -> None:
        """Say that an upload is complete. Raises Unsure."""
        assert path.container is not None and path.obj is not None
        record = _path(path, hidden_container(path.container), upload_name(State.DONE, path.obj, upload))
        put = internal(environ, "PUT", record, **{UPLOAD_ID: upload, S3_ETAG: user.etag})
        answer = call(self._app, put)
        answer.discard()
        if not answer.is_success:
            raise Unsure(f"{record!r}: {answer.status_line}")

    def _remove(self, environ: Environ, path: ClientPath, upload: str) -> None:
        """The parts, and what says that the upload was completed. Raises Unlisted."""
        assert path.container is not None and path.obj is not None
        hidden = hidden_container(path.container)
        if is_id(upload):
            container, prefix = hidden, parts_prefix(upload)
        else:
            container, prefix = swifts_container(path.container), swifts_prefix(path.obj, upload)
        self._delete_later(
            environ, path, container, [row["name"] for row in listed(self._app, environ, path, container, prefix)]
        )
        self._delete_now(environ, path, hidden, [upload_name(State.DONE, path.obj, upload)])

    def _delete_later(self, environ: Environ, path: ClientPath, container: str, names: Sequence[str]) -> None:
        deletions: DeletionService = environ[keys.DELETIONS]
        if names and not deletions.delete_later(environ, path.account or "", container, names):
            self._delete_now(environ, path, container, names)

    def _delete_now(self, environ: Environ, path: ClientPath, container: str, names: Sequence[str]) -> None:
        """Raises Unlisted when something may be left."""

        def delete(name: str) -> bool:
            answer = call(self._app, internal(environ, "DELETE", _path(path, container, name)))
            answer.discard()
            return answer.is_success or answer.status == HTTPStatus.NOT_FOUND

        if not all(several(_AT_ONCE, delete, names)):
            raise Unlisted(f"not all of {len(names)} objects of {container!r} could be deleted")


def _made(headers: Mapping[str, str]) -> Made | None:
    upload = headers.get(UPLOAD_ID)
    if not upload:
        return None
    try:
        at = Timestamp.parse(headers.get("x-timestamp", ""))
    except InvalidTimestamp:
        at = None
    return Made(upload, headers.get(S3_ETAG, "").strip('"'), at)


def _path(path: ClientPath, container: str, obj: str = "") -> str:
    place = f"/{path.version}/{path.account}/{container}"
    return wsgi_of(f"{place}/{obj}" if obj else place)
