"""Compares the result of a read with the object's row, if too few in-sync members have taken part in it.

A drive that has lost a part of its log cannot say which writes it lacks. While the other members cannot make up for
that, as on a single drive, only the listing shows that a result is outdated. See decision 82.
"""

import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from urllib.parse import quote, unquote, urlencode

from objstore.core.entry_bounds import after_entries
from objstore.core.errors import BadRequest, Damaged
from objstore.core.http.headers import environ_key
from objstore.core.info import ContainerInfo
from objstore.core.listing import Selection
from objstore.core.names import backend_path
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import decode
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.entries import is_whole_key
from objstore.core.wire.listing_query import query_of
from objstore.core.wire.request import RESERVED_TOO, of_policy
from objstore.core.wire.shard_range import WANTS_ROWS
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.met_damage import met_damage
from objstore.http.wsgi.request import Request
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.services import REPLICATION_FLAG, RingLocation, Services
from objstore.proxy.server.shards.listing import container_listing
from objstore.storage.db.replication.wire_rows import object_row_of

_PAGE_ROWS = 100
_UNAVAILABLE = HTTPStatus.SERVICE_UNAVAILABLE


class RowsUnavailable(Exception):
    """The container's servers have not returned its rows."""


def witnessed(
    services: Services,
    place: RingLocation,
    use_replication: bool,
    result: ObjectReadResult,
    read_again: Callable[[], ObjectReadResult],
) -> ObjectReadResult:
    """Returns the result of a read, or 503 if the listing has a later write. A whole key is left to the caller."""
    if is_whole_key(place.path) or result.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        return result._replace(is_vouched=False)
    name = _names_of(place)[2]
    try:
        rows = [row for row in _page(services, place, use_replication, Selection(1, prefix=name)) if row.name == name]
    except RowsUnavailable:
        result.close()
        return ObjectReadResult(_UNAVAILABLE, {})
    if any(_is_later(row, place, result) for row in rows):
        result.close()
        result = read_again()  # The row may be that of a write that has ended since the first read.
        if result.status < HTTPStatus.INTERNAL_SERVER_ERROR and any(_is_later(row, place, result) for row in rows):
            result.close()
            services.logger.error("path=%r: the listing has a write that the drives have lost", place.path)
            met_damage.set(Damaged("The object"))
            return ObjectReadResult(_UNAVAILABLE, {})
    return result


def listed_entries(services: Services, place: RingLocation, use_replication: bool, key: str) -> Iterator[str]:
    """Lazily yields the names of a key's live rows: the null entry, and then the newest. Raises RowsUnavailable."""
    selection = Selection(_PAGE_ROWS, end_marker=after_entries(key), prefix=key)
    while rows := _page(services, place, use_replication, selection):
        yield from (row.name for row in rows if not row.deleted)
        if len(rows) < _PAGE_ROWS:
            return
        selection = replace(selection, marker=rows[-1].name)


def _is_later(row: ObjectRow, place: RingLocation, result: ObjectReadResult) -> bool:
    """Offsets are ignored, because daemons add them to the copies that they make."""
    if place.policy is None or row.storage_policy_index != place.policy.index:
        return False
    times, (written, _, changed) = ReplicaTimes.of(result.is_found, result.headers), decode(row.created_at)
    if not times.is_there:
        return not row.deleted and written.ticks > times.touched.ticks
    return written.ticks > times.data.ticks or changed.ticks > times.touched.ticks


def _page(services: Services, place: RingLocation, use_replication: bool, selection: Selection) -> list[ObjectRow]:
    """Returns rows and tombstones. A container that does not exist has none."""
    assert place.policy is not None
    index, root = place.policy.index, "/".join(_names_of(place)[:2])
    environ = {
        "REQUEST_METHOD": "GET",
        "QUERY_STRING": urlencode(query_of(selection), quote_via=quote),
        **{environ_key(name): value for name, value in (WANTS_ROWS, RESERVED_TOO, of_policy(index))},
        **({REPLICATION_FLAG: "true"} if use_replication else {}),
    }
    response = container_listing(services, Request(environ), root, ContainerInfo(HTTPStatus.OK, policy_index=index))
    if response.status == HTTPStatus.NOT_FOUND:
        return []
    if not is_success(response.status) or not isinstance(response.body, bytes):
        raise RowsUnavailable
    try:
        return [object_row_of(item, index) for item in json.loads(response.body or b"[]")]
    except BadRequest, ValueError, TypeError:
        raise RowsUnavailable from None


def _names_of(place: RingLocation) -> tuple[str, str, str]:
    return backend_path(f"/-{unquote(place.path, 'latin-1')}", 5, 5).of_object
