"""What the other machines of a cluster are asked, all at once: one that does not answer costs the deadline, once."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from typing import Generic, TypeVar

from objstore.cluster.client import HolderClient, connect, is_of_several
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.members import Member
from objstore.core.errors import DomainError
from objstore.runtime.at_once import within

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Answers(Generic[T]):
    """Of every node but this one, by name. problems: why there is no answer."""

    good: dict[str, T] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)


def ask_others(directory: ClusterDirectory, ask: Callable[[HolderClient, Member], T], deadline_s: float) -> Answers[T]:
    """Of nobody where all nodes are in one directory. ask() may raise DomainError: that is no answer. Raises
    DomainError when nobody knows who the others are."""
    if not is_of_several(directory):
        return Answers()
    client = connect(directory)
    others = [node for node in client.members.nodes if node.id != client.me.id]
    asked: dict[str, Callable[[], Answers[T]]] = {node.name: partial(_asked, ask, client, node) for node in others}
    came = within(asked, deadline_s)
    found: Answers[T] = Answers()
    for node in others:
        answer = came.get(node.name, Answers({}, {node.name: "no response"}))
        found.good.update(answer.good)
        found.problems.update(answer.problems)
    return found


def _asked(ask: Callable[[HolderClient, Member], T], client: HolderClient, node: Member) -> Answers[T]:
    try:
        return Answers({node.name: ask(client, node)})
    except DomainError as error:
        return Answers({}, {node.name: str(error)})
