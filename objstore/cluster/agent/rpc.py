"""Signed requests to an agent, from another agent or from a command that has the cluster key.

Every call blocks until its timeout at most, and validates the response. A refusal is raised with the reason that the
peer gave.
"""

import json
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from heapq import nlargest
from pathlib import PurePath

from objstore.client.errors import ChannelError
from objstore.client.exchange import BoundedResponse
from objstore.cluster.fan_out import AT_ONCE, call_each
from objstore.cluster.rebalance.local_drives import DriveInspection, inspection_of
from objstore.cluster.rebalance.messages import decode_refusal
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.node_state import ClusterView, NodeState, node_state_of, parse_cluster_view
from objstore.cluster.state.ring_manifest import RingSet
from objstore.cluster.state.ring_pack import BYTES_MAX, unpacked
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.channel import AgentPeer, exchange
from objstore.cluster.trust.signature import signed
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus, is_success

ROUND_S = 5.0
"""Timeout of each request in a round. It is short, so that a node that is down does not delay the others."""
REQUEST_TIMEOUT_S = 15.0
"""Timeout of a request for which a user is waiting."""
PUSH_S = 60.0
"""Timeout of a push of rings. A push that takes longer counts as failed and is retried."""
DISK_S = 60.0
"""Timeout of a request that inspects drives."""
PLAN_S = 300.0
"""Timeout of a request for which the coordinator may have to rebalance large rings."""
CONFIG_MAX = 8 << 20
_RECENT_NODES = 8
_ROUND_RESPONSE_MAX = 1 << 18
_REPORT_MAX = 1 << 22
_VIEW_MAX = 32 << 20
"""A view has about 100 bytes for each ring of each node."""

Exchange = Callable[..., BoundedResponse]
"""A function with the signature of channel.exchange()."""
_parsed_members = lru_cache(maxsize=2)(members_file.parse)
"""The coordinator reads every node's members file before a push, and nearly all of them are the same."""


class AgentRefused(ChannelError):
    """The peer refused the request. The message contains its reason."""

    def __init__(self, peer: AgentPeer, status: int, reason: str) -> None:
        super().__init__(f"{peer}: {reason}")
        self.status = status


@dataclass(frozen=True, slots=True)
class AgentRpc:
    """The RPC client of one sender.

    key: Returns the cluster key that currently signs requests.
    sender: The id of the sending node.
    round_s: The timeout of each request in a round.
    """

    key: Callable[[], bytes] = field(repr=False)
    sender: str
    exchange: Exchange = exchange
    round_s: float = ROUND_S
    now_ms: Callable[[], int] = lambda: time.time_ns() // 1_000_000

    def request(
        self,
        peer: AgentPeer,
        method: str,
        target: str,
        body: bytes = b"",
        *,
        timeout_s: float,
        answer_max: int = 1 << 20,
    ) -> BoundedResponse:
        """Sends one signed request and returns the response, whatever its status. Raises ChannelError."""
        headers: Mapping[str, str] = signed(
            self.key(), peer.fingerprint, self.sender, method, target, body, self.now_ms()
        )
        return self.exchange(peer, method, target, headers, body, timeout_s=timeout_s, answer_max=answer_max)

    def body_of(
        self,
        peer: AgentPeer,
        method: str,
        target: str,
        body: bytes = b"",
        *,
        timeout_s: float,
        answer_max: int = 1 << 20,
    ) -> bytes:
        """Sends one signed request and returns the body of a successful response. Raises ChannelError."""
        response = self.request(peer, method, target, body, timeout_s=timeout_s, answer_max=answer_max)
        if not is_success(response.status):
            raise error_of_response(peer, response)
        return response.body

    def announce(self, peer: AgentPeer) -> None:
        """Requests an immediate round from the coordinator."""
        self.body_of(peer, "POST", "/v1/here", timeout_s=self.round_s)

    # Requests that the coordinator sends during a round

    def round(self, peer: AgentPeer, facts: bytes) -> NodeState:
        """Sends an encoded ClusterView to a node and returns the node's state. Raises ChannelError or BadFields."""
        body = self.body_of(peer, "POST", "/v1/round", facts, timeout_s=self.round_s, answer_max=_ROUND_RESPONSE_MAX)
        return node_state_of(Fields.parse(body, f"{peer}: state"))

    def push_members(self, peer: AgentPeer, members: bytes) -> None:
        """Sends the members file, as encoded by Members.to_json()."""
        self.body_of(peer, "PUT", "/v1/members", members, timeout_s=self.round_s)

    def push_key(self, peer: AgentPeer, key: bytes) -> None:
        """Sends the cluster key, in the format that Agent.adopt_key() expects."""
        self.body_of(peer, "PUT", "/v1/key", key, timeout_s=self.round_s)

    def push_rings(self, peer: AgentPeer, rings: bytes, *, is_forced: bool = False) -> None:
        """Sends rings, as encoded by ring_pack.packed()."""
        self.body_of(peer, "PUT", "/v1/rings/forced" if is_forced else "/v1/rings", rings, timeout_s=PUSH_S)

    # Other requests

    def state(self, peer: AgentPeer) -> NodeState:
        """Raises ChannelError, BadFields."""
        body = self.body_of(peer, "GET", "/v1/state", timeout_s=self.round_s, answer_max=_ROUND_RESPONSE_MAX)
        return node_state_of(Fields.parse(body, f"{peer}: state"))

    def most_recent(self, nodes: Sequence[ClusterMember]) -> list[ClusterMember]:
        """Returns some nodes among which the newest members file and the newest rings are, so that these need not be
        fetched from all."""
        if len(nodes) <= _RECENT_NODES:
            return list(nodes)

        def state_of(position: int) -> NodeState | DomainError:
            try:
                return self.state(peer_of(nodes[position]))
            except DomainError as error:
                return error

        found = call_each(state_of, range(len(nodes)), PUSH_S, threads=4 * AT_ONCE)
        states = {position: each for position, each in found.items() if isinstance(each, NodeState)}
        by_members = nlargest(_RECENT_NODES, states, key=lambda each: states[each].members)
        with_own_rings = (position for position, each in states.items() if not each.rings.foreign)
        by_rings = nlargest(_RECENT_NODES, with_own_rings, key=lambda each: states[each].rings.version)
        return [nodes[position] for position in sorted({*by_members, *by_rings})]

    def members(self, peer: AgentPeer) -> Members:
        """Raises ChannelError, MembersError."""
        body = self.body_of(peer, "GET", "/v1/members", timeout_s=self.round_s)
        try:
            return _parsed_members(body)
        except members_file.MembersError as error:
            raise members_file.MembersError(f"{peer}: {error}") from None

    def rings(self, peer: AgentPeer) -> RingSet:
        """Raises ChannelError, BadRings."""
        return unpacked(self.body_of(peer, "GET", "/v1/rings", timeout_s=PUSH_S, answer_max=BYTES_MAX))[1]

    def facts(self, peer: AgentPeer, timeout_s: float = REQUEST_TIMEOUT_S) -> ClusterView:
        """Raises ChannelError, BadFields."""
        return parse_cluster_view(self.body_of(peer, "GET", "/v1/facts", timeout_s=timeout_s, answer_max=_VIEW_MAX))

    def push_all(self, peer: AgentPeer, *, is_forced: bool) -> ClusterView:
        """Makes the coordinator push its rings to every node now. With `is_forced`, they replace files copied by
        hand."""
        body = json.dumps({"is_forced": is_forced}).encode()
        return parse_cluster_view(self.body_of(peer, "POST", "/v1/push", body, timeout_s=PLAN_S, answer_max=_VIEW_MAX))

    def new_token(self, peer: AgentPeer) -> str:
        body = self.body_of(peer, "POST", "/v1/tokens", timeout_s=REQUEST_TIMEOUT_S)
        return Fields.parse(body, "token").text("token")

    def pause(self, peer: AgentPeer, *, is_paused: bool) -> None:
        """Pauses or resumes the automatic steps of changes. The coordinator contacts every node first."""
        self.body_of(peer, "POST", "/v1/steps", json.dumps({"is_paused": is_paused}).encode(), timeout_s=PLAN_S)

    def rotate_key(self, peer: AgentPeer) -> str:
        """Makes the coordinator replace the cluster key, and returns a message that describes the progress."""
        body = self.body_of(peer, "POST", "/v1/rotate", timeout_s=PLAN_S)
        return Fields.parse(body, "response").text("text", 4096)

    def exchange_config(self, peer: AgentPeer, config: bytes, timeout_s: float) -> Fields:
        """Makes a node apply a configuration, and returns its own. Raises ChannelError or BadFields."""
        # A node that responds may need long for a reload, but one that is cut off must not cost that time.
        self.request(peer, "GET", "/healthcheck", timeout_s=self.round_s)
        body = self.body_of(peer, "POST", "/v1/config", config, timeout_s=timeout_s, answer_max=CONFIG_MAX)
        return Fields.parse(body, f"{peer}: configuration")

    def report(self, peer: AgentPeer, name: str) -> Fields:
        """Returns a node's "status" or "requests" report. Raises ChannelError or BadFields."""
        body = self.body_of(peer, "GET", f"/v1/reports/{name}", timeout_s=self.round_s, answer_max=_REPORT_MAX)
        return Fields.parse(body, f"{peer}: {name}")

    def inspect_drives(self, peer: AgentPeer, held: Sequence[str], new: str) -> DriveInspection:
        """Runs LocalDrives.inspect() on a node. Raises ChannelError or BadFields."""
        named = {"new": PurePath(new).name, "path": new} if new.startswith("/") else {"new": new}
        body = json.dumps({"drives": [{"name": name} for name in held], **named}).encode()
        response = self.body_of(peer, "POST", "/v1/drives/look", body, timeout_s=DISK_S)
        return inspection_of(Fields.parse(response, f"{peer}: drives"))

    def prepare(self, peer: AgentPeer, drive: str, *, may_have_data: bool, path: str = "") -> None:
        """Runs LocalDrives.prepare() on a node."""
        body = json.dumps({"drive": drive, "may_have_data": may_have_data, "path": path}).encode()
        self.body_of(peer, "POST", "/v1/drives/ready", body, timeout_s=DISK_S)

    def take_over(self, peer: AgentPeer, *, is_lost: bool) -> str:
        """Makes a node the coordinator, and returns a message that describes what the node did."""
        body = json.dumps({"is_lost": is_lost}).encode()
        return Fields.parse(self.body_of(peer, "POST", "/v1/holder", body, timeout_s=PLAN_S), "response").text("text")


def peer_of(member: ClusterMember) -> AgentPeer:
    return AgentPeer(member.ip, member.agent_port, member.fingerprint)


def error_of_response(peer: AgentPeer, answer: BoundedResponse) -> Exception:
    """Returns the exception for a failed response. A 409 becomes the error that the coordinator raised."""
    if answer.status == HTTPStatus.CONFLICT:
        return decode_refusal(answer.body)
    try:
        return AgentRefused(peer, answer.status, Fields.parse(answer.body, "response").text("error", 4096))
    except BadFields:
        return AgentRefused(peer, answer.status, f"status {answer.status} without a reason")
