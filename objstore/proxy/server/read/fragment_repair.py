"""Carries out the repairs that a read of an erasure-coded object needs (backend/consistency/fragment_quorum.py)."""

from collections.abc import Iterable
from contextlib import closing
from dataclasses import dataclass
from urllib.parse import unquote

from objstore.backend.consistency.fragment_quorum import CommitStep, PushStep
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.names import backend_path
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import COMMIT, commit_headers, identity_query
from objstore.core.wire.object_read import WRITTEN
from objstore.core.wire.update_targets import CONTAINER
from objstore.core.wire.write_identity import WriteIdentity, identities_in
from objstore.http.protocol.head import ResponseHead
from objstore.proxy.server.read.primary_calls import PrimaryCalls
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.update_targets import target_headers
from objstore.ring.model import ReplicaLocation


@dataclass(frozen=True, slots=True)
class FragmentRepair:
    """The repairs of one read, whose requests are `calls`."""

    services: Services
    place: RingLocation
    calls: PrimaryCalls
    use_replication: bool

    def commit(self, step: CommitStep, *, is_committed_elsewhere: bool) -> None:
        """Commits a version. The members send its row, because the proxy of its PUT may have failed.

        They also keep their rows for the updater, because only they know whether the expiry queue needs one.
        """
        place = self.place
        account, container, _ = backend_path(f"/-{unquote(place.path, 'latin-1')}", 5, 5).of_object
        rows = self.services.container_place(account, container)
        headers = [
            *self.calls.how_new.headers,
            *commit_headers(step.timestamp, is_forced=is_committed_elsewhere, keeps_row=True),
            *target_headers(CONTAINER, rows.partition, rows.members, use_replication=self.use_replication),
            ("Content-Length", "0"),
        ]
        self._request_all(BackendRequest(COMMIT, place.path, headers), step.members)

    def identities(self, timestamp: Timestamp, members: Iterable[int]) -> dict[int, WriteIdentity]:
        """Returns the identity of the write that each responding member has with this timestamp."""
        request = BackendRequest("HEAD", self.place.path, [*self.calls.how_new.headers, *identity_query(timestamp)])
        responses = {node.index or 0: head.headers for node, head in self._request_all(request, members)}
        return identities_in(responses, timestamp)

    def push(self, step: PushStep) -> list[int]:
        """Has the first holder that responds push to the others. Returns the members that now have the data."""
        version = [] if step.timestamp is None else [(title(WRITTEN), step.timestamp.internal)]
        for holder in step.holders:
            repaired = self.calls.try_repair_push(self.calls.nodes[holder], step.lacking, version)
            if repaired is not None:
                return repaired
        return []

    def _request_all(
        self, request: BackendRequest, members: Iterable[int]
    ) -> list[tuple[ReplicaLocation, ResponseHead]]:
        nodes, heads = [self.calls.nodes[member] for member in members], []
        with closing(self.services.primary_calls(self.place, request, self.use_replication, nodes)) as calls:
            calls.send_all(request)
            while calls.active:
                heads += calls.wait_for_heads()
        return heads
