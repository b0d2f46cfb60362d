"""The request with which a member that has missed a rotation fetches the cluster key from any other member.

The old key cannot authenticate it, because a removed node has that too. The caller instead signs the fingerprint of the
receiver with the key of its own certificate, which the members file pins. Only that receiver sees the signature.

    POST /v1/key/fetch    {"certificate": PEM, "signature": hex, "generation": 1, "phase": 3}
    {}                                        the receiver has no later key
    {"members": the members file, "key": …}

Every node stores a members file before the key that came with it. A node that has a new key therefore knows of the
removal that caused it, and does not pass it to the removed node.
"""

from __future__ import annotations

import json
import logging
import random
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from objstore.cluster.agent.rpc import error_of_response, peer_of
from objstore.cluster.fan_out import call_each
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import ClusterMember, Members
from objstore.cluster.state.membership import Membership
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust import certificate
from objstore.cluster.trust.channel import exchange
from objstore.cluster.trust.cluster_key import TEXT_MAX, ClusterKey, ClusterKeyStore
from objstore.cluster.trust.cluster_key import parse as parse_key
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus, is_success

TARGET = "/v1/key/fetch"
TIMEOUT_S = 2.0
"""It delays the start of a node whose peers are switched off."""
_ASKED_MAX = 5
_PEM_MAX = 2048
_log = logging.getLogger("objstore.agent")


class NotAMember(DomainError):
    """The caller has not proved a certificate that the members file has."""


class _Offer(NamedTuple):
    members: Members
    key: ClusterKey


class KeyCatchUp:
    """Both sides of the request, for one node."""

    def __init__(self, etc: Path, membership: Membership, keys: ClusterKeyStore) -> None:
        self._etc = etc
        self._membership = membership
        self._keys = keys

    def respond(self, body: bytes) -> bytes:
        """Raises NotAMember or BadFields."""
        fields = Fields.parse(body, "body")
        # The key is read first, so that the members are at least as recent.
        key, members, me = self._keys.current, self._membership.members, self._membership.me
        proof = fields.long_text("certificate", _PEM_MAX), fields.text("signature", 256)
        if me is None or members.by_fingerprint(certificate.signer_of(*proof, _challenge(me))) is None:
            raise NotAMember("the caller is not a member of the cluster")
        if key.version <= (fields.number("generation"), fields.number("phase")):
            return b"{}"
        return json.dumps({"members": members.to_json().decode(), "key": key.text()}).encode()

    def fetch(self, candidates: Sequence[ClusterMember] = ()) -> bool:
        """Asks the coordinator and some other members, and returns whether it has stored a later key.

        candidates: The other members to choose from, instead of all.
        Raises NotAMember if the coordinator has removed this node, and DomainError or OSError for a key that cannot be
        stored.
        """
        members, own_id = self._membership.members, self._membership.node_id
        others = [node for node in candidates or members.nodes if node.id not in (own_id, members.holder)]
        asked = {node.id: node for node in (members.holding, *random.sample(others, min(len(others), _ASKED_MAX)))}
        asked.pop(own_id, None)
        responses = call_each(lambda node_id: self._ask(asked[node_id]), asked, 2 * TIMEOUT_S)
        offers = [each for each in responses.values() if isinstance(each, _Offer)]
        # A node that was removed meanwhile may be among the others, so the coordinator takes precedence.
        match responses.get(members.holder):
            case _Offer() as offer:
                return self._adopt(offer)
            case NotAMember() if not offers:
                raise NotAMember(
                    f"according to {members.holding.name}, this node has been removed from the cluster; stop it"
                )
        return bool(offers) and self._adopt(max(offers, key=lambda each: each.key.version))

    def _ask(self, node: ClusterMember) -> _Offer | Exception | None:
        peer, key = peer_of(node), self._keys.current
        try:
            own, signature = certificate.sign(self._etc, _challenge(node))
            request = {"certificate": own, "signature": signature, "generation": key.generation, "phase": key.phase}
            body, answer_max = json.dumps(request).encode(), 2 * members_file.BYTES_MAX
            response = exchange(peer, "POST", TARGET, {}, body, timeout_s=TIMEOUT_S, answer_max=answer_max)
            if not is_success(response.status):
                return NotAMember() if response.status == HTTPStatus.FORBIDDEN else error_of_response(peer, response)
            if "key" not in (fields := Fields.parse(response.body, f"{peer}: key")):
                return None
            members = members_file.parse(fields.long_text("members", members_file.BYTES_MAX).encode())
            return _Offer(members, parse_key(fields.long_text("key", TEXT_MAX), f"{peer}: key"))
        except DomainError as error:
            return error

    def _adopt(self, offer: _Offer) -> bool:
        if offer.members.term_and_version > self._membership.members.term_and_version:
            if offer.members.holder == self._membership.node_id and not self._membership.is_coordinator:
                return False  # A handover to this node was interrupted, and only its repetition brings the builders.
            self._membership.adopt(offer.members)
        if is_stored := self._keys.adopt(offer.key, may_skip=True):
            _log.info("cluster key: generation=%d fetched from another node", offer.key.generation)
        return is_stored


def _challenge(receiver: ClusterMember) -> bytes:
    return f"objstore key request\n{receiver.fingerprint}\n".encode()
