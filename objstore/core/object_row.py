"""An object's row, as a container's database stores it and its server sends it. db/merge.py explains its parts."""

from typing import NamedTuple


class ObjectRow(NamedTuple):
    """A row of a container's `object` table, without its ROWID. Timestamps stay text, so most rows are never
    decoded."""

    name: str
    created_at: str
    size: int
    content_type: str
    etag: str
    deleted: int
    storage_policy_index: int
