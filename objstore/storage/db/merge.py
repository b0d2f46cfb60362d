"""Pure rules that merge two rows with the same name, with the same result on every replica.

An object's row has three parts, each with its own timestamp: the data (size, etag, deleted), the content type, and the
metadata, of which the row holds only the timestamp. The newer value of each part wins independently, so a POST on one
replica and a PUT on another both survive. The three timestamps are stored as one text in `created_at`
(core.timestamp.encode). The content type parameter swift_bytes is the true size of a large object, and belongs to the
data. A deletion wins against data with the same timestamp, as it does on the object servers. The merge is commutative,
associative and idempotent, provided that equal timestamps otherwise mean equal content. A live row also keeps the
greater mark (core.timestamp.mark_of).

A container's row in its account is the container's latest report. Timestamps only increase, and the counts are those of
the report that arrived last. However, a report that precedes the container's deletion neither revives the container nor
changes one that has been created since.

See doc/formats/databases.md and doc/formats/names.md.
"""

from collections.abc import Iterable
from typing import NamedTuple

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp, decode, encode, mark_of, with_mark

_PLAIN_LENGTH = 16
BYTES = "swift_bytes"
"""The content type parameter that holds the true size of a large object."""


class ContainerRow(NamedTuple):
    """A row of an account's `container` table, without its ROWID. A field is None if the sender did not know it."""

    name: str
    put_timestamp: str | None
    delete_timestamp: str | None
    object_count: int | None
    bytes_used: int | None
    deleted: int
    storage_policy_index: int | None


def encoded_times(created_at: str, content_type_time: str | None, meta_time: str | None) -> str:
    """Encodes X-Timestamp, X-Content-Type-Timestamp and X-Meta-Timestamp as the `created_at` of an update.

    If only the content type has its own timestamp, the metadata gets the same one. Raises InvalidTimestamp.
    """
    if content_type_time is None and meta_time is None:
        return created_at
    data, content_type, meta = decode(created_at)
    if content_type_time is not None:
        content_type = meta = Timestamp.parse(content_type_time)
    if meta_time is not None:
        meta = Timestamp.parse(meta_time)
    return encode(data, content_type, meta)


def merge_object(stored: ObjectRow | None, incoming: ObjectRow) -> ObjectRow | None:
    """Returns the row that replaces `stored`, or None if no part of `incoming` is newer.

    Both rows have the same name and policy. Raises InvalidTimestamp.
    """
    if stored is None:
        return incoming
    if stored.created_at == incoming.created_at:
        return incoming if incoming.deleted and not stored.deleted else None
    if len(stored.created_at) == len(incoming.created_at) == _PLAIN_LENGTH:
        # Each row has one timestamp for all three parts, so text order is time order.
        return incoming if incoming.created_at > stored.created_at else None
    if "@" not in stored.created_at and "@" not in incoming.created_at:
        return _merge_parts(stored, incoming)
    winner = _merge_parts(stored, incoming) or stored
    mark = 0 if winner.deleted else max(mark_of(stored.created_at), mark_of(incoming.created_at))
    winner = winner._replace(created_at=with_mark(winner.created_at, mark))
    return None if winner == stored else winner


def merge_objects(rows: Iterable[ObjectRow]) -> dict[tuple[str, int], ObjectRow]:
    """Merges a batch into one row for each (name, policy), in order of first appearance."""
    merged: dict[tuple[str, int], ObjectRow] = {}
    for row in rows:
        key = (row.name, row.storage_policy_index)
        winner = merge_object(merged.get(key), row)
        if winner is not None:
            merged[key] = winner
    return merged


def merge_container(stored: ContainerRow | None, incoming: ContainerRow) -> ContainerRow:
    """Returns the row to store. There is always one, even if nothing has changed."""
    old = stored or ContainerRow(incoming.name, "0", "0", 0, 0, 0, 0)
    if _is_outdated(incoming, old):
        incoming = incoming._replace(object_count=None, bytes_used=None, storage_policy_index=None)
    put = _newest(old.put_timestamp, incoming.put_timestamp)
    delete = _newest(old.delete_timestamp, incoming.delete_timestamp)
    object_count = old.object_count if incoming.object_count is None else incoming.object_count
    return ContainerRow(
        name=incoming.name,
        put_timestamp=put,
        delete_timestamp=delete,
        object_count=object_count,
        bytes_used=old.bytes_used if incoming.bytes_used is None else incoming.bytes_used,
        deleted=int(is_container_deleted(put, delete, object_count)),
        storage_policy_index=(
            old.storage_policy_index if incoming.storage_policy_index is None else incoming.storage_policy_index
        ),
    )


def is_container_deleted(put_timestamp: str, delete_timestamp: str, object_count: int | None) -> bool:
    """Returns whether a container with these values is deleted. Timestamps are compared as text, as on disk."""
    return delete_timestamp > put_timestamp and not object_count


def _is_outdated(incoming: ContainerRow, stored: ContainerRow) -> bool:
    """Returns whether a report has missed the deletion of a container, or its creation after that deletion."""
    latest, deleted_at = _newest(incoming.put_timestamp, incoming.delete_timestamp), stored.delete_timestamp or "0"
    if (stored.put_timestamp or "0") > deleted_at != "0":
        return latest <= deleted_at
    return bool(stored.deleted) and latest < deleted_at


def _merge_parts(stored: ObjectRow, incoming: ObjectRow) -> ObjectRow | None:
    old_data, old_type, old_meta = decode(stored.created_at)
    new_data, new_type, new_meta = decode(incoming.created_at)
    is_newer = (new_data, incoming.deleted) > (old_data, stored.deleted)
    data_row, data = (incoming, new_data) if is_newer else (stored, old_data)
    type_row, content_type = (incoming, new_type) if new_type > old_type else (stored, old_type)
    meta = max(old_meta, new_meta)
    if data_row is stored and type_row is stored and meta is old_meta:
        return None
    text = type_row.content_type
    if type_row is not data_row:
        text = _with_bytes_of(text, data_row.content_type)
    return data_row._replace(created_at=encode(data, content_type, meta), content_type=text)


def split_bytes(content_type: str) -> tuple[str, str | None]:
    """Returns the content type without swift_bytes, and the value of swift_bytes or None."""
    if BYTES not in content_type:
        return content_type, None
    kept, found = [], None
    for parameter in parameters_of(content_type):
        name, equals, value = parameter.strip().partition("=")
        if equals and name.strip().lower() == BYTES:
            found = value.strip().strip('"')
        else:
            kept.append(parameter)
    return ";".join(kept), found


def parameters_of(content_type: str) -> list[str]:
    """Splits a content type at the semicolons that are not inside a quoted string."""
    if '"' not in content_type:
        return content_type.split(";")
    pieces, start, is_quoted, is_escaped = [], 0, False, False
    for index, character in enumerate(content_type):
        if is_escaped:
            is_escaped = False
        elif is_quoted and character == "\\":
            is_escaped = True
        elif character == '"':
            is_quoted = not is_quoted
        elif character == ";" and not is_quoted:
            pieces.append(content_type[start:index])
            start = index + 1
    return [*pieces, content_type[start:]]


def _with_bytes_of(content_type: str, other: str) -> str:
    plain, _ = split_bytes(content_type)
    _, size = split_bytes(other)
    return plain if size is None else f"{plain};{BYTES}={size}"


def _newest(old: str | None, new: str | None) -> str:
    return max(old or "0", new or "0")
