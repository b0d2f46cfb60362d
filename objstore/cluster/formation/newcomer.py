"""A node that has no cluster: its provisional identity, and its attempts to found or join one.

DIR/.peer (mode 0700) keeps the node's certificate until DIR/etc exists. A node that is restarted while the cluster
forms is therefore still the node that the founder has put into the rings. A node whose certificate the members file
does not have is either new or has lost its directory. Its drives are marked as stale, so that they count towards no
quorum until they have been backfilled. The file DIR/.peer/late records this before the members file changes.
"""

import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial

from objstore.cluster.agent.admission import Applicant
from objstore.cluster.agent.join import (
    JoinError,
    JoinPlan,
    JoinSteps,
    TokenRejected,
    other_authority_warning,
    redeem_token,
)
from objstore.cluster.agent.join_draft import DRAFT, JoinState
from objstore.cluster.agent.rpc import AgentRpc, peer_of
from objstore.cluster.agent.succession import jump_version
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.formation import greeting
from objstore.cluster.formation.decision import FoundCluster, JoinCluster, ResumeAsCoordinator, next_step
from objstore.cluster.formation.founding import found_cluster, name_and_zone
from objstore.cluster.formation.greeting import (
    BusyPeer,
    EmptyPeer,
    MemberPeer,
    PeerState,
    SecretsRequest,
    UnknownPeer,
    greet,
)
from objstore.cluster.formation.peer_list import NotYet
from objstore.cluster.formation.secret import PeerKey
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.setup import drive_weights, node_layout
from objstore.cluster.setup.drives import DriveError, NodeDrives
from objstore.cluster.setup.init import InitPlan
from objstore.cluster.setup.node_layout import SharedSecrets
from objstore.cluster.state.members import Members
from objstore.cluster.trust import certificate
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE, Certificate
from objstore.cluster.trust.channel import AgentPeer
from objstore.cluster.trust.cluster_key import parse as parse_key
from objstore.cluster.trust.join_token import VARIABLE as TOKEN_VARIABLE
from objstore.cluster.trust.join_token import Token
from objstore.core.errors import DomainError
from objstore.ring.identity.drive_label import read_labels
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

PROVISIONAL = ".peer"
_LATE = "late"
_NODE_ID_DIGITS = 16


@dataclass(frozen=True, slots=True)
class NewcomerPlan:
    """The settings of a node that has no cluster.

    host: Its entry in `peers`.
    cluster: The options of a new cluster, and the address of this node's proxy.
    token: The join token, which a new node needs once the cluster has removed one.
    """

    host: str
    peers: tuple[str, ...]
    key: PeerKey
    cluster: InitPlan
    drives: NodeDrives
    token: Token | None

    @property
    def agent_port(self) -> int:
        return self.cluster.base_port - 1


def provisional_identity(directory: ClusterDirectory, fs: Fs) -> Certificate:
    """Returns the certificate in DIR/.peer, which is created if necessary. Raises OSError or CertificateError."""
    folder = directory.root / PROVISIONAL
    if not presence.is_dir(folder):
        draft = folder.with_name(f"{PROVISIONAL}.new")
        shutil.rmtree(draft, ignore_errors=True)
        draft.mkdir(mode=0o700)
        node_layout.write_identity(draft, certificate.new())
        fs.sync_directory(str(draft))
        fs.rename_durable(str(draft), str(folder))
    fingerprint = certificate.own_fingerprint(folder)
    return Certificate((folder / CERTIFICATE_FILE).read_bytes(), (folder / KEY_FILE).read_bytes(), fingerprint)


def discard_provisional_identity(directory: ClusterDirectory, fs: Fs) -> None:
    """Removes DIR/.peer. This must be durable before the node stores data: if DIR/etc is lost later, the node must not
    pass for a founding member that has never acknowledged a write. Raises OSError."""
    if presence.exists(directory.root / PROVISIONAL):
        shutil.rmtree(directory.root / PROVISIONAL)
        fs.sync_directory(str(directory.root))


class Newcomer:
    """The attempts of one node. `state` is what it reports to its peers, and any thread may read it."""

    def __init__(self, directory: ClusterDirectory, plan: NewcomerPlan, identity: Certificate, fs: Fs) -> None:
        self._directory = directory
        self._plan = plan
        self._identity = identity
        self._fs = fs
        self.state: EmptyPeer | BusyPeer = BusyPeer()
        self._redeemed: tuple[SharedSecrets, Members] | TokenRejected | None = None

    def attempt(self) -> str:
        """Queries all peers, creates DIR/etc if their states allow it, and returns a message about the result.

        Raises NotYet if the attempt should be repeated, and InitError, DriveError, ConfigError or OSError otherwise.
        """
        plan = self._plan
        self.state = empty = self._empty_state()
        states = {**self._greet_all(), plan.host: empty}
        step = next_step(plan.host, plan.peers, states)
        # From here on this node may hold a cluster's secrets, so it must not agree to the creation of another one.
        self.state = BusyPeer()
        try:
            match step:
                case FoundCluster(applicants):
                    found_cluster(self._directory, plan.cluster, applicants, self._identity, plan.drives, self._fs)
                    return f"created a cluster of {', '.join(plan.peers)}"
                case JoinCluster(coordinator):
                    return self._join(coordinator, states[coordinator])
                case ResumeAsCoordinator(source):
                    return self._resume_as_coordinator(source, states)
        except DriveError:
            raise
        except (DomainError, JoinError, ChangeRefused) as error:
            self.state = empty
            raise NotYet(str(error)) from None

    def _empty_state(self) -> EmptyPeer:
        plan, fingerprint = self._plan, self._identity.fingerprint
        weights = {name: int(weight) for name, weight in drive_weights.weights_of(plan.drives.paths, None).items()}
        ports = {kind: plan.cluster.base_port + offset for offset, kind in enumerate(STORAGE_KINDS)}
        node_id = fingerprint[:_NODE_ID_DIGITS]
        applicant = Applicant(node_id, "", "z1", plan.host, plan.agent_port, fingerprint, ports, weights)
        return EmptyPeer(
            plan.peers, applicant, next((str(path) for path in plan.drives.paths if read_labels(path)), "")
        )

    def _greet_all(self) -> dict[str, PeerState]:
        plan = self._plan
        calls: dict[str, Callable[[], PeerState]] = {
            host: partial(greet, host, plan.agent_port, plan.key) for host in plan.peers if host != plan.host
        }
        states = call_with_timeout(calls, 3 * greeting.TIMEOUT_S)
        return {host: states.get(host, UnknownPeer(f"{host} did not respond in time")) for host in calls}

    def _join(self, coordinator: str, found: PeerState) -> str:
        if isinstance(found, MemberPeer) and found.members.key_generation and self._is_new_in(found.members):
            steps, state = self._begin(*self._redeem_token(coordinator))
        else:
            steps, state = self._begin(*self._fetch_secrets(coordinator))
        known = state.members.by_id(state.node_id)
        late = self._directory.root / PROVISIONAL / _LATE
        if known is None or known.fingerprint != self._identity.fingerprint:
            self._fs.replace_file(str(late), b"")
        node, members = steps.admitted(replaces=known.fingerprint if known else "")
        steps.write_files(node, members, steps.coordinator_rings(), is_stale=presence.exists(late))
        steps.commit()
        if not presence.exists(late):
            return f"joined the new cluster as node {node.name}"
        return self._late_message(f"{'rejoined' if known else 'joined'} the cluster as node {node.name}", state)

    def _resume_as_coordinator(self, source: str, states: Mapping[str, PeerState]) -> str:
        """Takes over from this node's former self, as `objstore node holder --lost` would on another node."""
        steps, state = self._begin(*self._fetch_secrets(source))
        if state.members.holder != state.node_id:
            raise NotYet(f"{state.members.holding.ip} has become the ring coordinator")
        steps.check_drives()
        key = parse_key(state.shared.key, "key")
        calls = AgentRpc(lambda: key.signing, state.node_id)
        running = [node for node in state.members.nodes if isinstance(states.get(node.ip), MemberPeer)]
        rings = max((calls.rings(peer_of(node)) for node in running), key=lambda each: each.version)
        node = replace(state.members.holding, fingerprint=self._identity.fingerprint)
        steps.write_files(node, state.members.with_node(node).with_coordinator(node.id), rings, is_stale=True)
        draft = self._directory.root / DRAFT
        jump_version(draft, self._fs)
        RingCoordinator(draft, self._fs).rebuild_from_rings()
        steps.commit()
        return self._late_message(f"rejoined the cluster as node {node.name}, its ring coordinator", state)

    def _late_message(self, done: str, state: JoinState) -> str:
        warning = other_authority_warning(self._directory, state.shared)
        return "; ".join(filter(None, (done, "replication will fill its drives", warning)))

    def _is_new_in(self, members: Members) -> bool:
        return self._plan.host not in members.addresses()

    def _redeem_token(self, coordinator: str) -> tuple[SharedSecrets, Members]:
        """Presents the token only once, because it is used up then, and wrong ones get an address blocked."""
        plan = self._plan
        if plan.token is None:
            raise NotYet(
                "a node has been removed from this cluster, so its secret no longer admits new ones; run objstore node "
                f"token on a member, and start this node with the token in {TOKEN_VARIABLE}"
            )
        if self._redeemed is None:
            peer = AgentPeer(coordinator, plan.agent_port, plan.token.fingerprint)
            try:
                self._redeemed = redeem_token(peer, plan.token, self._identity.fingerprint[:_NODE_ID_DIGITS])
            except TokenRejected as error:
                self._redeemed = error
        if isinstance(self._redeemed, TokenRejected):
            raise NotYet(f"{TOKEN_VARIABLE}: {self._redeemed}")
        return self._redeemed

    def _fetch_secrets(self, source: str) -> tuple[SharedSecrets, Members]:
        """Requests the cluster's secrets from a member, which takes the place of redeeming a join token."""
        plan, request = self._plan, SecretsRequest(self._plan.host, source)
        self.state = BusyPeer(request.claim)
        found = greet(source, plan.agent_port, plan.key, request)
        if not isinstance(found, MemberPeer) or found.shared is None:
            raise NotYet(found.reason if isinstance(found, UnknownPeer) else f"{source} has left the cluster")
        return found.shared, found.members

    def _begin(self, shared: SharedSecrets, members: Members) -> tuple[JoinSteps, JoinState]:
        plan, cluster = self._plan, self._plan.cluster
        node_id, name, zone, first_port = self._place_in(members)
        state = JoinState(node_id, plan.host, first_port, shared, members, self._identity)
        join_plan = JoinPlan(
            members.holding.ip,
            members.holding.agent_port,
            zone,
            plan.drives,
            name=name,
            agent_port=plan.agent_port,
            proxy_ip=cluster.ip,
            proxy_port=cluster.port,
            proxy_workers=cluster.proxy_workers,
        )
        draft = self._directory.root / DRAFT
        draft.mkdir(mode=0o700, exist_ok=True)
        return JoinSteps(self._directory, draft, join_plan, state, self._fs), state

    def _place_in(self, members: Members) -> tuple[str, str, str, int]:
        """Returns this node's id, name, zone and first port. A node that the members file lists keeps them."""
        plan = self._plan
        for node in members.nodes:
            if (node.ip, node.agent_port) == (plan.host, plan.agent_port):
                return node.id, node.name, node.zone, node.ports["object"]
        return self._identity.fingerprint[:_NODE_ID_DIGITS], *name_and_zone(plan.host, members), plan.cluster.base_port
