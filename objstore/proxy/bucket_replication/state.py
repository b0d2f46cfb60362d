"""Reads and writes the state of replication, which consists of rows without objects in the account .replication.

See doc/formats/bucket-replication.md. The rows have the quorums of any other container.
"""

import hashlib
import json
import os
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, fields, replace
from typing import Any
from urllib.parse import urlencode

from objstore.core.bucket_replication.progress import (
    BacklogEntry,
    CopierHeartbeat,
    LaneProgress,
    Nomination,
    RepairState,
    ReplicationFlow,
    earliest_point_s,
)
from objstore.core.bucket_replication.rules import ReplicationRules
from objstore.core.bucket_replication.status import BucketComparison
from objstore.core.errors import DomainError
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.row_feed import ALL_LANES, LANES, earliest, lane_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed, rows_of
from objstore.runtime.clock import Clock

ACCOUNT = ".replication"
_REGISTRY = "flows"
REGISTRY_PATH = f"{ACCOUNT}/{_REGISTRY}"
REVISION = "revision"
"""The registry's last row, which changes after the flows do. A node can then watch them without listing them."""
_PAGE = 1000
Registry = tuple[list[ReplicationFlow], dict[str, CopierHeartbeat]]
"""All flows, and the heartbeats by node."""


class ReplicationUnavailable(DomainError):
    """Too few container servers are available to read or change the state of replication."""


@dataclass(slots=True)
class FlowSnapshot:
    """The rows of one flow at one moment. `has_all` is false if the backlog has further entries."""

    flow: ReplicationFlow
    progress: list[LaneProgress] = field(default_factory=list)
    repair: RepairState | None = None
    verification: BucketComparison | None = None
    backlog: list[BacklogEntry] = field(default_factory=list)
    has_all: bool = True

    def parts(self, rules: ReplicationRules, lanes: int = ALL_LANES) -> list[LaneProgress]:
        """Returns the best statements that together cover the lanes, each reduced to the lanes that it is best for."""
        found = []
        for each in (*sorted(self.progress, key=lambda each: -each.serial), LaneProgress(lanes, self.flow.floor)):
            if each.lanes & lanes:
                found.append(each.under(rules).reduced(lanes))
                lanes &= ~each.lanes
        return found

    def joined(self, rules: ReplicationRules, lanes: int = ALL_LANES) -> LaneProgress:
        """Returns one statement that is true for all these lanes."""
        parts = self.parts(rules, lanes)
        return replace(
            parts[0],
            lanes=lanes,
            cursors=earliest([each.cursors for each in parts]),
            point_s=earliest_point_s([each.point_s for each in parts]),
            paused=earliest([each.paused for each in parts]),
            paused_point_s=earliest_point_s([each.paused_point_s for each in parts]),
            error=max(each.error for each in parts),
            sent_count=sum(each.sent_count for each in parts),
            sent_bytes=sum(each.sent_bytes for each in parts),
        )


@dataclass(frozen=True, slots=True)
class ReplicationState:
    """Every method raises ReplicationUnavailable.

    client: The bare proxy.
    headers: The headers for its requests.
    store: Stores rows of one container on a quorum, and returns whether that has succeeded.
    page_rows: The most rows that a page of a listing can have.
    """

    client: InternalClient
    headers: Mapping[str, str]
    store: Callable[[Sequence[ContainerUpdate]], bool]
    clock: Clock
    page_rows: int

    # The registry

    def flows(self, account: str = "", bucket: str = "") -> list[ReplicationFlow]:
        """Returns the flows of one bucket, or all. A later one replaces those with its destination."""
        prefix = f"flow/{account}/{bucket}/" if account else "flow/"
        return [_value(ReplicationFlow, content) for _, content in self._rows(_REGISTRY, prefix)]

    def registry(self) -> Registry:
        return registry_of(self._rows(_REGISTRY, ""))

    def heartbeats(self) -> list[CopierHeartbeat]:
        return [_value(CopierHeartbeat, content) for _, content in self._rows(_REGISTRY, "node/")]

    def register(self, flow: ReplicationFlow) -> None:
        self._replace(_REGISTRY, _flow_name(flow), asdict(flow))
        self._replace(_REGISTRY, REVISION, {})

    def unregister(self, flow: ReplicationFlow) -> None:
        self._clear(_REGISTRY, _flow_name(flow))
        self._replace(_REGISTRY, REVISION, {})

    def beat(self, node: str, heartbeat: CopierHeartbeat) -> None:
        self._store([_row(_REGISTRY, f"node/{node}/{heartbeat.process}", heartbeat.serial, asdict(heartbeat))])

    def forget_node(self, node: str, last: CopierHeartbeat) -> None:
        self._store([_row(_REGISTRY, f"node/{node}/{last.process}", last.serial + 1)])

    # The rows of one flow

    def snapshot(self, flow: ReplicationFlow, rows_max: int = 2 * LANES + 200) -> FlowSnapshot:
        """The backlog is read after the progress and written before it, so no change is missing from both."""
        found = FlowSnapshot(flow)
        for count, (name, content) in enumerate(self._rows(_container(flow), f"{flow.id}/", page=rows_max), 1):
            kind = name.split("/")[1]
            if kind == "progress":
                found.progress.append(_value(LaneProgress, content))
            elif kind == "repair":
                found.repair = _value(RepairState, {**content, "comparison": _comparison(content["comparison"])})
            elif kind == "verification":
                found.verification = _comparison(content)
            elif kind == "waiting":
                found.backlog.append(_entry(content))
            if count == rows_max:
                found.has_all = False
                break
        return found

    def save_progress(self, flow: ReplicationFlow, progress: LaneProgress) -> LaneProgress:
        """Stores a statement, and returns it with its serial number."""
        progress = replace(progress, serial=self.serial_after(progress.serial))
        self.save_statements([(flow, progress)])
        return progress

    def save_statements(self, statements: Iterable[tuple[ReplicationFlow, LaneProgress]]) -> None:
        """Stores statements that have new serial numbers, with one request for each container."""
        rows: dict[str, list[ContainerUpdate]] = {}
        for flow, progress in statements:
            row = _row(_container(flow), _progress_name(flow, progress), progress.serial, asdict(progress))
            rows.setdefault(row.container, []).append(row)
        for some in rows.values():
            for first in range(0, len(some), _PAGE):
                self._store(some[first : first + _PAGE])

    def drop_progress(self, flow: ReplicationFlow, statements: Iterable[LaneProgress]) -> None:
        self._store([_row(_container(flow), _progress_name(flow, each), each.serial + 1) for each in statements])

    def save_repair(self, flow: ReplicationFlow, repair: RepairState) -> None:
        self._replace(_container(flow), f"{flow.id}/repair", asdict(repair))

    def save_verification(self, flow: ReplicationFlow, comparison: BucketComparison) -> None:
        self._replace(_container(flow), f"{flow.id}/verification", asdict(comparison))

    def backlog(self, flow: ReplicationFlow, lanes: int) -> Iterator[BacklogEntry]:
        """Yields the entries of some lanes. Those of one key are consecutive."""
        prefix, first = f"{flow.id}/waiting/", (lanes & -lanes).bit_length() - 1
        for _, content in self._rows(_container(flow), prefix, f"{prefix}{first:02}"):
            lane = lane_of((entry := _entry(content)).nomination.key)
            if lane >= lanes.bit_length():
                return
            if lanes >> lane & 1:
                yield entry

    def backlog_of_key(self, flow: ReplicationFlow, key: str) -> list[BacklogEntry]:
        return [_entry(content) for _, content in self._rows(_container(flow), _key_prefix(flow, key))]

    def change_backlog(
        self, flow: ReplicationFlow, stored: Iterable[BacklogEntry], removed: Iterable[BacklogEntry] = ()
    ) -> None:
        entries = [replace(each, serial=self.serial_after(each.serial)) for each in stored]
        rows = [_row(_container(flow), _entry_name(flow, each), each.serial, asdict(each)) for each in entries]
        self._store([*rows, *(_row(_container(flow), _entry_name(flow, each), each.serial + 1) for each in removed)])

    def clear(self, flow: ReplicationFlow) -> None:
        self._clear(_container(flow), f"{flow.id}/")

    def new_flow_id(self, others: Iterable[ReplicationFlow]) -> str:
        serial = self.serial_after(max((int(flow.id[:13], 16) for flow in others), default=0))
        return f"{serial:013x}{os.urandom(3).hex()}"

    def serial_after(self, serial: int) -> int:
        """Returns a timestamp that supersedes a row, and also its removal, whatever the clock says."""
        return max(self.clock.now().ticks, serial + 2)

    # Rows

    def _replace(self, container: str, name: str, content: Mapping[str, Any]) -> None:
        serial = self.serial_after(max((stored["serial"] for _, stored in self._rows(container, name)), default=0))
        self._store([_row(container, name, serial, {**content, "serial": serial})])

    def _clear(self, container: str, prefix: str) -> None:
        removals = []
        for name, content in self._rows(container, prefix):
            removals.append(_row(container, name, self.serial_after(content["serial"])))
            if len(removals) == _PAGE:
                self._store(removals)
                removals = []
        self._store(removals)

    def _store(self, rows: Sequence[ContainerUpdate]) -> None:
        if rows and not self.store(rows):
            raise _unavailable(rows[0].container)

    def _rows(self, container: str, prefix: str, marker: str = "", page: int = _PAGE) -> Iterator[tuple[str, Any]]:
        path, page = f"/v1/{ACCOUNT}/{container}", min(page, self.page_rows)
        while True:
            query = urlencode({"format": "json", "prefix": prefix, "marker": marker, "limit": page})
            response = self.client.request("GET", path, query=query, headers=self.headers)
            if response.status == HTTPStatus.NOT_FOUND:
                response.discard()
                return
            try:
                rows = rows_of(response, path)
            except ListingFailed:
                raise _unavailable(container) from None
            yield from ((row["name"], json.loads(row["hash"])) for row in rows)
            if len(rows) < page:
                return
            marker = rows[-1]["name"]


def registry_of(rows: Iterable[tuple[str, Any]]) -> Registry:
    """Parses the names and contents of the registry's rows."""
    found = [(name.split("/"), content) for name, content in rows]
    flows = [_value(ReplicationFlow, content) for name, content in found if name[0] == "flow"]
    return flows, {name[1]: _value(CopierHeartbeat, content) for name, content in found if name[0] == "node"}


def _row(container: str, name: str, serial: int, content: Mapping[str, Any] | None = None) -> ContainerUpdate:
    """Returns a row whose etag column has the content, or the removal of a row."""
    if content is None:
        return ContainerUpdate("DELETE", ACCOUNT, container, name, 0, Timestamp(serial))
    text = json.dumps(content, separators=(",", ":"))
    return ContainerUpdate("PUT", ACCOUNT, container, name, 0, Timestamp(serial), 0, "application/json", text)


def _value[T](kind: type[T], content: Mapping[str, Any]) -> T:
    """Fields of later releases are ignored."""
    return kind(**{each.name: content[each.name] for each in fields(kind) if each.name in content})  # type: ignore[arg-type]


def _comparison(content: Mapping[str, Any]) -> BucketComparison:
    return _value(BucketComparison, {**content, "missing": tuple(map(tuple, content["missing"]))})


def _entry(content: Mapping[str, Any]) -> BacklogEntry:
    return _value(
        BacklogEntry, {**content, "nomination": Nomination(*content["nomination"][: len(Nomination._fields)])}
    )


def _container(flow: ReplicationFlow) -> str:
    return f"state-{flow.id[-1]}"


def _flow_name(flow: ReplicationFlow) -> str:
    return f"flow/{flow.account}/{flow.bucket}/{flow.id}"


def _progress_name(flow: ReplicationFlow, progress: LaneProgress) -> str:
    return f"{flow.id}/progress/{progress.lanes:016x}"


def _key_prefix(flow: ReplicationFlow, key: str) -> str:
    return f"{flow.id}/waiting/{lane_of(key):02}/{_digest(key)}/"


def _entry_name(flow: ReplicationFlow, entry: BacklogEntry) -> str:
    return _key_prefix(flow, entry.nomination.key) + _digest(json.dumps(entry.nomination))


def _digest(text: str) -> str:
    return hashlib.blake2b(text.encode(), digest_size=12).hexdigest()


def _unavailable(container: str) -> ReplicationUnavailable:
    return ReplicationUnavailable(f"Too few container servers of {ACCOUNT}/{container} are available.")
