"""A page of a listing whose replicas differ and cannot be repaired, as when their drives are full.

The last acknowledged change of each name is on a majority of the replicas. The proxy therefore reads the page from all
of them, and lists a name if a majority does. If the replicas that do not respond could change that, the listing fails.

That does not hold for the current rows of a bucket with entries, because a majority can omit a key for different
reasons. The proxy then merges the rows and tombstones of a majority (proxy/server/shards/merged_rows.py).
"""

import json
from collections.abc import Callable, Mapping
from typing import Any

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.core.errors import BadRequest
from objstore.core.object_row import ObjectRow
from objstore.core.wire.container_info import ENTRY_COUNT, RECORD_TYPE
from objstore.core.wire.shard_range import ROWS
from objstore.http.status import HTTPStatus, is_success
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.storage.db.replication.wire_rows import object_row_of

Item = dict[str, Any]
Pages = Mapping[int, Mapping[str, Item]]
"""The items of each member that counts, by name, in the order of the listing."""
_ROUNDS_MAX = 100


class Undecided(Exception):
    """Too few replicas agree on a name."""


class HasEntries(Undecided):
    """A replica has entries, so the page must be derived from majority_rows()."""


def majority_page(
    calls_after: Callable[[str], PrimaryCalls], marker: str, limit: int, timeout_s: float, bytes_max: int, reverse: bool
) -> list[Item]:
    """Returns up to `limit` items after a marker. Raises Undecided, which may be HasEntries.

    calls_after: Returns the calls that request `limit` items after a name.
    """
    items: list[Item] = []
    for _ in range(_ROUNDS_MAX):
        calls = calls_after(marker)
        pages = _read_pages(calls, timeout_s, bytes_max, _parsed)
        agreed, horizon = agreed_items(pages, calls.seats, set(calls.nodes), limit, reverse=reverse)
        items += agreed
        if horizon is None or len(items) >= limit:
            return items[:limit]
        marker = horizon
    raise Undecided


def agreed_items(
    pages: Pages, seats: ReplicaSlots, members: set[int], limit: int, *, reverse: bool
) -> tuple[list[Item], str | None]:
    """Returns the items that a majority lists, up to the last name for which all pages are complete.

    That name is returned as well. It is None if no page was cut off by the limit. Raises Undecided.
    """
    if not seats.is_majority(pages, pages):
        raise Undecided
    ends = [next(reversed(list(page))) for page in pages.values() if page and len(page) >= limit]
    horizon = (max if reverse else min)(ends, default=None)
    silent, items = members - pages.keys(), []
    for name in sorted({name for page in pages.values() for name in page}, reverse=reverse):
        holders = {member for member, page in pages.items() if name in page}
        if seats.is_majority(holders | silent):
            if seats.is_majority(members - holders):
                raise Undecided
            versions = (pages[member][name] for member in sorted(holders))
            items.append(max(versions, key=lambda item: str(item.get("last_modified"))))
        if name == horizon:
            break
    return items, horizon


def majority_rows(calls: PrimaryCalls, timeout_s: float, bytes_max: int) -> list[list[ObjectRow]]:
    """Returns the rows and tombstones that the calls request, from each replica of a majority. Raises Undecided."""
    pages = _read_pages(calls, timeout_s, bytes_max, _parsed_rows)
    if not calls.seats.is_majority(pages, pages):
        raise Undecided
    return list(pages.values())


def _read_pages[P](
    calls: PrimaryCalls, timeout_s: float, bytes_max: int, parse: Callable[[Mapping[str, str], bytes], P | None]
) -> dict[int, P]:
    pages, in_sync = {}, InSyncReplicas(calls.seats)
    calls.send_all(calls.request)
    try:
        while calls.active:
            for exchange in filter(calls.check_response, calls.wait()):
                assert exchange.head is not None
                status, headers = exchange.head.status, exchange.head.headers
                body = exchange.read_body(timeout_s, bytes_max)
                if status == HTTPStatus.NOT_FOUND:
                    page = parse({RECORD_TYPE: ROWS}, b"[]")
                else:
                    page = parse(headers, body) if is_success(status) and body is not None else None
                if page is not None:
                    pages[exchange.node.index or 0] = page
                    in_sync.record(exchange.node, headers)
    finally:
        calls.close()
    counted = in_sync.indexes
    if len(pages) == len(calls.nodes) and not calls.seats.is_majority(counted, counted):
        return pages  # All surviving data is known, as in database_quorum.py.
    return {member: page for member, page in pages.items() if member in counted}


def _parsed_rows(headers: Mapping[str, str], body: bytes) -> list[ObjectRow] | None:
    """Drops the policies. A replica lists one policy, unless its rows of one name replace each other anyway."""
    if headers.get(RECORD_TYPE) != ROWS:
        return None
    try:
        return [object_row_of(item, 0)._replace(storage_policy_index=0) for item in json.loads(body)]
    except BadRequest, ValueError, TypeError:
        return None


def _parsed(headers: Mapping[str, str], body: bytes) -> dict[str, Item] | None:
    """Returns the items of a page by name, or None if it is malformed. Raises HasEntries."""
    if ENTRY_COUNT in headers:
        raise HasEntries
    try:
        items = {item["subdir" if "subdir" in item else "name"]: item for item in json.loads(body or b"[]")}
    except ValueError, TypeError, KeyError:
        return None
    return items if all(isinstance(name, str) for name in items) else None
