"""The server side of greeting.py. It runs alone while a node has no cluster, and in front of the agent afterwards."""

import json
import logging
import math
import time
from collections.abc import Callable, Iterable
from typing import cast

from objstore.cluster.agent.app import ThreadRunner, response_of_error
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.greeting import (
    PROOF,
    TARGET,
    BusyPeer,
    MemberPeer,
    ReportedState,
    SecretsRequest,
    encode_state,
    greet,
)
from objstore.cluster.formation.secret import PeerKey, is_same_proof
from objstore.cluster.setup.node_layout import read_shared_secrets
from objstore.cluster.state.members import MembersError
from objstore.cluster.state.membership import Membership
from objstore.cluster.strict_json import Fields
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import management
from objstore.http.wsgi.environ import RAW_TARGET, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.management import read_body, request_of, response_of
from objstore.http.wsgi.response import JSON

_BODY_BYTES_MAX = 4096
_LOG_EVERY_S = 60.0
_log = logging.getLogger("objstore.agent")


class PeerEndpoint:
    """A WSGI application that reports this node's state to callers that have the key.

    host, fingerprint: This node's entry in the list of peers, and the fingerprint of its certificate.
    state: Returns the state. Its argument is the caller's request for the cluster's secrets, if there is one.
    agent: Receives all other requests, or is None while the node has no cluster.
    """

    def __init__(
        self,
        key: PeerKey,
        host: str,
        fingerprint: str,
        state: Callable[[SecretsRequest | None], ReportedState],
        in_thread: ThreadRunner = lambda call: call(),
        agent: WSGIApp | None = None,
    ) -> None:
        self._key = key
        self._host = host
        self._fingerprint = fingerprint
        self._state = state
        self._in_thread = in_thread
        self._agent = agent
        self._logged_s = -math.inf

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        is_greeting = (environ["REQUEST_METHOD"], environ[RAW_TARGET]) == ("POST", TARGET)
        if not is_greeting and self._agent is not None:
            return self._agent(environ, start_response)
        request = request_of(environ)
        try:
            if is_greeting:
                response = self._respond(request)
            else:
                response = _refusal(HTTPStatus.SERVICE_UNAVAILABLE, "the node has not joined the cluster yet")
        except Exception as error:  # The request boundary.
            response = response_of_error(error, request)
        return cast(Iterable[bytes], response(environ, start_response))  # WebOb has no type annotations.

    def _respond(self, request: management.Request) -> management.Response:
        body = read_body(request, _BODY_BYTES_MAX)
        proof = self._key.request_proof(self._fingerprint, body)
        if not is_same_proof(proof, request.headers.get(PROOF, "")):
            self._log_refusal(request.remote_addr)
            return _refusal(HTTPStatus.FORBIDDEN, "the request does not prove the cluster secret")
        fields = Fields.parse(body, "body")
        if fields.text("to") != self._host:
            return _refusal(HTTPStatus.CONFLICT, f"the name resolves to the address of {self._host}")
        wanted = None
        if fields.truth("wants_secrets"):
            wanted = SecretsRequest(fields.text("from"), self._host, fields.hexadecimal("nonce", 16))
            _log.info("a peer requested the cluster's secrets address=%s", request.remote_addr)
        state = self._in_thread(lambda: encode_state(self._state(wanted)))
        return response_of(HTTPStatus.OK, {"Content-Type": JSON, PROOF: self._key.response_proof(proof, state)}, state)

    def _log_refusal(self, address: str | None) -> None:
        if time.monotonic() - self._logged_s >= _LOG_EVERY_S:
            self._logged_s = time.monotonic()
            _log.warning("refused a peer that has a different OBJSTORE_CLUSTER_SECRET address=%s", address)


def member_state(
    directory: ClusterDirectory, membership: Membership, key: PeerKey, request: SecretsRequest | None
) -> MemberPeer:
    """Returns the state of a node that belongs to a cluster. Raises MembersError, OSError or ConfigError."""
    if request is None:
        return MemberPeer(membership.members)
    if membership.me is None:
        raise MembersError("this node is no longer a member of the cluster")
    # The secrets are read first, so that the members show any removal that has caused their key.
    shared, members = read_shared_secrets(directory.etc, directory.proxy_conf), membership.members
    if members.key_generation:
        caller = next((node for node in members.nodes if node.ip == request.caller), None)
        if caller is None:
            raise MembersError("a node has been removed from this cluster, so a new one needs a join token")
        if greet(caller.ip, caller.agent_port, key) != BusyPeer(request.claim):
            raise MembersError(f"the node at the address of {caller.ip} has not confirmed the request for the secrets")
    return MemberPeer(members, shared)


def _refusal(status: int, text: str) -> management.Response:
    return response_of(status, {"Content-Type": JSON}, json.dumps({"error": text}).encode())
