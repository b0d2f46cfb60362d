"""Refuses the deletion of a bucket or an account that would make locked versions unreachable."""

import json
from urllib.parse import urlencode

from objstore.core.object_lock import ACCOUNT_LOCKS
from objstore.core.version_names import versions_container
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.proxy.authz.removal import is_unavailable
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.listings import listing
from objstore.proxy.server.responses import failure


def container_refusal(infos: InfoCache, environ: Environ, account: str, container: str) -> Response | None:
    """Refuses to delete a bucket with object lock while the upgrade keeps versions of it in their old container."""
    info = infos.container(environ, account, container)
    if info.has_object_lock and info.has_kept_keys:
        info = infos.container(environ, account, versions_container(container), fresh=True)
        if info.exists:
            return page(HTTPStatus.CONFLICT, "The container still has object versions. Run `objstore upgrade`.")
    return failure(HTTPStatus.SERVICE_UNAVAILABLE) if is_unavailable(info) else None


def account_refusal(infos: InfoCache, environ: Environ, account: str) -> Response | None:
    """Refuses to delete an account that has a bucket with object lock."""
    info = infos.account(environ, account, fresh=True)
    if not info.exists:
        is_gone = info.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
        return None if is_gone else failure(HTTPStatus.SERVICE_UNAVAILABLE)
    marker = ""
    while ACCOUNT_LOCKS in info.sysmeta and (names := _containers(infos, environ, account, marker)) != []:
        if names is None:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        for name in names:
            bucket = infos.container(environ, account, name)
            if is_unavailable(bucket):
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            if bucket.has_object_lock:
                return page(HTTPStatus.CONFLICT, f"The container {name} has object lock. Delete it first.")
        marker = names[-1]
    return None


def _containers(infos: InfoCache, environ: Environ, account: str, marker: str) -> list[str] | None:
    """Returns a page of the account's container names, or None if it cannot be read."""
    services = infos.services
    request = Request({**environ, "REQUEST_METHOD": "GET", "QUERY_STRING": urlencode({"marker": marker})})
    limit = services.cluster.limits.account_listing_limit
    response = listing(services, request, services.account_place(account), limit)
    if not is_success(response.status) or not isinstance(response.body, bytes):
        return None
    return [row["name"] for row in json.loads(response.body or b"[]")]
