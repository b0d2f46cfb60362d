"""The steps of `objstore join`, which adds this machine and its drives to a cluster as a node.

1. The drives, addresses and ports are checked. Nothing has been sent yet.
2. The token is presented over TLS that is pinned to the fingerprint in the token. The cluster's secrets are received
   and stored in DIR/.join (mode 0700), together with the new node's identity.
3. The drives are checked against the secrets. Data of another cluster is refused.
4. On a request signed with the cluster key, the coordinator adds the node to the members and the rings.
5. The rings are fetched, and DIR/.join is renamed to DIR/etc.

Nothing is stored before step 2. That step uses up the token, but running the same command again resumes from DIR/.join
without one, and the coordinator does nothing twice. If the cluster key is replaced between steps 2 and 4, the stored
secrets are no longer valid. The same command with a new token then fetches them again for the same node.
"""

import io
import ipaddress
import json
import os
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path

from objstore.backend.consistency.sync_state import mark_stale
from objstore.cluster.agent.admission import Applicant
from objstore.cluster.agent.authority import request_certificates
from objstore.cluster.agent.join_draft import DRAFT, STATE, JoinState, load_state, save_state, shared_and_members
from objstore.cluster.agent.rpc import PLAN_S, AgentRefused, AgentRpc, error_of_response
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.local import self_signed
from objstore.cluster.local.self_signed import SelfSignedFiles
from objstore.cluster.setup import drive_weights, node_layout
from objstore.cluster.setup.drives import NodeDrives, check_data, check_unused
from objstore.cluster.setup.first_node import AGENT_PORT, new_id
from objstore.cluster.setup.init import PROXY_WORKERS, InitError, check_directory, free_port
from objstore.cluster.setup.node_layout import ProxyListener, SharedSecrets
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.state.ring_manifest import RingSet
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust import certificate
from objstore.cluster.trust.channel import AgentPeer, exchange
from objstore.cluster.trust.cluster_key import KEY_FILE, TEXT_MAX
from objstore.cluster.trust.cluster_key import parse as parse_key
from objstore.cluster.trust.join_token import Token
from objstore.http.status import HTTPStatus, is_success
from objstore.ring.formats.ring_file import read as read_ring
from objstore.ring.identity.drive_label import DriveLabel, remove_labels
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address, is_free

_JOIN_S = 30.0
_RESPONSE_BYTES_MAX = 8 << 20


@dataclass(frozen=True, slots=True)
class JoinPlan:
    """The options of a join.

    zone: The node's zone. "" selects one of its own.
    ip: The node's address or host name. "" selects the local address from which the coordinator is reached.
    name: The node's name. "" selects the next free one.
    proxy_ip: The proxy's address. "" selects the node's.
    proxy_port: The proxy's port. 0 selects a free port, and None means no proxy.
    weight: The weight of each drive. None applies the cluster's rule.
    tls_files: As in ProxyListener.
    """

    host: str
    port: int
    zone: str
    drives: NodeDrives
    ip: str = ""
    name: str = ""
    agent_port: int = AGENT_PORT
    base_port: int = 6200
    proxy_ip: str = ""
    proxy_port: int | None = 8080
    proxy_workers: str = PROXY_WORKERS
    weight: int | None = None
    tls_files: tuple[str, str] | None = None


class JoinError(InitError):
    """The machine has not joined the cluster. The message gives the next step."""


class TokenRejected(JoinError):
    """The coordinator has refused the token for good."""


class KeyReplaced(JoinError):
    """The cluster key that was received for the token is no longer accepted."""


def join(
    directory: ClusterDirectory,
    plan: JoinPlan,
    token: Token | None,
    fs: Fs,
    say: Callable[[str], None],
    check: Callable[[SharedSecrets], None] = lambda shared: None,
) -> ClusterMember:
    """Joins this machine to a cluster and returns its entry in the members.

    token: The join token. None resumes an interrupted join.
    say: Receives progress messages, one line at a time.
    check: Raises an error if the node could not start with the cluster's secrets. The cluster is still unchanged.

    Raises JoinError, DriveError, MembersError or ChannelError.
    """
    assert not directory.exists, "never overwrite a cluster"
    check_directory(directory.root, fs)
    if plan.zone:
        members_file.checked_zone(plan.zone)
    draft = directory.root / DRAFT
    state = load_state(draft)
    if state is None:
        state = _begin(draft, plan, token, fs)
        say("received the cluster's secrets")
    else:
        say("resuming the interrupted join; no token is needed")
        state = _with_current_address(state, plan)
    check(state.shared)
    write = JoinSteps(directory, draft, plan, state, fs)
    try:
        node, members = write.admitted()
    except KeyReplaced:
        if token is None or token.id == state.token_id:
            raise
        state = _renew(draft, plan, token, state, fs)
        say("the cluster key was replaced after the join began; received the secrets again")
        write = JoinSteps(directory, draft, plan, state, fs)
        node, members = write.admitted()
    say(f"joined as node {node.name} in zone {node.zone}, with drive weights {_shown(write.weights)}")
    write.write_files(node, members, write.coordinator_rings())
    write.commit()
    if state.shared.is_https and plan.tls_files is None and plan.proxy_port is not None:
        say(_https_note(directory, state.shared))
    return node


def other_authority_warning(directory: ClusterDirectory, shared: SharedSecrets) -> str:
    """Returns a message if the new node's certificate is not from the cluster's authority, or "". Raises OSError."""
    files = SelfSignedFiles.in_etc(directory.etc)
    if not (shared.authority and presence.exists(files.names)) or self_signed.shared_files(files) == shared.authority:
        return ""
    return f"the key of the cluster's certificate authority is lost, so clients must also trust {files.authority}"


def _https_note(directory: ClusterDirectory, shared: SharedSecrets) -> str:
    if shared.authority:
        same = "this node serves HTTPS like the cluster, and clients that trust the cluster's ca.crt accept it"
        return other_authority_warning(directory, shared) or same
    return (
        "this node serves HTTPS like the cluster, but with a self-signed certificate, for which clients must trust "
        f"{SelfSignedFiles.in_etc(directory.etc).authority}; to use your own, restart it with --tls-cert and --tls-key"
    )


def _shown(weights: dict[str, int]) -> str:
    return ", ".join(f"{weight} ({name})" for name, weight in weights.items())


def _begin(draft: Path, plan: JoinPlan, token: Token | None, fs: Fs) -> JoinState:
    if token is None:
        raise JoinError(
            "--token is missing; create one on a node of the cluster with: objstore node token --cluster DIR"
        )
    peer = AgentPeer(plan.host, plan.port, token.fingerprint)
    ip = plan.ip or _address_towards(peer)
    _require_local(ip, plan)
    first_port = node_layout.free_ports(ip, plan.base_port)
    node_id, identity = new_id(), certificate.new()
    shared, members = redeem_token(peer, token, node_id)
    state = JoinState(node_id, ip, first_port, shared, members, identity, token.id)
    shutil.rmtree(draft, ignore_errors=True)
    save_state(draft, state, fs)
    return state


def _with_current_address(state: JoinState, plan: JoinPlan) -> JoinState:
    """Follows another --ip, or a machine that has moved. The coordinator refuses that if it has admitted the node."""
    if plan.ip == state.ip or (not plan.ip and is_free((state.ip, plan.agent_port))):
        return state
    ip = plan.ip or _address_towards(AgentPeer(plan.host, plan.port, _coordinator_in(state, plan).fingerprint))
    _require_local(ip, plan)
    return replace(state, ip=ip)


def _coordinator_in(state: JoinState, plan: JoinPlan) -> ClusterMember:
    """In a resumed join, the user may name another node than the one that issued the token."""
    named = (node for node in state.members.nodes if (node.ip, node.agent_port) == (plan.host, plan.port))
    return next(named, state.members.holding)


def _renew(draft: Path, plan: JoinPlan, token: Token, state: JoinState, fs: Fs) -> JoinState:
    """Fetches the secrets again with another token. The node keeps its identity, which the coordinator may know
    already."""
    shared, members = redeem_token(AgentPeer(plan.host, plan.port, token.fingerprint), token, state.node_id)
    renewed = replace(state, shared=shared, members=members, token_id=token.id)
    save_state(draft, renewed, fs)
    return renewed


def _address_towards(peer: AgentPeer) -> str:
    """Returns the local address of a connection to the coordinator."""
    response = exchange(peer, "GET", "/healthcheck", {}, b"", timeout_s=_JOIN_S)
    return str(ipaddress.ip_address(response.local_ip.partition("%")[0]))


def _require_local(ip: str, plan: JoinPlan) -> None:
    """Raises JoinError."""
    if not is_free((ip, plan.agent_port)):
        raise JoinError(
            f"{format_address((ip, plan.agent_port))}: the address is in use or does not belong to this machine; "
            "choose "
            "another with --ip or --agent-port"
        )
    if plan.proxy_port:
        address = (plan.proxy_ip or ip, plan.proxy_port)
        if not is_free(address):
            raise JoinError(
                f"{format_address(address)}: the address is in use; "
                "choose another port for the proxy with --port, or use "
                "--no-proxy"
            )


def redeem_token(peer: AgentPeer, token: Token, node_id: str) -> tuple[SharedSecrets, Members]:
    """Exchanges a token for the cluster's secrets. Raises JoinError or ChannelError."""
    # Releases up to 0.6 compare no protocol number. They expect the field "id", and so do not use up the token.
    body = json.dumps({"token": token.id, "secret": token.secret, "node": node_id}).encode()
    response = exchange(peer, "POST", "/v1/join", {}, body, timeout_s=_JOIN_S, answer_max=_RESPONSE_BYTES_MAX)
    if not is_success(response.status):
        kind = TokenRejected if response.status == HTTPStatus.FORBIDDEN else JoinError
        raise kind(str(error_of_response(peer, response)))
    try:
        return shared_and_members(Fields.parse(response.body, f"{peer}: response"))
    except BadFields as error:
        raise JoinError(
            f"{error}; the token has been used; create another with: objstore node token --cluster DIR"
        ) from None


class JoinSteps:
    """Steps 3 to 5 of a join."""

    def __init__(self, directory: ClusterDirectory, draft: Path, plan: JoinPlan, state: JoinState, fs: Fs) -> None:
        self._directory = directory
        self._draft = draft
        self._plan = plan
        self._state = state
        self._fs = fs
        self._key = parse_key(state.shared.key, "key")
        self._signing = self._key.signing
        self._calls = AgentRpc(lambda: self._signing, state.node_id)

    @property
    def _coordinator(self) -> AgentPeer:
        """The coordinator, at the address that the user gave, because the one in the members file may be unreachable
        from here."""
        return AgentPeer(self._plan.host, self._plan.port, _coordinator_in(self._state, self._plan).fingerprint)

    @property
    def weights(self) -> dict[str, int]:
        """Raises OSError."""
        is_by_size = self._state.members.weights_by_size
        weights = drive_weights.weights_of(self._plan.drives.paths, self._plan.weight, is_by_size=is_by_size)
        return {name: int(weight) for name, weight in weights.items()}

    def check_drives(self) -> None:
        """Starts the draft afresh with the cluster's secrets, and checks the drives against them. Raises DriveError."""
        self._clear()
        node_layout.write_shared(self._draft, self._state.shared)
        check_data(self._plan.drives, load_cluster(self._draft).secrets)

    def admitted(self, replaces: str = "") -> tuple[ClusterMember, Members]:
        """Runs steps 3 and 4. Applicant describes `replaces`."""
        self.check_drives()
        state, plan = self._state, self._plan
        for drive in plan.drives.paths:
            check_unused(drive, self._is_in_use)
        applicant = Applicant(
            state.node_id,
            plan.name,
            plan.zone,
            state.ip,
            plan.agent_port,
            state.identity.fingerprint,
            {kind: state.first_port + offset for offset, kind in enumerate(STORAGE_KINDS)},
            self.weights,
            replaces,
        )
        body = self._with_any_key(
            lambda: self._calls.body_of(self._coordinator, "POST", "/v1/nodes", applicant.to_json(), timeout_s=PLAN_S)
        )
        fields = Fields.parse(body, f"{self._coordinator}: response")
        self._adopt_key(fields)
        members = members_file.parse(fields.long_text("members", members_file.BYTES_MAX).encode())
        node = members.by_id(state.node_id)
        if node is None:
            raise JoinError(f"{self._coordinator}: did not add this node to the members; run the same command again")
        return node, members

    def _is_in_use(self, label: DriveLabel) -> bool:
        # A resumed join may have put this node's own drives into the rings already.
        others = [node for node in self._state.members.nodes if node.id != self._state.node_id]
        addresses = {format_address((node.ip, port)) for node in others for port in node.ports.values()}
        return label.addresses[0] in addresses and label.place in self._places_in_rings

    @cached_property
    def _places_in_rings(self) -> set[str]:
        rings = self._with_any_key(lambda: self._calls.rings(self._coordinator))
        devices = [device for _, data in rings.files.values() for device in read_ring(io.BytesIO(data)).devices]
        return {
            f"{format_address((device.ip, device.port))}/{device.device}" for device in devices if device is not None
        }

    def _with_any_key[T](self, call: Callable[[], T]) -> T:
        """Calls the coordinator with each accepted key in turn, because a rotation may be in progress. Raises
        KeyReplaced."""
        for key in self._key.accepted:
            self._signing = key
            try:
                return call()
            except AgentRefused as error:
                if error.status != HTTPStatus.FORBIDDEN:
                    raise
        raise KeyReplaced(
            "the cluster key was replaced after this join began, as by a removal, so the stored secrets "
            "are no longer valid; create a new token with objstore node token --cluster DIR on a node of the "
            "cluster, and run the same command with it"
        )

    def _adopt_key(self, fields: Fields) -> None:
        """Stores the current cluster key from the response. The coordinator cannot push it to a node that is not
        running yet."""
        key = parse_key(fields.long_text("key", TEXT_MAX), "key")
        if key.version > self._key.version:
            self._fs.replace_file(str(self._draft / KEY_FILE), f"{key.text()}\n".encode(), 0o600)
            self._key, self._signing = key, key.signing

    def coordinator_rings(self) -> RingSet:
        return self._calls.rings(self._coordinator)

    def write_files(self, node: ClusterMember, members: Members, rings: RingSet, *, is_stale: bool = True) -> None:
        """Completes the draft. `is_stale` is false only for drives that have been in the rings from the beginning and
        have never been used."""
        draft, state, plan = self._draft, self._state, self._plan
        for drive in plan.drives.paths if is_stale else ():
            remove_labels(self._fs, drive)
            mark_stale(self._fs, drive)
        InstalledRings(draft, self._fs).install(rings)
        node_layout.write_identity(draft, state.identity)
        node_layout.write_node(draft, node, members, plan.drives)
        if plan.proxy_port is not None:
            ip = plan.proxy_ip or node.ip
            proxy = ProxyListener(ip, plan.proxy_port or free_port(ip), plan.proxy_workers, plan.tls_files)
            signer = partial(request_certificates, self._calls, self._coordinator)
            node_layout.write_proxy(draft, proxy, state.shared, None if members.holder == node.id else signer)
        members_file.write(draft, members, self._fs)

    def commit(self) -> None:
        """Renames the draft to DIR/etc."""
        self._draft.chmod(0o755)
        self._fs.rename_durable(str(self._draft), str(self._directory.etc))
        # Remove the state last, because an interrupted join cannot resume without it.
        self._fs.unlink(str(self._directory.etc / STATE))

    def _clear(self) -> None:
        """Removes the files of an earlier attempt, except for its state."""
        for entry in os.scandir(self._draft):
            if entry.is_dir(follow_symlinks=False):
                shutil.rmtree(entry.path)
            elif entry.name != STATE:
                os.unlink(entry.path)
