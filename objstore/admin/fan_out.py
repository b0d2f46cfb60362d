"""Concurrent requests to all other nodes of a cluster. Unresponsive nodes cost one shared deadline."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Generic, TypeVar

from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state.members import ClusterMember
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class NodeResponses(Generic[T]):
    """The results from the other nodes, by node name. `problems` gives the reason for each missing result."""

    good: dict[str, T] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)


def query_other_nodes(
    directory: ClusterDirectory, ask: Callable[[CoordinatorClient, ClusterMember], T], deadline_s: float
) -> NodeResponses[T]:
    """Calls ask() for every other node. The result is empty for a single-machine cluster.

    A DomainError from ask() is recorded as that node's problem. Raises DomainError if the other nodes cannot be
    determined.
    """
    if not is_multi_node(directory):
        return NodeResponses()
    client = connect(directory)
    others = [node for node in client.members.nodes if node.id != client.me.id]
    calls: dict[str, Callable[[], NodeResponses[T]]] = {
        node.name: partial(_query_node, ask, client, node) for node in others
    }
    results = call_with_timeout(calls, deadline_s)
    found: NodeResponses[T] = NodeResponses()
    for node in others:
        result = results.get(node.name, NodeResponses({}, {node.name: "no response"}))
        found.good.update(result.good)
        found.problems.update(result.problems)
    return found


def _query_node(
    ask: Callable[[CoordinatorClient, ClusterMember], T], client: CoordinatorClient, node: ClusterMember
) -> NodeResponses[T]:
    try:
        return NodeResponses({node.name: ask(client, node)})
    except DomainError as error:
        return NodeResponses({}, {node.name: str(error)})
