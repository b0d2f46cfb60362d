"""Concurrent requests to all other nodes of a cluster. Unresponsive nodes cost one shared deadline."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Generic, TypeVar

from objstore.cluster.agent.client import HolderClient, connect, is_of_several
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.state.members import Member
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import within

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Answers(Generic[T]):
    """The results from the other nodes, by node name. `problems` gives the reason for each missing result."""

    good: dict[str, T] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)


def ask_others(directory: ClusterDirectory, ask: Callable[[HolderClient, Member], T], deadline_s: float) -> Answers[T]:
    """Calls ask() for every other node. The result is empty for a single-machine cluster.

    A DomainError from ask() is recorded as that node's problem. Raises DomainError if the other nodes cannot be
    determined.
    """
    if not is_of_several(directory):
        return Answers()
    client = connect(directory)
    others = [node for node in client.members.nodes if node.id != client.me.id]
    calls: dict[str, Callable[[], Answers[T]]] = {node.name: partial(_query_node, ask, client, node) for node in others}
    results = within(calls, deadline_s)
    found: Answers[T] = Answers()
    for node in others:
        result = results.get(node.name, Answers({}, {node.name: "no response"}))
        found.good.update(result.good)
        found.problems.update(result.problems)
    return found


def _query_node(ask: Callable[[HolderClient, Member], T], client: HolderClient, node: Member) -> Answers[T]:
    try:
        return Answers({node.name: ask(client, node)})
    except DomainError as error:
        return Answers({}, {node.name: str(error)})
