"""The request with which a member that has missed a rotation fetches the cluster key from any other member.

The old key cannot authenticate it, because a removed node has that too. The caller instead signs the fingerprint of the
receiver with the key of its own certificate, which the members file pins. Only that receiver sees the signature.

    POST /v1/key/fetch    {"node": id, "certificate": PEM, "signature": hex, "generation": 1, "phase": 3,
                           "removals": a digest of the removed nodes' ids}
    {}                                        the receiver has no later key, and knows the same removals
    {"members": the members file, "key": …}

Every node stores a members file before the key that came with it. A node that has a new key therefore knows of the
removal that caused it, and does not pass it to the removed node. A coordinator that has taken over without knowing of
a removal learns of it by the same request, and repeats it.
"""

import hashlib
import json
import logging
import random
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from objstore.cluster.agent.rpc import error_of_response, peer_of
from objstore.cluster.fan_out import call_each
from objstore.cluster.state import members as members_file
from objstore.cluster.state.members import ClusterMember, Members, MembersError
from objstore.cluster.state.membership import Membership
from objstore.cluster.strict_json import Fields
from objstore.cluster.trust import certificate
from objstore.cluster.trust.channel import exchange
from objstore.cluster.trust.cluster_key import TEXT_MAX, ClusterKey, ClusterKeyStore, KeyVersion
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


class RemovedMember(NotAMember):
    """The members file records the caller's removal."""


_REFUSALS: dict[int, Callable[[], Exception]] = {HTTPStatus.FORBIDDEN: NotAMember, HTTPStatus.GONE: RemovedMember}


class _Offer(NamedTuple):
    members: Members
    key: ClusterKey


class KeyCatchUp:
    """Both sides of the request, for one node.

    on_missed: Is called on a coordinator with the ids of the nodes whose removal it has missed.
    """

    def __init__(
        self,
        etc: Path,
        membership: Membership,
        keys: ClusterKeyStore,
        on_missed: Callable[[Sequence[str]], None] = lambda node_ids: None,
    ) -> None:
        self._etc = etc
        self._membership = membership
        self._keys = keys
        self._on_missed = on_missed

    def respond(self, body: bytes) -> bytes:
        """Raises NotAMember or BadFields."""
        fields = Fields.parse(body, "body")
        # The key is read first, so that the members are at least as recent.
        key, members, me = self._keys.current, self._membership.members, self._membership.me
        proof = fields.long_text("certificate", _PEM_MAX), fields.text("signature", 256)
        if me is None or members.by_fingerprint(certificate.signer_of(*proof, _challenge(me))) is None:
            kind = RemovedMember if fields.text("node") in members.removed else NotAMember
            raise kind("the caller is not a member of the cluster")
        is_current = key.version <= (fields.number("generation"), fields.number("phase"))
        if is_current and fields.text("removals") == _digest_of_removals(members):
            return b"{}"
        return json.dumps({"members": members.to_json().decode(), "key": key.text()}).encode()

    def fetch(self, candidates: Sequence[ClusterMember] = ()) -> bool:
        """Asks the coordinator and some other members, and returns whether it has stored a later key.

        candidates: The other members to choose from, instead of all.
        Raises NotAMember as require_membership() does, and DomainError or OSError for a key that cannot be stored.
        """
        offers = self._offers(candidates)
        # A node that was removed meanwhile may be among the others, so the coordinator takes precedence.
        if preferred := offers.get(self._membership.members.holder):
            return self._adopt(preferred)
        removed = {node_id for offer in offers.values() for node_id in offer.members.removed}
        trusted = [offer for node_id, offer in offers.items() if node_id not in removed]
        return bool(trusted) and self._adopt(max(trusted, key=self._rank))

    def require_membership(self) -> None:
        """Raises NotAMember if the coordinator does not know this node, or if any member knows of its removal."""
        self._offers(())

    def _offers(self, candidates: Sequence[ClusterMember]) -> dict[str, _Offer]:
        members, own_id = self._membership.members, self._membership.node_id
        others = [node for node in candidates or members.nodes if node.id not in (own_id, members.holder)]
        asked = {node.id: node for node in (members.holding, *random.sample(others, min(len(others), _ASKED_MAX)))}
        asked.pop(own_id, None)
        responses = call_each(lambda node_id: self._ask(asked[node_id]), asked, 2 * TIMEOUT_S)
        offers = {node_id: each for node_id, each in responses.items() if isinstance(each, _Offer)}
        for node in () if offers else asked.values():
            if isinstance(refusal := responses.get(node.id), NotAMember if node is members.holding else RemovedMember):
                raise type(refusal)(
                    f"according to {node.name}, this node has been removed from the cluster; stop it; to add it again, "
                    "empty its drives, delete its directory, and join with a token"
                )
        # A removed node may have declared itself the coordinator, and a member that missed the removal may follow it.
        return {node_id: each for node_id, each in offers.items() if each.members.holder not in members.removed}

    def _ask(self, node: ClusterMember) -> _Offer | Exception | None:
        peer, key = peer_of(node), self._keys.current
        try:
            own, signature = certificate.sign(self._etc, _challenge(node))
            proof = {"node": self._membership.node_id, "certificate": own, "signature": signature}
            removals = _digest_of_removals(self._membership.members)
            body = json.dumps({**proof, "generation": key.generation, "phase": key.phase, "removals": removals})
            answer_max = 2 * members_file.BYTES_MAX
            response = exchange(peer, "POST", TARGET, {}, body.encode(), timeout_s=TIMEOUT_S, answer_max=answer_max)
            if not is_success(response.status):
                return _REFUSALS.get(response.status, lambda: error_of_response(peer, response))()
            if "key" not in (fields := Fields.parse(response.body, f"{peer}: key")):
                return None
            members = members_file.parse(fields.long_text("members", members_file.BYTES_MAX).encode())
            return _Offer(members, parse_key(fields.long_text("key", TEXT_MAX), f"{peer}: key"))
        except DomainError as error:
            return error

    def _rank(self, offer: _Offer) -> tuple[int, KeyVersion]:
        return len(self._membership.members.missed_removals(offer.members)), offer.key.version

    def _adopt(self, offer: _Offer) -> bool:
        own, theirs = self._membership.members, offer.members
        if theirs.term_and_version > own.term_and_version:
            if theirs.holder == self._membership.node_id and not self._membership.is_coordinator:
                return False  # A handover to this node was interrupted, and only its repetition brings the builders.
            self._membership.adopt(theirs)
        elif missed := own.missed_removals(theirs):
            if own.holder in missed:
                raise MembersError(
                    f"this node follows {own.holding.name}, which became the ring coordinator after its removal; "
                    "stop both, remove this node on another member with --lost, and let it join again"
                )
            if self._membership.is_coordinator:
                self._on_missed(missed)
            return False  # This node would pass the key to a removed one.
        elif theirs.missed_removals(own):
            return False  # A removed node may have that key.
        if is_stored := self._keys.adopt(offer.key, may_skip=True):
            _log.info("cluster key: generation=%d fetched from another node", offer.key.generation)
        return is_stored


def _digest_of_removals(members: Members) -> str:
    return hashlib.sha256(" ".join(sorted(members.removed)).encode()).hexdigest()


def _challenge(receiver: ClusterMember) -> bytes:
    return f"objstore key request\n{receiver.fingerprint}\n".encode()
