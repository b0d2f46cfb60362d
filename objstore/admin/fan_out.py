"""Concurrent requests to all other nodes of a cluster. Unresponsive nodes cost one shared deadline for every
_AT_ONCE nodes."""

import math
import random
from collections.abc import Callable
from dataclasses import dataclass, field

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import SMALL_CLUSTER_NODES, call_each
from objstore.cluster.state.members import ClusterMember
from objstore.core.errors import DomainError
from objstore.runtime.disk import presence

# Loading the agent's code would take half of status's run time on a single machine.
lazy from objstore.cluster.agent.client import CoordinatorClient, connect

_AT_ONCE = 256
"""The most concurrent requests. A command may have only 1,024 descriptors."""


@dataclass(frozen=True, slots=True)
class NodeResponses[T]:
    """The results from the other nodes, by node name. `problems` gives the reason for each missing result."""

    good: dict[str, T] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)


def query_other_nodes[T](
    directory: ClusterDirectory,
    ask: Callable[[CoordinatorClient, ClusterMember], T],
    deadline_s: float,
    *,
    is_sample: bool = False,
) -> NodeResponses[T]:
    """Calls ask() for every other node. The result is empty for a single-machine cluster.

    is_sample: In a large cluster, only some nodes are asked. Queries that every node makes on its own need this.

    A DomainError from ask() is recorded as that node's problem. Raises DomainError if the other nodes cannot be
    determined.
    """
    if not presence.exists(directory.members_file):
        return NodeResponses()
    client = connect(directory)
    others = [node for node in client.members.nodes if node.id != client.me.id]
    if is_sample and len(others) > SMALL_CLUSTER_NODES:
        others = random.sample(others, SMALL_CLUSTER_NODES)
    by_name, turns = {node.name: node for node in others}, math.ceil(len(others) / _AT_ONCE)
    results = call_each(
        lambda name: _query_node(ask, client, by_name[name]), by_name, turns * deadline_s, threads=_AT_ONCE
    )
    found: NodeResponses[T] = NodeResponses()
    for node in others:
        result = results.get(node.name, NodeResponses({}, {node.name: f"no response within {turns * deadline_s:g} s"}))
        found.good.update(result.good)
        found.problems.update(result.problems)
    return found


def _query_node[T](
    ask: Callable[[CoordinatorClient, ClusterMember], T], client: CoordinatorClient, node: ClusterMember
) -> NodeResponses[T]:
    try:
        return NodeResponses({node.name: ask(client, node)})
    except DomainError as error:
        return NodeResponses({}, {node.name: str(error)})
