"""HEAD and GET of a container: the headers of core/wire/container_info.py, and the listing."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from objstore.backend.dbserver.server import digest_headers, is_quorum_read
from objstore.container.handlers.shards import remaining_rows, shard_ranges
from objstore.container.service import ContainerService
from objstore.core import listing
from objstore.core.errors import Corrupt, InsufficientStorage, NotFound
from objstore.core.http import metadata_headers
from objstore.core.timestamp import Timestamp, http_date
from objstore.core.wire import shard_range
from objstore.core.wire.consistency.times import DIGEST, PAGE_DIGEST, WANTS_PAGE_DIGEST, page_digest
from objstore.core.wire.container_info import (
    ENTRIES_HEADER,
    ENTRY_COUNT,
    HAD_ENTRIES,
    HAS_ROWS,
    HAS_SHARDS,
    NO_DATABASE,
    RECORD_POLICY,
    RECORD_TYPE,
    SHARD_GENERATION,
    SHARDING_STATE,
    ContainerTimestamps,
    policy_usage,
    usage,
)
from objstore.core.wire.seals import SEAL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing import media_type_of, selection_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import SHARDED, UNSHARDED, ContainerState, RowsRetired, page_of
from objstore.storage.db.container.listing import ListingPage
from objstore.storage.db.container.moved import spans_policies
from objstore.storage.db.container.stat import ContainerStat

EXACT_COUNT_MAX = 10_000
"""The most objects of a container whose listings have exact counts. Those of a HEAD are always exact."""


def head(service: ContainerService, request: Request) -> Response:
    path = request.backend_path(4, 4)
    broker = service.broker(path)
    media_type = media_type_of(request)
    try:
        state, _ = broker.view(lambda connection, state: None, is_complete=is_quorum_read(request))
    except NotFound, Corrupt:
        return plain(HTTPStatus.NOT_FOUND, headers=NO_DATABASE.headers() | digest_headers(request, None))
    headers = backend_headers(state.info) | _digest_headers(request, state)
    if state.is_gone:
        if is_quorum_read(request) and state.info.object_count:
            headers[HAS_ROWS] = "yes"
        return plain(HTTPStatus.NOT_FOUND, headers=headers)
    add_live_headers(headers, state)
    headers["content-type"] = f"{media_type}; charset=utf-8"
    headers["content-length"] = "0"
    return Response(HTTPStatus.NO_CONTENT, headers)


def get(service: ContainerService, request: Request) -> Response:
    path = request.backend_path(4, 4)
    broker = service.broker(path)
    selection = selection_of(request, service.node.limits.container_listing_limit)
    media_type = media_type_of(request)
    policy_index = service.policy_of(request)
    is_complete, with_seal = is_quorum_read(request), request.header(SEAL) is not None
    wants_ranges = shard_range.is_of_ranges(request.header)

    def listed_policy(info: ContainerStat) -> int | None:
        if spans_policies(info.account, info.metadata):
            return None
        return info.storage_policy_index if policy_index is None else policy_index

    def read_page(connection: Connection, state: ContainerState) -> ListingPage | None:
        is_refused = state.is_gone and not _overrides_deletion(request, state)
        if is_refused or state.is_retired or wants_ranges or shard_range.wants_rows(request.header):
            return None
        is_compared = is_complete and _has_comparable_pages(state)
        return page_of(connection, selection, listed_policy(state.info), with_unshown=is_compared, with_seal=with_seal)

    try:
        state, page = broker.view(read_page, is_complete=is_complete)
        info = state.info
        if state.is_gone and not _overrides_deletion(request, state):
            return missing(info, _digest_headers(request, state))
        headers = backend_headers(info) | _digest_headers(request, state)
        if not info.is_deleted:
            add_live_headers(headers, state)
        if wants_ranges:
            return shard_ranges(request, broker, selection, headers)
        if shard_range.wants_rows(request.header):
            if is_complete:
                with suppress(InsufficientStorage):
                    broker.database.flush()  # Unlike the query of the rows, this waits for another writer.
            return remaining_rows(broker, selection, listed_policy(info), headers)
        is_compared = is_complete and _has_comparable_pages(state)
        if state.is_retired:
            page = ListingPage(b"[]")
        else:
            page = page or broker.page(selection, listed_policy(info), with_unshown=is_compared, with_seal=with_seal)
            headers |= {SEAL: str(page.seal)} if with_seal else {}
    except RowsRetired:
        return get(service, request)
    except NotFound, Corrupt:
        return missing(None, digest_headers(request, None))
    body = page.body
    if is_compared:
        # Two replicas can omit a key for different reasons, and both be wrong. Without a digest, the proxy repairs.
        if page.unshown is not None:
            headers[PAGE_DIGEST] = page_digest(headers[DIGEST], body + page.unshown)
        if request.header(WANTS_PAGE_DIGEST):
            return Response(HTTPStatus.NO_CONTENT, headers)
    if media_type != listing.JSON:
        assert path.container is not None
        body = _body(media_type, path.container, json.loads(body))
    headers[RECORD_TYPE] = "object"
    headers[RECORD_POLICY] = str(info.storage_policy_index if policy_index is None else policy_index)
    headers["content-type"] = f"{media_type}; charset=utf-8"
    return Response(HTTPStatus.OK if body else HTTPStatus.NO_CONTENT, headers, body)


def missing(info: ContainerStat | None, more: Mapping[str, str] = frozendict()) -> Response:
    """Returns the 404 for a deleted container, with its timestamps, or for one without a database if `info` is None."""
    headers = NO_DATABASE.headers() if info is None else backend_headers(info)
    return plain(HTTPStatus.NOT_FOUND, "No such container", {**headers, **more})


def backend_headers(info: ContainerStat) -> dict[str, str]:
    """Returns the headers of every response about a container that exists or has existed."""
    return ContainerTimestamps(
        _internal(info.created_at),
        _internal(info.put_timestamp),
        _internal(info.delete_timestamp),
        _internal(info.status_changed_at),
        info.storage_policy_index,
    ).headers()


def add_live_headers(headers: dict[str, str], state: ContainerState) -> None:
    """Adds the headers that only a live container has."""
    info = state.info
    headers |= usage(info.listed_count, info.bytes_used)
    if info.was_deleted and any(name.lower() == ENTRIES_HEADER for name in meta.parse(info.metadata)):
        headers[HAD_ENTRIES] = "yes"
    if info.has_entries or info.unlisted_count:
        headers[ENTRY_COUNT] = str(info.object_count)
    headers["x-timestamp"] = _internal(info.created_at)[:16]
    put = _internal(info.put_timestamp)
    headers["x-put-timestamp"] = put[:16]
    headers[SHARDING_STATE] = state.sharding
    if state.policies is not None:
        headers |= policy_usage({index: (each.object_count, each.bytes_used) for index, each in state.policies.items()})
    if state.layout and state.sharding == UNSHARDED:
        headers[HAS_SHARDS] = "yes"
    headers["last-modified"] = http_date(Timestamp.parse(put).ceil_seconds)
    if info.metadata:
        headers.update(metadata_headers.sent(meta.live(meta.parse(info.metadata))))


def _has_comparable_pages(state: ContainerState) -> bool:
    """Returns whether replicas need only agree on a page. The counts beside it may then lack the latest writes."""
    return not state.layout and (state.info.object_count > EXACT_COUNT_MAX or not shards.is_root(state.info))


def _overrides_deletion(request: Request, state: ContainerState) -> bool:
    is_retired_shard = state.is_retired and state.sharding != SHARDED
    return shard_range.overrides_deleted(request.header) and not is_retired_shard


def _digest_headers(request: Request, state: ContainerState) -> dict[str, str]:
    """Returns the headers by which a caller compares replicas."""
    info = state.info._replace(hash=state.layout) if state.layout else state.info
    headers = digest_headers(request, info, state.generation)
    return headers | {SHARD_GENERATION: state.generation} if state.generation else headers


def _internal(text: str) -> str:
    """Returns a stored timestamp in its full form. A column that was never set holds `0`."""
    return text if len(text) >= 16 else Timestamp.parse(text or "0").internal


def _body(media_type: str, container: str, items: list[Mapping[str, Any]]) -> bytes:
    if media_type == listing.TEXT:
        return listing.to_text(items)
    return listing.to_xml_container(container, items)
