"""container_quotas: a container takes no more bytes or objects than its owner allowed it.

    X-Container-Meta-Quota-Bytes, X-Container-Meta-Quota-Count     set by the owner, checked when they are set

What a container with a quota holds is asked for each upload; uploads at the same time may go past it together. One of
unknown length ends when it has sent more than was left (quota_body). What counts stands in quota_room.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from objstore.config.boot import settings_for
from objstore.config.settings import Settings, reads
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.quota import EXCEEDED, Room, Usage, is_settable
from objstore.http import capabilities
from objstore.http.access import denial
from objstore.http.environ import INFO, Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.request import Request
from objstore.http.response import HTML, Response, page
from objstore.http.status import HTTPStatus
from objstore.middleware.quota_body import hold_to_quota
from objstore.middleware.quota_room import freed_by_upload, room_in

_SET = {"HTTP_X_CONTAINER_META_QUOTA_BYTES": "bytes", "HTTP_X_CONTAINER_META_QUOTA_COUNT": "count"}


@dataclass(frozen=True)
class ContainerQuotasSettings(Settings):
    pass


class ContainerQuotas:
    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        refused = None
        if environ["REQUEST_METHOD"] in ("PUT", "POST"):
            path = client_path_of(environ)
            if path is not None and path.container is not None:
                refused = _setting_refusal(environ) if path.obj is None else self._upload_refusal(environ, path)
        body: Iterable[bytes] = (refused or self._app)(environ, start_response)
        return body

    def _upload_refusal(self, environ: Environ, path: ClientPath) -> Response | None:
        if environ["REQUEST_METHOD"] != "PUT":
            return None
        assert path.account is not None and path.container is not None
        room = room_in(environ, path.account, path.container)
        if not room.is_limited:
            return None
        return upload_refusal(self._app, environ, environ[INFO].container(environ, path.account, path.container), room)


def _setting_refusal(environ: Environ) -> Response | None:
    for key, unit in _SET.items():
        if key in environ and not is_settable(environ[key]):
            return page(HTTPStatus.BAD_REQUEST, f"Invalid {unit} quota: expected a whole number, or nothing.")
    return None


def upload_refusal(app: WSGIApp, environ: Environ, container: ContainerInfo, room: Room) -> Response | None:
    """413 for the PUT of an object that does not fit; one of unknown length is held to what is left."""
    request = Request(environ)
    size = request.content_length
    upload = Usage(size or 0, 1)
    if size is not None and room.takes(upload):
        return None
    room = room.after(freed_by_upload(app, environ, container))
    if not room.takes(upload):
        return over_quota(request, container.write_acl, room.refusal(upload))
    if size is None and room.size_bytes is not None:
        hold_to_quota(environ, room.size_bytes, room.refusal(Usage(room.size_bytes + 1)))
    return None


def over_quota(request: Request, acl: str | None, reason: str = EXCEEDED) -> Response:
    """413, for who may write there; others learn nothing about quotas."""
    return denial(request, acl) or Response(
        HTTPStatus.REQUEST_ENTITY_TOO_LARGE, {"content-type": HTML}, reason.encode()
    )


@reads(ContainerQuotasSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ContainerQuotas]:
    settings_for(ContainerQuotasSettings, global_conf, local_conf)
    capabilities.register("container_quotas")
    return ContainerQuotas
