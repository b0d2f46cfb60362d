"""The request with which a node that has no cluster asks a peer for its state, and the responses.

    POST /v1/peers      {"to": the host that was dialled, "nonce": 32 hex, "wants_secrets": false}
                        with "wants_secrets" also "from": the caller's host

    {"state": "empty", "peers": "a,b,c", "applicant": {…}, "used_drive": ""}      the peer has no cluster either
    {"state": "busy", "claim": ""}                                                it is founding or joining one
    {"state": "member", "members": the members file, "shared": {…}}               "shared" only with wants_secrets

The request goes to the agent's port. Both directions carry X-Objstore-Peer-Proof (secret.py).

A removed node still has the secret, so after a removal the cluster's secrets go only to the address of a member. The
receiver greets that address in turn, and expects the claim of this very request in the response.
"""

import hashlib
import json
import secrets
import socket
from dataclasses import asdict, dataclass, field

from objstore.cluster.agent.admission import Applicant, applicant_of
from objstore.cluster.formation.peer_list import PEERS_MAX
from objstore.cluster.formation.secret import PeerKey, is_same_proof
from objstore.cluster.setup.node_layout import SharedSecrets, shared_of
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import Members
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust import certificate
from objstore.cluster.trust.channel import AgentPeer, exchange
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus

TARGET = "/v1/peers"
PROOF = "x-objstore-peer-proof"
TIMEOUT_S = 5.0
_RESPONSE_BYTES_MAX = 8 << 20


@dataclass(frozen=True, slots=True)
class EmptyPeer:
    """A peer that has no cluster.

    peers: Its list of peers.
    applicant: Its identity and drives, from which the founder builds the members file and the rings.
    used_drive: A drive of the peer that some cluster has used, or "".
    """

    peers: tuple[str, ...]
    applicant: Applicant
    used_drive: str


@dataclass(frozen=True, slots=True)
class BusyPeer:
    """A peer that is founding or joining a cluster at this moment. `claim` is that of its SecretsRequest."""

    claim: str = ""


@dataclass(frozen=True, slots=True)
class SecretsRequest:
    """The request of the peer `caller` for the cluster's secrets, to the member `receiver`."""

    caller: str
    receiver: str
    nonce: str = field(default_factory=lambda: secrets.token_hex(16), repr=False)

    @property
    def claim(self) -> str:
        """Anyone with the secret can read it, but cannot derive the request or send one to another receiver."""
        return hashlib.sha256(f"{self.receiver}\n{self.nonce}".encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class MemberPeer:
    """A peer that belongs to a cluster."""

    members: Members
    shared: SharedSecrets | None = None


@dataclass(frozen=True, slots=True)
class UnknownPeer:
    """A peer whose state is unknown. `reason` is a message that names the peer."""

    reason: str
    has_other_secret: bool = False


ReportedState = EmptyPeer | BusyPeer | MemberPeer
PeerState = ReportedState | UnknownPeer


def encode_state(state: ReportedState) -> bytes:
    fields: dict[str, object] = {"state": "busy"}
    if isinstance(state, BusyPeer):
        fields["claim"] = state.claim
    elif isinstance(state, EmptyPeer):
        applicant = asdict(state.applicant)
        fields = {"state": "empty", "peers": ",".join(state.peers), "applicant": applicant}
        fields["used_drive"] = state.used_drive
    elif isinstance(state, MemberPeer):
        fields = {"state": "member", "members": state.members.to_json().decode()}
        if state.shared is not None:
            fields["shared"] = asdict(state.shared)
    return json.dumps(fields).encode()


def parse_state(body: bytes) -> ReportedState:
    """Raises BadFields or MembersError."""
    fields = Fields.parse(body, "response")
    match fields.text("state"):
        case "empty":
            peers = tuple(fields.text("peers", 256 * PEERS_MAX).split(","))
            return EmptyPeer(peers, applicant_of(fields.object("applicant")), fields.text("used_drive", 4096))
        case "member":
            members = members_file.parse(fields.long_text("members", members_file.BYTES_MAX).encode())
            return MemberPeer(members, shared_of(fields.object("shared")) if "shared" in fields else None)
        case _:
            return BusyPeer(fields.text("claim", 64))


def greet(host: str, port: int, key: PeerKey, request: SecretsRequest | None = None) -> PeerState:
    """Returns the state of a peer. Every failure is returned as an UnknownPeer."""
    try:
        return _greet(AgentPeer(host, port, _presented_fingerprint(host, port)), key, request)
    except socket.gaierror:
        return UnknownPeer(f"{host} does not resolve")
    except OSError as error:
        return UnknownPeer(f"{host} does not respond on port {port} ({error.strerror or error})")
    except DomainError as error:
        return UnknownPeer(f"{host} did not report its state ({error})")


def _greet(peer: AgentPeer, key: PeerKey, request: SecretsRequest | None) -> PeerState:
    fields = {"to": peer.ip, "nonce": secrets.token_hex(16), "wants_secrets": request is not None}
    body = json.dumps(fields | ({"from": request.caller, "nonce": request.nonce} if request else {})).encode()
    proof = key.request_proof(peer.fingerprint, body)
    response = exchange(peer, "POST", TARGET, {PROOF: proof}, body, timeout_s=TIMEOUT_S, answer_max=_RESPONSE_BYTES_MAX)
    if response.status == HTTPStatus.FORBIDDEN:
        reason = f"{peer.ip} has a different OBJSTORE_CLUSTER_SECRET; give every node the same secret"
        return UnknownPeer(reason, has_other_secret=True)
    if response.status == HTTPStatus.UNAUTHORIZED:
        return UnknownPeer(f"{peer.ip} is a node that was started without --peers")
    if response.status != HTTPStatus.OK:
        return UnknownPeer(f"{peer.ip}: {Fields.parse(response.body, 'response').text('error', 4096)}")
    if not is_same_proof(key.response_proof(proof, response.body), response.headers.get(PROOF, "")):
        return UnknownPeer(f"{peer.ip} responded without proving that it has OBJSTORE_CLUSTER_SECRET")
    return parse_state(response.body)


def _presented_fingerprint(host: str, port: int) -> str:
    """Returns the fingerprint of whichever server listens at an address. Raises OSError."""
    with (
        socket.create_connection((host, port), TIMEOUT_S) as plain,
        certificate.client_context().wrap_socket(plain) as secure,
    ):
        return certificate.fingerprint_of(secure.getpeercert(binary_form=True) or b"")
