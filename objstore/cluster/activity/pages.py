"""The query behind traces and searches, and a node's response to it.

A query without a cursor searches the recent records, and returns the cursor after the newest one. With that cursor, the
next query returns what has been added since. Either makes the node keep records for a while.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice
from typing import Any

from objstore.cluster.activity.node_records import NodeRecords
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.activity.json_lines import RecordFields, parsed_line
from objstore.core.activity.selection import RecordFilter
from objstore.runtime.telemetry.line_spool import SpoolCursor

RECENT_MAX = 1000
RESPONSE_BYTES_MAX = 64 << 20
"""More than RECENT_MAX of the longest records."""
_PAGE_BYTES = 2 << 20
_NODES_MAX = 1000


@dataclass(frozen=True, slots=True)
class RecordQuery:
    """A query to all nodes.

    cursors: The position after the last response of each node, by its name.
    recent_count: The most records that a node without a cursor returns.
    """

    filter: RecordFilter = RecordFilter()
    cursors: Mapping[str, str] = field(default_factory=dict)
    recent_count: int = 0

    @classmethod
    def parse(cls, body: bytes) -> RecordQuery:
        """Reads the result of to_json(), whose entries are optional. Raises BadRequest or BadFields."""
        fields = Fields.parse(body, "body")
        conditions = fields.object("filter").plain() if "filter" in fields else {}
        known = fields.object("cursors") if "cursors" in fields else None
        cursors = {} if known is None else {name: known.text(name) for name in known.names(_NODES_MAX)}
        if not all(map(SpoolCursor.parse, cursors.values())):
            raise BadFields("cursors: expected those of the previous response")
        count = fields.number("recent", 0, RECENT_MAX) if "recent" in fields else 0
        return cls(RecordFilter.parse(conditions), cursors, count)

    def to_json(self) -> dict[str, Any]:
        return {"filter": self.filter.to_json(), "cursors": dict(self.cursors), "recent": self.recent_count}


@dataclass(slots=True)
class RecordPage:
    """The response of one node or of all.

    records: The oldest comes first.
    missed_count: The number of records that were deleted before this reader reached them.
    has_more: Whether a node has further records, so that the next query should follow at once.
    problems: The reason for each node that is not included.
    """

    records: list[RecordFields] = field(default_factory=list)
    cursors: dict[str, str] = field(default_factory=dict)
    missed_count: int = 0
    has_more: bool = False
    problems: dict[str, str] = field(default_factory=dict)

    @classmethod
    def parse(cls, fields: Fields) -> RecordPage:
        """Reads the result of to_json(). Raises BadFields."""
        plain = fields.plain()
        try:
            records = [dict(each) for each in plain["records"]]
            return cls(
                records, dict(plain["cursors"]), int(plain["missed"]), bool(plain["more"]), dict(plain["problems"])
            )
        except KeyError, TypeError, ValueError:
            raise BadFields("expected a page of records; the node may run a different release") from None

    def to_json(self) -> dict[str, Any]:
        return {
            "records": self.records,
            "cursors": self.cursors,
            "missed": self.missed_count,
            "more": self.has_more,
            "problems": self.problems,
        }


def node_page(records: NodeRecords, name: str, query: RecordQuery) -> RecordPage:
    """Returns the response of the node with this name. It blocks, and raises OSError."""
    records.watch()
    cursor = SpoolCursor.parse(query.cursors.get(name, ""))
    if cursor is None:
        end = records.spool.end()
        found = list(islice(_admitted(records.spool.backwards(end), query.filter), query.recent_count))
        return RecordPage(found[::-1], {name: str(end)})
    page = records.spool.read(cursor, _PAGE_BYTES)
    found = list(_admitted(page.data.splitlines(), query.filter))
    has_more = len(page.data) > _PAGE_BYTES // 2 or page.cursor.segment != cursor.segment
    return RecordPage(found, {name: str(page.cursor)}, page.missed_count, has_more)


def node_response(records: NodeRecords, name: str, body: bytes) -> bytes:
    """Serves another node's query, for the agent."""
    return json.dumps(node_page(records, name, RecordQuery.parse(body)).to_json()).encode()


def _admitted(lines: Iterable[bytes], conditions: RecordFilter) -> Iterator[RecordFields]:
    return (fields for fields in map(parsed_line, lines) if fields is not None and conditions.admits(fields))
