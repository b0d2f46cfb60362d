"""The classes of earlier releases for multipart uploads. They call the object layer that replaced them."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from operator import attrgetter
from typing import Any

from objstore.compatibility.retired_environs import bound_cleanup
from objstore.core.body_checksum import Checksum
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.uploads import UploadState, is_id, parse_upload, upload_of_part
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import OBJECT_CALL, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response, plain
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.errors import OperationRefused
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import check_before_commit
from objstore.object_layer.parts import PartCleanup
from objstore.object_layer.service import ObjectService
from objstore.object_layer.uploads import UploadContainer
from objstore.s3.call import S3Call
from objstore.s3.operations.multipart.policy_values import continued_id
from objstore.s3.operations.multipart.upload import missing, opened, requested_upload
from objstore.s3.protocol.errors import S3Error

SOURCE = "UPLOADS"


class BucketUploads:
    """The filter versioned_writes does all that this one did."""

    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def __call__(self, environ: Environ, start_response: StartResponse) -> Any:
        return self._app(environ, start_response)


def _step(name: str, method: str = "HEAD") -> Callable[..., Any]:
    def run(self: MultipartUpload, *arguments: Any, **named: Any) -> Any:
        with opened(self._call, self.id, method, is_authorized=self._is_authorized) as upload:
            found = attrgetter(name)(upload)
            return found(*arguments, **named) if callable(found) else found

    return run


class MultipartUpload:
    def __init__(self, call: S3Call, upload: str, *, is_authorized: bool = False) -> None:
        self.id, self._call, self._is_authorized = upload, call, is_authorized

    @classmethod
    def of(cls, call: S3Call) -> MultipartUpload:
        return cls(call, requested_upload(call))

    name, container = property(_step("name")), property(_step("container"))
    part_name, manifest_name, record_headers = _step("part_name"), _step("manifest_name"), _step("record_headers")
    parts, current_parts, part = _step("parts"), _step("current_parts"), _step("part")
    completed_part, delete = _step("completed_part"), _step("delete", "DELETE")

    def place(self, name: str) -> Mapping[str, Any]:
        if is_id(self.id):
            return {OBJECT_CALL: HiddenTarget(name)}
        return {"PATH_INFO": wsgi_of(self._call.path(self._call.account, self.container, name or None))}

    def subrequest(self, method: str, name: str, **options: Any) -> SubResponse:
        key, facts = self._call.target.key, self.place(name)
        return self._call.subrequest(method, key=key, is_authorized=self._is_authorized, facts=facts, **options)

    def end(self) -> None:
        if not _step("abort", "DELETE")(self):
            raise self.missing()

    def missing(self) -> S3Error:
        return missing(self.id)

    def note_replacement(self, number: int, checksum: Checksum | None) -> None:
        if (old := self.part(number)) is not None:
            _step("note_replacement", "PUT")(self, number, old.checksum, checksum)


def continued_upload(call: S3Call) -> MultipartUpload:
    return MultipartUpload(call, continued_id(call))


@dataclass(frozen=True, slots=True)
class HiddenTarget:
    """An ObjectCall that redirects its request to a name in the hidden container."""

    name: str
    takes_parts: bool = False

    def __call__(self, objects: ObjectService, request: ObjectRequest) -> SubResponse:
        uploads, (environ, path, info, *_) = objects.uploads(request), request
        if self.takes_parts:
            return request.respond(end(uploads.cleanup, environ, path, info, self.name))
        if environ["REQUEST_METHOD"] == "PUT":
            uploads.prepare()
            keep_used_part(uploads.cleanup, environ, path, info, self.name)
        target = uploads.path._replace(obj=self.name or None)
        return objects.store.execute(request.authorized_for(target))


def end(cleanup: PartCleanup, environ: Environ, path: ClientPath, info: ContainerInfo, name: str) -> Response:
    parsed = parse_upload(name)
    assert parsed is not None, name
    upload = UploadContainer(bound_cleanup(cleanup, environ), ObjectRequest(environ, path, info)).upload(*parsed[1:])
    try:
        if parsed[0] is UploadState.OPEN:
            return plain(HTTPStatus.NO_CONTENT if upload.abort() else HTTPStatus.NOT_FOUND)
        return plain(HTTPStatus.NO_CONTENT if upload.release() else HTTPStatus.CONFLICT)
    except OperationRefused as refused:
        return refused.response


def keep_used_part(cleanup: PartCleanup, environ: Environ, path: ClientPath, info: ContainerInfo, name: str) -> None:
    if (upload_id := upload_of_part(name)) is not None:
        upload = UploadContainer(bound_cleanup(cleanup, environ), ObjectRequest(environ, path, info)).upload(
            path.obj or "", upload_id
        )
        check_before_commit(environ, lambda: upload.check_replacement(name))
