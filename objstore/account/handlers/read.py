"""HEAD and GET of an account: the headers of core/wire/account_info.py, and the listing."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from objstore.account.service import AccountService
from objstore.backend.dbserver.server import digest_headers, is_quorum_read
from objstore.core import listing
from objstore.core.errors import NotFound
from objstore.core.http import metadata_headers
from objstore.core.timestamp import Timestamp
from objstore.core.wire import account_info
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing import media_type_of, selection_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.storage.db import metadata as meta
from objstore.storage.db.account.broker import AccountStat, AccountState
from objstore.storage.db.walk import Row


def head(service: AccountService, request: Request) -> Response:
    path = request.backend_path(3, 3)
    broker = service.broker(path)
    media_type = media_type_of(request)
    try:
        state = broker.state(
            for_clients=account_info.is_for_clients(request.header), is_complete=is_quorum_read(request)
        )
    except NotFound:
        return missing(None, digest_headers(request, None))
    if state.info.is_deleted:
        return missing(state.info, digest_headers(request, state.info))
    headers = headers_of(service, state) | digest_headers(request, state.info)
    headers["content-type"] = f"{media_type}; charset=utf-8"
    headers["content-length"] = "0"
    return Response(HTTPStatus.NO_CONTENT, headers)


def get(service: AccountService, request: Request) -> Response:
    path = request.backend_path(3, 3)
    broker = service.broker(path)
    selection = selection_of(request, service.node.limits.account_listing_limit)
    media_type = media_type_of(request)
    try:
        state, page = broker.page(
            selection, for_clients=account_info.is_for_clients(request.header), is_complete=is_quorum_read(request)
        )
    except NotFound:
        return missing(None, digest_headers(request, None))
    if state.info.is_deleted:
        return missing(state.info, digest_headers(request, state.info))
    assert path.account is not None
    body = _body(media_type, path.account, items_of(service, page))
    headers = headers_of(service, state) | digest_headers(request, state.info)
    headers["content-type"] = f"{media_type}; charset=utf-8"
    return Response(HTTPStatus.OK if body else HTTPStatus.NO_CONTENT, headers, body)


def missing(info: AccountStat | None, more: Mapping[str, str] = frozendict()) -> Response:
    """Returns the 404 for a deleted account, or for one without a database if `info` is None."""
    headers = account_info.DELETED if info is not None and info.is_marked_deleted else {}
    return plain(HTTPStatus.NOT_FOUND, headers={**headers, **more})


def headers_of(service: AccountService, state: AccountState) -> dict[str, str]:
    info, total = state.info, state.total
    headers = {
        **account_info.usage(total.container_count, total.object_count, total.bytes_used),
        "x-timestamp": Timestamp.parse(info.created_at).normal,
        "x-put-timestamp": Timestamp.parse(info.put_timestamp).normal,
    }
    for index, used in state.policies.items():
        policy = service.node.policies.by_index(index)
        if policy is not None:
            headers |= account_info.usage(used.container_count, used.object_count, used.bytes_used, policy.name)
    headers.update(metadata_headers.sent(meta.live(meta.parse(info.metadata))))
    return headers


def items_of(service: AccountService, page: Iterable[Row | str]) -> list[Mapping[str, Any]]:
    """Returns the JSON items of a page, with their keys in Swift's order."""
    names = {policy.index: policy.name for policy in service.node.policies}
    items: list[Mapping[str, Any]] = []
    for row in page:
        if isinstance(row, str):
            items.append({"subdir": row})
            continue
        name, object_count, bytes_used, put_timestamp, policy_index = row
        item = {
            "name": name,
            "count": object_count,
            "bytes": bytes_used,
            "last_modified": Timestamp.parse(put_timestamp).isoformat,
        }
        if policy_index in names:
            item["storage_policy"] = names[policy_index]
        items.append(item)
    return items


def _body(media_type: str, account: str, items: list[Mapping[str, Any]]) -> bytes:
    if media_type == listing.JSON:
        return json.dumps(items).encode()
    if media_type == listing.TEXT:
        return listing.to_text(items)
    return listing.to_xml_account(account, items)
