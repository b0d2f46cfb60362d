"""Rows as servers send them in UPDATE and merge_items: JSON objects of table columns.

All validation happens here, so an accepted row can be merged without an error. See doc/formats/servers.md and
doc/formats/databases.md.
"""

from collections.abc import Callable
from operator import itemgetter
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.object_row import ObjectRow
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.pending.records import container_row, object_row

_object_fields = itemgetter("name", "created_at", "size", "content_type", "etag", "deleted")
_container_fields = itemgetter("name", "put_timestamp", "delete_timestamp", "object_count", "bytes_used", "deleted")


def object_row_of(item: Any, default_policy: int = 0) -> ObjectRow:
    """Parses an object's row for a container. Raises BadRequest."""
    fields = _fields(item, _object_fields)
    policy = item.get("storage_policy_index", default_policy)
    try:
        return object_row((*fields, policy, item.get("ctype_timestamp"), item.get("meta_timestamp")))
    except (ValueError, TypeError, AttributeError) as error:
        raise BadRequest(f"Invalid row: {error}") from None


def container_row_of(item: Any) -> ContainerRow:
    """Parses a container's row for an account. Raises BadRequest."""
    fields = _fields(item, _container_fields)
    try:
        return container_row((*fields, item.get("storage_policy_index", 0)))
    except (ValueError, TypeError) as error:
        raise BadRequest(f"Invalid row: {error}") from None


def row_id_of(item: Any) -> int:
    """Returns the sender's ROWID, or -1 if the item has none. Raises BadRequest."""
    row_id = item.get("ROWID", -1)
    if not isinstance(row_id, int):
        raise BadRequest(f"Invalid row: ROWID {row_id!r} is not a number")
    return row_id


def _fields(item: Any, take: Callable[[Any], tuple[Any, ...]]) -> tuple[Any, ...]:
    if not isinstance(item, dict):
        raise BadRequest("Invalid JSON: a row is an object")
    try:
        return take(item)
    except KeyError as error:
        raise BadRequest(f"Invalid row: {error} is missing") from None
