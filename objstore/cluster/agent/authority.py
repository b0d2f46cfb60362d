"""Keeps the keys of self-signed authorities (cluster/local/self_signed.py) on the coordinator, which signs for all.

    POST /v1/certificates        {"key": hex of the public point, "names": "a b", "authority": PEM, "may_switch": true}
                                 {"certificates": the PEM of the authority and of its certificates, or ""}
    PUT  /v1/authority           {"keys": the PEM of keys and their certificates}
    POST /v1/authority/release   makes the receiver send its keys to the coordinator now

Any other node that finds such a key in its directory sends it to the coordinator, and deletes it when that has stored
it. This one rule covers a handover, an upgrade, a restored directory and a lost coordinator that returns.
"""

import json
import logging
from datetime import UTC, datetime
from functools import partial

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from objstore.cluster.agent.rpc import REQUEST_TIMEOUT_S, ROUND_S, AgentRpc, peer_of
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local import self_signed
from objstore.cluster.local.self_signed import SelfSignedFiles, SigningRequest
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.state.membership import Membership
from objstore.cluster.strict_json import BadFields, Fields
from objstore.cluster.trust.channel import AgentPeer
from objstore.core.errors import DomainError
from objstore.runtime.clock import Clock
from objstore.runtime.config.inifile import DEFAULT, read_ini
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

BODY_MAX = 1 << 18
_RESPONSE_MAX = 16 * BODY_MAX
"""Each of about a dozen certificates has all names of the request."""
_RENEWAL_INTERVAL_S = 60.0
_log = logging.getLogger("objstore.agent")


def request_certificates(calls: AgentRpc, coordinator: AgentPeer, request: SigningRequest) -> str:
    """A Signer, once it has its first two arguments. Raises DomainError."""
    point = request.key.public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)
    fields = {"key": point.hex(), "names": " ".join(request.names), "authority": request.authority}
    body = json.dumps({**fields, "may_switch": request.may_switch}).encode()
    response = calls.body_of(coordinator, "POST", "/v1/certificates", body, timeout_s=ROUND_S, answer_max=_RESPONSE_MAX)
    return Fields.parse(response, f"{coordinator}: response").long_text("certificates", _RESPONSE_MAX)


class AuthorityCustody:
    """Both sides of the requests, for one agent. The methods raise DomainError, ConfigError or OSError."""

    def __init__(
        self, directory: ClusterDirectory, membership: Membership, calls: AgentRpc, fs: Fs, clock: Clock
    ) -> None:
        self._directory = directory
        self._files = SelfSignedFiles.in_etc(directory.etc)
        self._membership = membership
        self._calls = calls
        self._fs = fs
        self._clock = clock
        self._renew_at_s = 0.0

    # The coordinator

    def sign(self, body: bytes) -> bytes:
        self._membership.require_coordinator()
        request = _request_of(Fields.parse(body, "body"))
        if certificates := self_signed.sign(self._files, request, self._now(), self._fs):
            _log.info("certificates signed names=%s", ",".join(request.names))
        return json.dumps({"certificates": certificates}).encode()

    def receive(self, body: bytes) -> bytes:
        self._membership.require_coordinator()
        self_signed.add_authorities(self._files, Fields.parse(body, "body").long_text("keys", BODY_MAX), self._fs)
        return b""

    def collect(self, previous: ClusterMember, *, is_lost: bool) -> str:
        """Takes the keys from the previous coordinator. Returns the end of a message if one is missing, or ""."""
        if not is_lost:
            try:
                self._calls.body_of(peer_of(previous), "POST", "/v1/authority/release", timeout_s=REQUEST_TIMEOUT_S)
            except DomainError as error:
                return f"; keep {previous.name} running, because it may still have a certificate authority ({error})"
        if self_signed.lacks_authority_key(self._files):
            return (
                "; it lacks the key of the certificate authority, so the nodes keep their certificates, but clients "
                "must also trust the ca.crt of any node that joins"
            )
        return ""

    # Every node

    def follow(self) -> None:
        """Renews this node's certificate now and then, and gives up any key that it may not have."""
        if not self._membership.is_coordinator and self._files.authority_keys():
            self.release(b"")
        elif self._clock.monotonic() >= self._renew_at_s:
            self._renew_at_s = self._clock.monotonic() + _RENEWAL_INTERVAL_S
            self._renew()

    def release(self, _: bytes) -> bytes:
        if not self._membership.is_coordinator and self._files.authority_keys():
            self._renew()  # Releases before 0.7 have signed no certificates in advance.
            self_signed.give_up_authorities(self._files, self._send_keys, self._fs)
            _log.info("moved the key of the certificate authority to node=%s", self._membership.members.holding.name)
        return b""

    def _send_keys(self, keys: str) -> None:
        body = json.dumps({"keys": keys}).encode()
        self._calls.body_of(peer_of(self._membership.members.holding), "PUT", "/v1/authority", body, timeout_s=ROUND_S)

    def _renew(self) -> None:
        if not (presence.exists(self._files.names) and self._directory.has_proxy):
            return
        settings, members = read_ini(self._directory.proxy_conf).pairs(DEFAULT), self._membership.members
        if self._files.is_used_as(settings.get("cert_file", "")):
            remote = partial(request_certificates, self._calls, peer_of(members.holding))
            signer = None if members.holder == self._membership.node_id else remote
            self_signed.renew(self._files, settings.get("bind_ip", ""), self._now(), self._fs, signer)

    def _now(self) -> datetime:
        return datetime.fromtimestamp(self._clock.now().seconds, UTC)


def _request_of(fields: Fields) -> SigningRequest:
    """Raises BadFields."""
    try:
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), bytes.fromhex(fields.text("key", 256)))
        names = tuple(map(self_signed.normalized_name, fields.text("names", BODY_MAX).split()))
    except ValueError:
        raise BadFields("body: expected a public key of the curve P-256, and host names or addresses") from None
    return SigningRequest(key, names, fields.long_text("authority", BODY_MAX), fields.truth("may_switch"))
