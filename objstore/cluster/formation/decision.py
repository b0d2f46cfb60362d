"""The next step of a node that has no cluster, given the states of all its peers. This module does no I/O.

Only the first peer of the list founds a cluster, and only when every peer reports that it has none and has the same
list. A peer that does not respond may be the last one with data, so its silence is never taken as consent.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from objstore.cluster.agent.admission import Applicant
from objstore.cluster.formation.greeting import BusyPeer, EmptyPeer, MemberPeer, PeerState, UnknownPeer
from objstore.cluster.formation.peer_list import NotYet
from objstore.cluster.state.members import Members


@dataclass(frozen=True, slots=True)
class FoundCluster:
    """This node creates the cluster with these nodes. The first one is itself."""

    applicants: tuple[Applicant, ...]


@dataclass(frozen=True, slots=True)
class JoinCluster:
    """This node joins through the coordinator, as a founding member, a new node, or a node that lost its directory."""

    coordinator: str


@dataclass(frozen=True, slots=True)
class ResumeAsCoordinator:
    """This node was the coordinator and has lost its directory. `source` has the newest members file."""

    source: str


NextStep = FoundCluster | JoinCluster | ResumeAsCoordinator


def next_step(me: str, peers: Sequence[str], states: Mapping[str, PeerState]) -> NextStep:
    """Decides what the peer `me` does. `states` has the state of every peer, including `me`. Raises NotYet."""
    known = {host: state.members for host, state in states.items() if isinstance(state, MemberPeer)}
    if not known:
        return _found(me, peers, states)
    source = max(known, key=lambda host: known[host].term_and_version)
    members = known[source]
    outsider = next((host for host in known if known[host].cluster != members.cluster), None)
    if outsider is not None:
        raise NotYet(f"{source} and {outsider} belong to different clusters; list the nodes of only one in --peers")
    if members.holding.ip == me:
        _require_all_members(me, members, states)
        return ResumeAsCoordinator(source)
    missing = [node.ip for node in members.nodes if node.ip not in peers]
    if missing and me not in members.addresses():
        raise NotYet(
            f"{source} belongs to a cluster with {', '.join(missing)}, which --peers does not list here; a new node "
            "must list all existing nodes"
        )
    if isinstance(state := states.get(members.holding.ip), UnknownPeer):
        raise NotYet(
            f"the cluster exists, but its ring coordinator is unavailable: {state.reason}; start it, or if it is "
            f"permanently lost, run this on {source}: objstore node holder --cluster DIR --lost"
        )
    if isinstance(state, EmptyPeer | BusyPeer):
        raise NotYet(f"the cluster exists, and its ring coordinator, {members.holding.ip}, has not rejoined it yet")
    return JoinCluster(members.holding.ip)


def _found(me: str, peers: Sequence[str], states: Mapping[str, PeerState]) -> FoundCluster:
    obstacles = [text for host in peers if (text := _obstacle(host, peers, states[host]))]
    if obstacles:
        raise NotYet("; ".join(obstacles))
    if me != peers[0]:
        raise NotYet(f"all peers are present, and {peers[0]} will create the cluster")
    return FoundCluster(tuple(state.applicant for host in peers if isinstance(state := states[host], EmptyPeer)))


def _obstacle(host: str, peers: Sequence[str], state: PeerState) -> str:
    """Returns why a peer prevents the creation of a cluster, or ""."""
    if isinstance(state, UnknownPeer):
        return state.reason
    if not isinstance(state, EmptyPeer):
        return f"{host} is creating or joining a cluster"
    if state.peers != tuple(peers):
        return (
            f"{host} has a different list of peers ({','.join(state.peers)}) from this node ({','.join(peers)}); give "
            "every node the same --peers"
        )
    if state.used_drive:
        return (
            f"the drive {state.used_drive} of {host} belongs to a cluster, but no peer has that cluster's directory; "
            "start one node with the secret that the cluster last had, or restore its DIR/etc from a backup"
        )
    return ""


def _require_all_members(me: str, members: Members, states: Mapping[str, PeerState]) -> None:
    """Raises NotYet unless every other member has responded, since any one may have the newest rings."""
    for node in members.nodes:
        state = states.get(node.ip, UnknownPeer(f"{node.ip} is not listed in --peers"))
        if node.ip != me and isinstance(state, UnknownPeer | BusyPeer):
            reason = state.reason if isinstance(state, UnknownPeer) else f"{node.ip} is joining"
            raise NotYet(
                f"this node was the ring coordinator, and needs all other nodes to recover the rings: {reason}; to "
                "continue without that node, run this on a running one: objstore node holder --cluster DIR --lost"
            )
