"""The state of the other nodes for `objstore status`, as this node's agent last received it from the coordinator."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.rules import STATE_UNKNOWN, OtherNodes
from objstore.cluster.state.members import Members
from objstore.cluster.state.node_state import ClusterView, ObservedNode
from objstore.cluster.trust.channel import ChannelError
from objstore.core.errors import DomainError
from objstore.runtime.net.listen import Address, format_address

REQUEST_TIMEOUT_S = 3.0
"""The local agent responds from memory, but a busy machine must not look degraded. A stopped agent refuses at once."""
FETCH_TIMEOUT_S = 3.0
"""The timeout for fetching the view of a large cluster from the coordinator."""
UNRESPONSIVE_S = 25.0
"""The age at which the coordinator's view is no longer used, which is three rounds."""


def remote_node_states(directory: ClusterDirectory, local: Collection[str]) -> OtherNodes:
    """Returns the state of the nodes that are not in `local`. Errors are not raised, but reported in the result."""
    if not is_multi_node(directory):
        return OtherNodes()
    try:
        client = connect(directory)
        facts = client.local_view(REQUEST_TIMEOUT_S)
    except ChannelError as error:
        return OtherNodes(
            unknown=(("", f"{STATE_UNKNOWN}, because the local agent does not respond: {error}"),),
            lost=None,
        )
    except DomainError as error:
        return OtherNodes(unknown=(("", f"{STATE_UNKNOWN}: {error}"),), lost=None)
    coordinator = client.members.holding
    where = f"the ring coordinator, {facts.holder} ({format_address((coordinator.ip, coordinator.agent_port))}),"
    if facts.is_summary:
        try:
            facts = client.facts(FETCH_TIMEOUT_S)
        except DomainError:
            text = f"{STATE_UNKNOWN}, because {where} does not respond"
            return OtherNodes(unknown=((facts.holder, text),), count=len(client.members.nodes) - 1, lost=None)
    others = [node for node in facts.nodes if node.name not in local]
    if not facts.nodes or facts.age_s > UNRESPONSIVE_S:
        since = f"for {facts.age_s:.0f} s" if facts.nodes else "yet"
        text = f"{STATE_UNKNOWN}, because {where} has not reported {since}"
        return OtherNodes(unknown=((facts.holder, text),), count=len(others), lost=None)
    # Every figure and message follows from this one division, so that they cannot contradict each other.
    silent = [node for node in others if _is_silent(node, facts)]
    responsive = [node for node in others if not _is_silent(node, facts)]
    unavailable = {node.name: node.unavailable for node in responsive if node.unavailable}
    # The view has reached this node, so a failure to reach it is over.
    problems = [each for each in facts.nodes if each.name in local and not _is_silent(each, facts)] + responsive
    return OtherNodes(
        {node.name: node.rings.digests for node in responsive},
        (
            *((node.name, _silence_text(node)) for node in silent),
            *((node.name, node.problem) for node in problems if node.problem),
            *((facts.holder, text) for text in facts.foreign),
        ),
        {node.name: node.stale_partitions for node in responsive},
        len(others),
        unavailable,
        # An unresponsive node has lost all its drives, for which the name "" stands.
        lost_places(client.members, {node.name: ("",) for node in silent} | unavailable),
        {node.name: node.config for node in responsive},
        tuple(node.name for node in silent),
        {node.name: node.damaged for node in others if node.damaged},
    )


def lost_places(members: Members, drives: Mapping[str, Collection[str]]) -> frozenset[tuple[Address, str]]:
    """Returns the drives of some members, which are given by node name, in the form of ClusterSnapshot.lost."""
    return frozenset(
        ((node.ip, port), drive)
        for node in members.nodes
        for drive in drives.get(node.name, ())
        for port in node.ports.values()
    )


def _is_silent(node: ObservedNode, facts: ClusterView) -> bool:
    """The age of the view is no part of a node's silence."""
    return node.is_silent or node.age_s is None or node.age_s - facts.age_s > UNRESPONSIVE_S


def _silence_text(node: ObservedNode) -> str:
    since = "" if node.age_s is None else f" (last response {node.age_s:.0f} s ago)"
    return f"{node.problem}{since}" if node.problem else f"{node.name}: its agent does not respond"
