"""The ring coordinator's rounds, in which it polls every node and pushes the members, rings or key that the node lacks.

A round runs every few seconds, and immediately after each change. A node that is down does not affect the others, and
catches up in the first round after it returns. Ring files that were copied to a node by hand are reported, but not
replaced. A node that has another address for any member is reported, and gets neither members nor rings.

In a small cluster each poll carries the view of all nodes. In a large one it carries only a summary, and a node fetches
the view when a command needs it.
"""

import logging
import threading
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property

from objstore.client.errors import ChannelError
from objstore.cluster.agent.rpc import PUSH_S, AgentRefused, AgentRpc, peer_of
from objstore.cluster.fan_out import AT_ONCE, SMALL_CLUSTER_NODES, ParallelCaller, call_each
from objstore.cluster.rebalance.coordinator import ForeignRing, RingCoordinator
from objstore.cluster.state.change_steps import ChangeSteps
from objstore.cluster.state.config_summary import ConfigSummary
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.membership import Membership
from objstore.cluster.state.node_state import (
    ClusterView,
    LayoutReport,
    NodeState,
    ObservedNode,
    PushPlan,
    encode_cluster_view,
    plan_push,
)
from objstore.cluster.state.ring_install import InstalledRings, RingState
from objstore.cluster.state.ring_manifest import RingSet
from objstore.cluster.state.ring_pack import packed
from objstore.cluster.trust.cluster_key import ClusterKey, KeyVersion, key_body
from objstore.cluster.trust.signature import SharedBody
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus
from objstore.runtime.net.listen import Address

ROUND_EVERY_S = 8.0
"""Interval between rounds. The coordinator sees a manual change on any node after about this long, and the other nodes
see it one round later."""
_log = logging.getLogger("objstore.agent")


@dataclass(frozen=True, slots=True)
class _NodeReply:
    """The result of a round for one node.

    at_s: The monotonic time of the node's last response.
    is_silent: True if the node did not respond in this round.
    has_other_key: True if it refused the coordinator's key, in which case it also counts as silent.
    """

    at_s: float | None = None
    state: NodeState | None = None
    problem: str = ""
    is_silent: bool = False
    has_other_key: bool = False


@dataclass
class _RoundData:
    """The data that a round sends to all nodes. Each body is encoded once, and the rings only if a node needs them."""

    facts: ClusterView
    members: Members
    own: RingSet | None
    is_forced: bool
    key: ClusterKey | None

    @cached_property
    def facts_body(self) -> bytes:
        return encode_cluster_view(self.facts)

    @cached_property
    def summary_body(self) -> bytes:
        return encode_cluster_view(replace(self.facts, nodes=(), is_summary=True))

    @property
    def poll_body(self) -> bytes:
        is_large = len(self.members.nodes) > SMALL_CLUSTER_NODES
        return self.summary_body if is_large else self.facts_body

    @cached_property
    def members_body(self) -> bytes:
        return self.members.to_json()

    @cached_property
    def rings_body(self) -> bytes:
        assert self.own is not None
        return SharedBody(packed(self.own, self.members.term))


class Distribution:
    """The rounds of one agent. They run one at a time, and only while the agent is the coordinator."""

    def __init__(
        self,
        membership: Membership,
        holder: RingCoordinator,
        installed: InstalledRings,
        calls: AgentRpc,
        at_once: ParallelCaller,
        monotonic: Callable[[], float],
        settled: Callable[[], int] = lambda: 0,
        steps: Callable[[ClusterView, frozenset[Address]], str] = lambda facts, known: "",
        key: Callable[[], ClusterKey] | None = None,
        stale_partitions: Callable[[], int] = lambda: 0,
        unavailable: Callable[[], tuple[str, ...]] = tuple,
        config: Callable[[], ConfigSummary] = ConfigSummary,
        layout: Callable[[], LayoutReport] = LayoutReport,
        damaged: Callable[[], int] = lambda: 0,
    ) -> None:
        """Stores the dependencies.

        settled: Returns the ring version at which this node has converged (cluster/health/convergence.py).
        steps: Describes what the next step of a change is waiting for.
        key: Returns the cluster key that every node should have. If it is None, no key is distributed.
        stale_partitions: Returns the number of partitions for which this node is not in sync.
        unavailable: Returns the names of this node's drives that cannot be used.
        config: Returns the summary of this node's configuration.
        layout: Returns this node's progress in raising a partition power.
        damaged: Returns the number of this node's damage markers and known losses.
        """
        self._damaged = damaged
        self._layout = layout
        self._config = config
        self._summary = ConfigSummary()
        self._membership = membership
        self._coordinator = holder
        self._converged = settled
        self._stale_partitions = stale_partitions
        self._unavailable = unavailable
        self._installed = installed
        self._calls = calls
        self._at_once = at_once
        self._monotonic = monotonic
        self._find_steps = steps
        self._steps = ""
        self._change = ChangeSteps()
        self._key = key
        self._replies: dict[str, _NodeReply] = {}
        self._one_at_a_time = threading.Lock()
        self._own: RingSet | None = None
        self._foreign: tuple[str, ...] = ()

    def round(self, *, is_forced: bool = False) -> ClusterView:
        """Polls every node, pushes what it lacks, and returns the resulting view of the cluster.

        With `is_forced`, rings that were copied by hand are replaced too. Raises OSError or DomainError for errors in
        the coordinator's own files.
        """
        with self._one_at_a_time:
            self._read_own()
            self._summary = self._config()
            key = None if self._key is None else self._key()
            sent = _RoundData(self.facts(), self._membership.members, self._own, is_forced, key)
            others = [node for node in sent.members.nodes if node.id != self._membership.node_id]
            replies = self._visit_all(others, sent)
            self._replies = {node.id: self._replies.get(node.id, _NodeReply()) for node in others}
            for node in others:
                reply = replies.get(node.id) or _NodeReply(problem=f"{node.name} did not respond in time")
                before = self._replies[node.id]
                if reply.problem and reply.problem != before.problem:
                    _log.warning("node=%s problem=%s", node.name, reply.problem)
                if reply.at_s is None:
                    reply = replace(reply, at_s=before.at_s, state=before.state, is_silent=True)
                self._replies[node.id] = reply
            self._steps = "" if self._own is None else self._find_steps(self.facts(), sent.members.server_addresses())
            return self.facts()

    def problems(self) -> dict[str, str]:
        """Returns, by node id, why the node was not up to date after the last round, or "" if it was."""
        return {node_id: reply.problem for node_id, reply in self._replies.items()}

    def silent(self) -> list[str]:
        """Returns the ids of the nodes that did not respond in the last round."""
        return [node_id for node_id, reply in self._replies.items() if reply.is_silent]

    def refusing(self) -> list[ClusterMember]:
        """Returns the nodes that refused the coordinator's key, or anything that it sent, in the last round."""
        replies = ((node, self._replies.get(node.id, _NodeReply())) for node in self._membership.members.nodes)
        return [node for node, reply in replies if reply.has_other_key or (reply.problem and not reply.is_silent)]

    def key_versions(self) -> dict[str, KeyVersion]:
        """Returns the key version that each node last reported, by node id. Nodes that never responded are omitted."""
        return {node_id: reply.state.key for node_id, reply in self._replies.items() if reply.state is not None}

    def facts(self) -> ClusterView:
        """Returns the view of the cluster as of the last round, with the current state of the coordinator's own
        files."""
        members = self._membership.members
        version, digests = 0, {}
        if self._own is not None:
            version, digests = self._own.version, {name: digest for name, (digest, _) in self._own.files.items()}
        nodes = tuple(map(self._observed, members.nodes))
        return ClusterView(
            members.holding.name, version, digests, nodes, self._foreign, steps=self._steps, change=self._change
        )

    def _read_own(self) -> None:
        self._membership.require_coordinator()
        try:
            self._own, self._foreign = self._coordinator.rings(), ()
            self._change = self._coordinator.following().steps
        except ForeignRing as error:
            # The origin of the rings is unknown, so no rings are sent until an operator has resolved it.
            self._own, self._foreign = None, error.reasons

    def _observed(self, node: ClusterMember) -> ObservedNode:
        if node.id == self._membership.node_id:
            of_drives = self._converged(), self._stale_partitions(), self._unavailable()
            return ObservedNode(
                node.name,
                node.ip,
                0.0,
                self._installed.state(),
                "",
                *of_drives,
                self._summary,
                layout=self._layout(),
                damaged=self._damaged(),
            )
        reply = self._replies.get(node.id, _NodeReply())
        state = reply.state or NodeState((0, 0), "", RingState(0, {}))
        age_s = None if reply.at_s is None else max(0.0, self._monotonic() - reply.at_s)
        return ObservedNode(
            node.name,
            node.ip,
            age_s,
            state.rings,
            reply.problem,
            state.settled,
            state.stale_partitions,
            state.unavailable,
            state.config,
            reply.is_silent,
            layout=state.layout,
            damaged=state.damaged,
        )

    def _visit_all(self, nodes: list[ClusterMember], sent: _RoundData) -> dict[str, _NodeReply]:
        """Returns the replies by node id. Each node that was silent gets a thread of its own, so that the timeouts of a
        whole zone pass together and the other nodes' responses stay recent."""
        silent = {node.id for node in nodes if self._replies.get(node.id, _NodeReply()).is_silent}
        by_id = {node.id: node for node in sorted(nodes, key=lambda node: node.id not in silent)}
        return call_each(
            lambda node_id: self._visit(by_id[node_id], sent),
            by_id,
            3 * self._calls.round_s + PUSH_S,
            threads=AT_ONCE + len(silent),
            at_once=self._at_once,
        )

    def _visit(self, node: ClusterMember, sent: _RoundData) -> _NodeReply:
        try:
            return self._synchronize(node, sent)
        except (DomainError, OSError) as error:
            is_refused = isinstance(error, AgentRefused) and error.status == HTTPStatus.FORBIDDEN
            return _NodeReply(problem=f"{node.name}: {error}", has_other_key=is_refused)
        except Exception as error:  # One node's failure must not end the round for the others.
            return _NodeReply(problem=f"{node.name}: unexpected {type(error).__name__}")

    def _synchronize(self, node: ClusterMember, sent: _RoundData) -> _NodeReply:
        peer, members = peer_of(node), sent.members
        state = self._calls.round(peer, sent.poll_body)
        if state.members > members.term_and_version or (
            state.members[0] == members.term and state.holder != members.holder
        ):
            return self._step_down(node, state)
        if sent.own is None:  # The coordinator has foreign rings, so it does not compare them with the node's.
            push = PushPlan(state.members < members.term_and_version, False)
        else:
            rings = RingState(sent.facts.version, sent.facts.digests)
            push = plan_push(node.name, members.term_and_version, rings, state, is_forced=sent.is_forced)
        problem = push.problem
        try:
            if push.members or push.rings:
                members.require_same_addresses(self._calls.members(peer), "it")
            if push.members:
                self._calls.push_members(peer, sent.members_body)
            # The key must follow the members (key_catch_up.py), and must not wait for rings that the node refuses.
            lacks_key = sent.key is not None and state.key < sent.key.version
            if lacks_key and sent.key is not None:
                self._calls.push_key(peer, key_body(sent.key, members.term))
            if push.rings and sent.own is not None:
                self._calls.push_rings(peer, sent.rings_body, is_forced=sent.is_forced)
            if push.members or push.rings or lacks_key:
                state = self._calls.round(peer, sent.poll_body)
        except DomainError as error:
            problem = f"{node.name}: {error}"
        return _NodeReply(self._monotonic(), state, problem)

    def _step_down(self, node: ClusterMember, state: NodeState) -> _NodeReply:
        """Handles a node that reports another coordinator. This coordinator steps down, or reports why it cannot."""
        try:
            self._membership.adopt(self._calls.members(peer_of(node)))
        except (DomainError, ChannelError) as error:
            return _NodeReply(self._monotonic(), state, str(error))
        return _NodeReply(self._monotonic(), state)
