"""The state of the other nodes for `objstore status`, as this node's agent last received it from the coordinator."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from objstore.client.errors import ChannelError
from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.availability import DOWN_AFTER_S
from objstore.cluster.health.rules import STATE_UNKNOWN, OtherNodes, RingChange
from objstore.cluster.state.members import Members
from objstore.cluster.state.node_state import ClusterView, ObservedNode
from objstore.cluster.state.ring_manifest import InvalidManifest, read_manifest
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, format_address
from objstore.runtime.polling import polls

REQUEST_TIMEOUT_S = 3.0
"""The local agent responds from memory, but a busy machine must not look degraded. A stopped agent refuses at once."""
FETCH_TIMEOUT_S = 3.0
"""The timeout for fetching the view of a large cluster from the coordinator."""
FIRST_ROUND_S = 2.0
"""The longest wait for the round that the start of an agent causes, for example after `objstore config set`."""
_POLL_S = 0.05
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
    if not _is_complete(facts):
        facts = _complete_view(client) or facts
    others = [node for node in facts.nodes if node.name not in local]
    if not facts.nodes or facts.age_s > UNRESPONSIVE_S:
        since = f"for {facts.age_s:.0f} s" if facts.nodes else "yet"
        text = f"{STATE_UNKNOWN}, because {where} has not reported {since}"
        silent_s = {facts.holder: facts.age_s} if facts.nodes else {}
        return OtherNodes(unknown=((facts.holder, text),), count=len(others), lost=None, silent_s=silent_s)
    # Every figure and message follows from this one division, so that they cannot contradict each other.
    silent = [node for node in others if _is_silent(node, facts)]
    responsive = [node for node in others if not _is_silent(node, facts)]
    unavailable = {node.name: node.unavailable for node in responsive if node.unavailable}
    down = [node for node in silent if not _is_late(node)]
    own_version = _ring_version(directory)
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
        # A node that is down has lost all its drives, for which the name "" stands.
        lost_places(client.members, {node.name: ("",) for node in down} | unavailable),
        {node.name: node.config for node in responsive},
        tuple(node.name for node in silent),
        {node.name: node.damaged for node in others if node.damaged},
        {node.name: node.age_s for node in silent if node.age_s is not None},
        # Every round pushes the rings that a node lacks, and reports a problem if that fails.
        frozenset(
            node.name for node in responsive if not node.problem and own_version not in (None, node.rings.version)
        ),
        RingChange(facts.change, "paused" in facts.steps) if facts.steps or facts.change.step_count else None,
    )


def _complete_view(client: CoordinatorClient) -> ClusterView | None:
    """Polls the coordinator until its view has every node. Returns None if it fails, or if that takes too long."""
    with suppress(DomainError):
        for _ in polls(FIRST_ROUND_S, _POLL_S):
            if _is_complete(facts := client.facts(FETCH_TIMEOUT_S)):
                return facts
    return None


def _ring_version(directory: ClusterDirectory) -> int | None:
    try:
        manifest = read_manifest(directory.etc, Fs())
    except InvalidManifest, OSError:
        return None
    return None if manifest is None else manifest.version


def lost_places(members: Members, drives: Mapping[str, Collection[str]]) -> frozenset[tuple[Address, str]]:
    """Returns the drives of some members, which are given by node name, in the form of ClusterSnapshot.lost."""
    return frozenset(
        ((node.ip, port), drive)
        for node in members.nodes
        for drive in drives.get(node.name, ())
        for port in node.ports.values()
    )


def _is_complete(facts: ClusterView) -> bool:
    """Returns whether the coordinator had polled every node when it sent this view."""
    return bool(facts.nodes) and all(node.age_s is not None or node.problem for node in facts.nodes)


def _is_silent(node: ObservedNode, facts: ClusterView) -> bool:
    """The age of the view is no part of a node's silence."""
    return node.is_silent or node.age_s is None or node.age_s - facts.age_s > UNRESPONSIVE_S


def _is_late(node: ObservedNode) -> bool:
    """Returns whether an unresponsive node may only be busy. Only the text tells a timeout from a refusal."""
    has_timed_out = any(phrase in node.problem for phrase in ("no response within", "did not respond in time"))
    return has_timed_out and node.age_s is not None and node.age_s < DOWN_AFTER_S


def _silence_text(node: ObservedNode) -> str:
    since = "" if node.age_s is None else f" (last response {node.age_s:.0f} s ago)"
    cause = f"{node.problem.removeprefix(f'{node.name}: ')}{since}" if node.problem else "its agent does not respond"
    return f"the state of node {node.name} is unknown: {cause}"
