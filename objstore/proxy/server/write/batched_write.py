"""Sends a PUT, a POST or a DELETE as records, first to the object's replicas and then to the container's.

A record is only another form of the request for one replica (core/wire/write_records.py), so the same rules decide the
write. If every replica stores its record promptly, that is all. Otherwise ReplicatedWrite continues with the records
that are under way, and sends HTTP requests to handoffs and to the replicas that have declined.

An object server sends no row for a record. If any replica has stored one, the proxy sends the row to all replicas of
the container, or of its shards (proxy/server/shards/write_rule.py). With strong consistency a quorum suffices, and
replication brings the row to a replica that has failed. The proxy leaves any other replica that lacks it to an object
server, which delivers the row or keeps it for the updater. The proxy then confirms the row to the object servers, which
hold it in case the proxy fails (object/updates/held_rows.py). See doc/decisions/0040-write-batches.md.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from urllib.parse import unquote

from objstore.backend.consistency.quorum import majority
from objstore.backend.consistency.write_quorum import is_done
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.entries import KEYED
from objstore.core.wire.staging import STAGED_TITLE, StagedBody
from objstore.core.wire.write_batches import DECLINED
from objstore.core.wire.write_records import object_fields, post_fields, record_headers, reported_row, row_fields
from objstore.http.client.write_channels import RecordCall, WriteChannel, wait_for_quorum, wait_for_results
from objstore.http.status import HTTPStatus
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.row_repeat import repeat_for_row
from objstore.proxy.server.write.update_targets import Headers, RequestPlan, Servers
from objstore.ring.model import ReplicaLocation
from objstore.runtime.checksum import crc32c
from objstore.runtime.concurrency import cohorts

PROMPT_S = 0.1
"""The time that all replicas get to store their records, before the timeouts of ReplicatedWrite begin."""
_NOT_REPEATED = frozenset(
    {"Content-Length", "Transfer-Encoding", "Etag", STAGED_TITLE, title(KEYED), *[order.value for order in WriteOrder]}
)

Channels = list[tuple[ReplicaLocation, WriteChannel]]
RowChannels = dict[str, Channels]
RowReplicas = dict[str, list[ReplicaLocation]]
"""The replicas that have stored a row. Like RowChannels, it has the keys of BatchablePlan.databases."""


@dataclass(slots=True)
class BatchablePlan:
    """The RequestPlan of a write that may travel as records.

    headers: The headers that all replicas get, of which X-Timestamp is the first.
    name: The object's name in its container.
    databases: The locations of the databases that get the row, by account/container. `headers` name the first.
    """

    requests: RequestPlan
    method: str
    headers: Headers
    name: str
    policy_index: int
    databases: Mapping[str, RingLocation]

    def __call__(self, servers: Servers) -> Sequence[BackendRequest]:
        return self.requests(servers)


def size_and_crc(body: bytes | StagedBody) -> tuple[int, int]:
    return (body.size, body.crc) if isinstance(body, StagedBody) else (len(body), crc32c(body))


def staged_lane(node: ReplicaLocation, policy_index: int, body: StagedBody) -> str:
    """Returns the lane of the records that concern a staged body."""
    return f"{node.name}/{policy_index}/{body.token[:16]}"


def await_records(write: ReplicatedWrite, calls: Sequence[RecordCall]) -> None:
    """Waits for the records of a write, which have no results yet, until its own timeouts should begin."""
    wait_for_results(calls, PROMPT_S)
    if write.quorum.is_strong:
        _await_late_quorum(calls, write.replicas.count - write.quorum.quorum, write.times.answer_s)


def _await_late_quorum(calls: Sequence[RecordCall], spare_count: int, timeout_s: float) -> None:
    """Waits if more than spare_count of these records lack a result.

    No handoff can replace a quorum, and HTTP requests in place of the records would multiply the load of its servers.
    """
    if [call.status for call in calls].count(None) > spare_count:
        wait_for_quorum(calls, len(calls) - spare_count, timeout_s)


class BatchedWrite:
    """One attempt of a write."""

    __slots__ = ("_services", "_place", "_plan", "_use_replication", "_row_channels")

    def __init__(self, services: Services, place: RingLocation, plan: BatchablePlan, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._plan = plan
        self._use_replication = use_replication
        self._row_channels: Channels = []

    def run(
        self, write: ReplicatedWrite, whom: WriteCandidates, order: WriteOrder, body: bytes | StagedBody | None
    ) -> None:
        """Runs the write, with records where that is possible. `body` is None unless it is a PUT."""
        cohorts.next_stage()
        plan, can_be_retried = self._plan, order is WriteOrder.LAST
        headers, timestamp = record_headers(plan.headers), plan.headers[0][1]
        row_channels = self.row_channels()
        channels = self.channels(whom.slots)
        if headers is None or not row_channels or not channels:
            write.run(whom, can_be_dated_again=can_be_retried)
            return
        path = unquote(self._place.path, "latin-1")
        size, crc = (None, None) if body is None else size_and_crc(body)
        if plan.method == "POST":
            fields = post_fields(path, timestamp, order, headers)
        else:
            fields = object_fields(path, timestamp, order, crc, headers)
        sent = [
            (node, call)
            for node, channel in channels
            if (call := self.submit(channel, node, fields, body or b"")) is not None
        ]
        await_records(write, [call for _, call in sent])
        stored = self._stored(sent)
        if len(stored) == len(whom.slots) == write.replicas.count:
            write.finish_with(sent)
        else:
            write.run(whom, can_be_dated_again=can_be_retried, records=dict(sent))
            stored = self._stored(sent)
        if stored and plan.method == "PUT" and KEYED in headers and not write.quorum.has_success:
            # The attempt will probably be withdrawn, so listings should not show it. Its servers hold the row.
            write.row_replicas = {name: [] for name in row_channels}
        elif stored:
            if plan.method == "POST":
                results = [call.headers for node, call in sent if node in stored]
                write.row_replicas = self._send_reported_rows(row_channels, results)
            else:
                row = row_fields(plan.name, timestamp, plan.policy_index, size, headers)
                write.row_replicas = self.send_row(row_channels, row)
            if self.complete_row(write.row_replicas, stored, headers.get("etag", "")):
                for node, call in sent:
                    # A result that has arrived since may have reported another row.
                    if call.status != DECLINED and (node in stored or plan.method != "POST"):
                        call.channel.confirm(call)

    def submit(
        self, channel: WriteChannel, node: ReplicaLocation, fields: str, body: bytes | StagedBody
    ) -> RecordCall | None:
        """Submits a record for an object. One that concerns a staged body gets a lane of its own."""
        if isinstance(body, StagedBody):
            return channel.submit(staged_lane(node, self._plan.policy_index, body), fields, is_slow=True)
        return channel.submit(f"{node.name}/{self._plan.policy_index}", fields, body)

    def row_channels(self) -> RowChannels:
        """Returns the usable replicas of each database that have an open channel, or {} if the first one has none."""
        is_limited = self._services.errors.is_limited
        found = {
            name: self.channels([node for node in rows.members if not is_limited(node)])
            for name, rows in self._plan.databases.items()
        }
        self._row_channels = next(iter(found.values()))
        return found if self._row_channels else {}

    def channels(self, nodes: Sequence[ReplicaLocation | None]) -> Channels:
        """Returns the replicas whose servers have an open channel, each with its channel."""
        channel_to, timeout_s = self._services.caller.pool.write_channel, self._place.settings.conn_timeout
        return [
            (node, channel)
            for node in nodes
            if node is not None
            and (channel := channel_to(node.replication_address if self._use_replication else node.address, timeout_s))
        ]

    def _stored(self, sent: list[tuple[ReplicaLocation, RecordCall]]) -> list[ReplicaLocation]:
        method = self._plan.method
        return [node for node, call in sent if call.status and is_done(method, call.status)]

    def send_row(self, channels: RowChannels, fields: str) -> RowReplicas:
        """Sends the row to all databases at once, and returns the replicas that have stored it in time."""
        sent = []
        for name, rows in self._plan.databases.items():
            path = unquote(rows.path, "latin-1")
            for node, channel in channels[name]:
                if call := channel.submit(f"/{node.name}{path}", fields):
                    sent.append((name, node, call))
        calls, settings = [call for _, _, call in sent], self._services.settings
        wait_for_results(calls, settings.lend_timeout)
        if settings.is_strong:
            _await_late_quorum(calls, len(calls) - majority(len(calls)), settings.node_timeout)
        found: RowReplicas = {name: [] for name in channels}
        for name, node, call in sent:
            if call.status == HTTPStatus.CREATED:
                found[name].append(node)
            elif call.status is None and not any(each.status for each in calls if each.channel is call.channel):
                self._services.faults.silent(node)
        return found

    def _send_reported_rows(self, channels: RowChannels, results: Iterable[Mapping[str, str]]) -> RowReplicas:
        """Works like send_row() for the rows that servers have reported. These differ if a replica is out of date."""
        for row in dict.fromkeys(map(reported_row, results)):
            found = {} if row is None else self.send_row(channels, row)
            channels = {
                name: [item for item in own if item[0] in found.get(name, ())] for name, own in channels.items()
            }
        return {name: [node for node, _ in own] for name, own in channels.items()}

    def complete_row(self, found: RowReplicas, stored: list[ReplicaLocation], etag: str, method: str = "") -> bool:
        """Has an object server send the row to the first database's replicas that need it, and updates `found`.

        Returns whether the row is safe, because enough replicas have it or the object server has kept it for its
        updater. `method` overrides that of the plan.
        """
        plan, services = self._plan, self._services
        name, rows = next(iter(plan.databases.items()))
        with_row = found[name]
        if len(with_row) == len(rows.members):
            return True
        missing = [node for node in rows.members if node not in with_row]
        if rows.settings.is_strong and all(map(self._has_failed, missing)) and services.is_row_quorum(rows, with_row):
            return True
        headers = [item for item in plan.headers if item[0] not in _NOT_REPEATED]
        request = BackendRequest(method or plan.method, self._place.path, headers)
        for node in stored:
            reached = repeat_for_row(services, self._place, node, request, etag, rows, missing, self._use_replication)
            if reached is not None:
                with_row += reached
                return True
        return False

    def _has_failed(self, node: ReplicaLocation) -> bool:
        """Returns whether a replica lacks the row for another reason than that its server needs HTTP."""
        services, address = self._services, node.replication_address if self._use_replication else node.address
        was_sent = any(each == node for each, _ in self._row_channels)
        return was_sent or services.errors.is_limited(node) or services.caller.pool.is_unreachable(address)
