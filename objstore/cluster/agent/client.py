"""The client with which commands on any node send changes of drives, rings and members to the ring coordinator.

connect() reads DIR/etc, where the members file names the coordinator and the cluster key signs the requests. The local
agent keeps that file up to date, so a command connects to the coordinator directly instead of through its agent.
"""

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from objstore.client.errors import ChannelError
from objstore.cluster.agent.authority import request_certificates
from objstore.cluster.agent.key_catch_up import KeyCatchUp
from objstore.cluster.agent.rpc import (
    PLAN_S,
    REQUEST_TIMEOUT_S,
    AgentRefused,
    AgentRpc,
    peer_of,
)
from objstore.cluster.agent.service import own_membership
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.self_signed import SigningRequest
from objstore.cluster.policies.definition import PolicyDefinition
from objstore.cluster.rebalance.changes import AddDrives, Change, to_json
from objstore.cluster.rebalance.local_drives import DriveInspection
from objstore.cluster.rebalance.messages import encode_request, plan_of
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.node_state import ClusterView
from objstore.cluster.state.ring_manifest import RingSet
from objstore.cluster.state.ring_pack import BYTES_MAX, unpacked
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust.channel import AgentPeer, OtherProtocol
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_LOGS_MAX = 128 << 20
"""A page of log lines has about 8 million characters, and JSON spells some of them with 12 bytes."""


class CoordinatorClient:
    """A Planner (cluster/rebalance/coordinator.py) that runs on whichever node is the coordinator.

    In addition to a Planner's errors, every method raises ChannelError if the peer does not respond or refuses. The
    message is meant for the user.
    """

    def __init__(self, members: Members, me: ClusterMember, calls: AgentRpc) -> None:
        self.members = members
        self.me = me
        self._calls = calls

    @property
    def is_coordinator(self) -> bool:
        """Whether this node is the coordinator."""
        return self.members.holder == self.me.id

    @property
    def coordinator(self) -> AgentPeer:
        return peer_of(self.members.holding)

    @contextmanager
    def _at_coordinator(self) -> Iterator[AgentPeer]:
        """Yields the coordinator's address. If the coordinator is unreachable, adds its name and the next step to the
        error."""
        try:
            yield self.coordinator
        except AgentRefused, OtherProtocol:
            raise
        except ChannelError as error:
            raise ChannelError(
                f"{error}; that is the ring coordinator, {self.members.holding.name}; start it, or if it is "
                "permanently lost, run this on the node that should replace it: "
                "objstore node holder --cluster DIR --lost"
            ) from None

    def version(self) -> int:
        with self._at_coordinator() as coordinator:
            body = self._calls.body_of(coordinator, "GET", "/v1/version", timeout_s=PLAN_S)
        return Fields.parse(body, "response").number("version")

    def plan(self, change: Change, usage: DriveUsage | None = None) -> ChangePlan:
        body = encode_request(change, usage)
        with self._at_coordinator() as coordinator:
            return plan_of(
                self._calls.body_of(coordinator, "POST", "/v1/plan", body, timeout_s=PLAN_S, answer_max=BYTES_MAX)
            )

    def apply(self, change: Change, expected_version: int, usage: DriveUsage | None = None) -> RingSet:
        """Applies a change. Raises VersionConflict, ChangeRefused or ForeignRing. After a ChannelError the change may
        or may not have been applied."""
        body = encode_request(change, usage, expected_version)
        with self._at_coordinator() as coordinator:
            response = self._calls.body_of(
                coordinator, "POST", "/v1/apply", body, timeout_s=PLAN_S, answer_max=BYTES_MAX
            )
        return unpacked(response)[1]

    def create_policy(self, wanted: PolicyDefinition, own: Sequence[AddDrives] = ()) -> int:
        """Creates the ring of a policy unless it exists, and returns the policy's index."""
        body = json.dumps({"policy": str(wanted), "drives": [to_json(each) for each in own]}).encode()
        with self._at_coordinator() as coordinator:
            response = self._calls.body_of(coordinator, "POST", "/v1/policies", body, timeout_s=PLAN_S)
        return Fields.parse(response, "response").number("index")

    def facts(self, timeout_s: float = REQUEST_TIMEOUT_S) -> ClusterView:
        """Returns the coordinator's view of all nodes."""
        with self._at_coordinator() as coordinator:
            return self._calls.facts(coordinator, timeout_s)

    def local_view(self, timeout_s: float) -> ClusterView:
        """Returns the view that this node's agent last received from the coordinator."""
        return self._calls.facts(peer_of(self.me), timeout_s)

    def most_recent(self) -> list[ClusterMember]:
        """Returns some of the other nodes, among which the newest rings are."""
        return self._calls.most_recent([node for node in self.members.nodes if node.id != self.me.id])

    def rings_of(self, node: ClusterMember) -> RingSet:
        """Returns the rings that any node has installed. Raises MembersError if it has other addresses."""
        self.members.require_same_addresses(self._calls.members(peer_of(node)), node.name)
        return self._calls.rings(peer_of(node))

    def push(self, *, is_forced: bool) -> ClusterView:
        """Pushes the coordinator's rings to every node now and returns the resulting view. With `is_forced`, the rings
        also replace files that were copied by hand."""
        with self._at_coordinator() as coordinator:
            return self._calls.push_all(coordinator, is_forced=is_forced)

    def pause(self, *, is_paused: bool) -> None:
        """Pauses or resumes the automatic steps of changes."""
        with self._at_coordinator() as coordinator:
            self._calls.pause(coordinator, is_paused=is_paused)

    def report(self, node: ClusterMember, name: str) -> Fields:
        """Returns a report of any node. See AgentRpc.report()."""
        return self._calls.report(peer_of(node), name)

    def query_logs(self, node: ClusterMember, query: bytes, timeout_s: float) -> Fields:
        """Sends an encoded LogQuery to any node, and returns its encoded LogPage."""
        body = self._calls.body_of(peer_of(node), "POST", "/v1/logs", query, timeout_s=timeout_s, answer_max=_LOGS_MAX)
        return Fields.parse(body, f"{node.name}: logs")

    def inspect_drives(self, node: ClusterMember, held: Sequence[str], new: str) -> DriveInspection:
        """Inspects drives of any node."""
        return self._calls.inspect_drives(peer_of(node), held, new)

    def prepare(self, node: ClusterMember, drive: str, *, may_have_data: bool, path: str = "") -> None:
        """Prepares a drive of any node for addition to the rings."""
        self._calls.prepare(peer_of(node), drive, may_have_data=may_have_data, path=path)

    def new_token(self) -> str:
        with self._at_coordinator() as coordinator:
            return self._calls.new_token(coordinator)

    def request_certificates(self, request: SigningRequest) -> str:
        """The Signer of a node that is not the coordinator."""
        return request_certificates(self._calls, self.coordinator, request)

    def rotate_key(self) -> str:
        """Replaces the cluster key on all nodes, and returns a message that describes the progress."""
        with self._at_coordinator() as coordinator:
            return self._calls.rotate_key(coordinator)

    def take_over(self, *, is_lost: bool) -> str:
        """Makes this node the coordinator, and returns a message that describes the result."""
        return self._calls.take_over(peer_of(self.me), is_lost=is_lost)


def connect(directory: ClusterDirectory) -> CoordinatorClient:
    """Returns a client for the node in a directory.

    Raises CertificateError, KeyFileError or MembersError, the last also if there is no members file (see
    is_multi_node()).
    """
    membership, _ = own_membership(directory.etc, Fs())
    assert membership.me is not None, "found by its certificate"
    calls = AgentRpc(ClusterKeyStore(directory.etc, Fs()).signing, membership.node_id)
    return CoordinatorClient(membership.members, membership.me, calls)


def key_catch_up_of(directory: ClusterDirectory) -> KeyCatchUp:
    """Returns the KeyCatchUp for a process other than the node's agent. Raises as connect() does."""
    etc, fs = directory.etc, Fs()
    return KeyCatchUp(etc, own_membership(etc, fs)[0], ClusterKeyStore(etc, fs))


def is_multi_node(directory: ClusterDirectory) -> bool:
    """Returns whether a directory is one node of a cluster whose rings are changed by the coordinator's agent."""
    return presence.exists(directory.members_file)
