"""The agent's WSGI application: authentication, limits on body sizes, and the mapping of errors to responses.

    GET  /healthcheck        any client; returns "OK"
    POST /v1/join            a client that presents a join token
    POST /v1/key/fetch       members, by their certificates (key_catch_up.py)
    everything else          members, by signature (cluster/trust/signature.py)

The signature is verified before any of the body is read. Bodies are JSON or packed rings (cluster/state/ring_pack.py).
An error response has a status and the body {"error": text}. The text never contains a secret.
"""

import json
import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from functools import partial
from typing import cast

from objstore.cluster.agent import authority, key_catch_up, rollback
from objstore.cluster.agent.admission import TooManyGuesses
from objstore.cluster.agent.rpc import CONFIG_MAX
from objstore.cluster.agent.service import Agent
from objstore.cluster.rebalance.coordinator import ForeignRing, VersionConflict
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.messages import encode_refusal
from objstore.cluster.state.membership import NotCoordinator
from objstore.cluster.state.ring_pack import BYTES_MAX
from objstore.cluster.trust.signature import NotSigned, UnknownKey, is_digest_of
from objstore.cluster.trust.token_store import TokenRefused
from objstore.core.errors import BadRequest, DomainError
from objstore.core.usage import PERIODS
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import management
from objstore.http.wsgi.environ import RAW_TARGET, Environ, StartResponse
from objstore.http.wsgi.errors import status_of
from objstore.http.wsgi.management import read_body, request_of, response_of
from objstore.http.wsgi.response import JSON, TEXT
from objstore.runtime.config.errors import ConfigError

_SMALL = 4096
_MEMBERS = 1 << 20
_CHANGE = 16 << 20
_OCTETS = "application/octet-stream"
_COUNTER = ("POST", rollback.TARGET)
"""Its date is not checked, because a machine that resumes from a snapshot has the snapshot's time."""
_log = logging.getLogger("objstore.agent")

ThreadRunner = Callable[[Callable[[], bytes]], bytes]
"""Runs a blocking call in a native thread, and returns its result or raises its exception."""


@dataclass(frozen=True, slots=True)
class _Route:
    """One route of the agent.

    call: The Agent method that handles the request.
    body_max: The maximum size of the request body in bytes.
    content_type: The content type of the response.
    """

    call: Callable[[Agent, bytes], bytes]
    body_max: int
    content_type: str = JSON


def _report(name: str, agent: Agent, body: bytes) -> bytes:
    return agent.report(name)


ROUTES = {
    ("POST", "/v1/nodes"): _Route(Agent.admit, 1 << 18),
    ("POST", "/v1/tokens"): _Route(Agent.new_token, _SMALL),
    ("POST", "/v1/plan"): _Route(Agent.plan, _CHANGE),
    ("POST", "/v1/apply"): _Route(Agent.apply, _CHANGE, _OCTETS),
    ("POST", "/v1/push"): _Route(Agent.push, _SMALL),
    ("POST", "/v1/steps"): _Route(Agent.pause, _SMALL),
    ("POST", "/v1/rotate"): _Route(Agent.rotate_key, _SMALL),
    ("PUT", "/v1/key"): _Route(Agent.adopt_key, _SMALL),
    ("POST", "/v1/certificates"): _Route(Agent.sign_certificates, authority.BODY_MAX),
    ("PUT", "/v1/authority"): _Route(lambda agent, body: agent.authority.receive(body), authority.BODY_MAX),
    ("POST", "/v1/authority/release"): _Route(lambda agent, body: agent.authority.release(body), 0),
    ("POST", "/v1/here"): _Route(Agent.greet, _SMALL),
    ("POST", "/v1/round"): _Route(Agent.receive_round, _MEMBERS),
    ("POST", "/v1/handover"): _Route(Agent.hand_over, _SMALL),
    ("POST", "/v1/holder"): _Route(Agent.take_over, _SMALL),
    _COUNTER: _Route(lambda agent, body: agent.witness(body), _SMALL),
    ("GET", "/v1/facts"): _Route(Agent.facts, 0),
    ("GET", "/v1/state"): _Route(Agent.state, 0),
    ("GET", "/v1/version"): _Route(Agent.version, 0),
    ("GET", "/v1/members"): _Route(Agent.members, 0),
    ("PUT", "/v1/members"): _Route(Agent.adopt_members, _MEMBERS),
    ("POST", "/v1/drives/look"): _Route(Agent.inspect_drives, 1 << 18),
    ("POST", "/v1/drives/ready"): _Route(Agent.prepare, _SMALL),
    ("GET", "/v1/traffic"): _Route(Agent.traffic, 0),
    ("PUT", "/v1/traffic"): _Route(Agent.put_traffic, 1 << 17),
    ("GET", "/v1/processes"): _Route(Agent.processes, 0),
    ("POST", "/v1/policies"): _Route(Agent.create_policy, _CHANGE),
    ("PUT", "/v1/policies"): _Route(Agent.put_policy, _SMALL),
    ("POST", "/v1/config"): _Route(Agent.exchange_config, CONFIG_MAX),
    ("POST", "/v1/records"): _Route(Agent.query_records, 1 << 17),
    ("POST", "/v1/logs"): _Route(Agent.query_logs, 1 << 17),
    ("GET", "/v1/reports/config"): _Route(lambda agent, _: agent.report("config"), 0),
    ("GET", "/v1/reports/proxy"): _Route(lambda agent, _: agent.report("proxy"), 0),
    ("GET", "/v1/reports/status"): _Route(lambda agent, _: agent.report("status"), 0),
    ("GET", "/v1/reports/requests"): _Route(lambda agent, _: agent.report("requests"), 0),
    ("GET", "/v1/reports/totals"): _Route(lambda agent, _: agent.report("totals"), 0),
    ("GET", "/v1/reports/sizes"): _Route(lambda agent, _: agent.report("sizes"), 0),
    **{
        ("GET", f"/v1/reports/{name}"): _Route(partial(_report, name), 0)
        for name in ("buckets", "upgrade", *(f"usage-{period}" for period in PERIODS))
    },
    ("GET", "/v1/rings"): _Route(Agent.rings, 0, _OCTETS),
    ("PUT", "/v1/rings"): _Route(Agent.install, BYTES_MAX),
    ("PUT", "/v1/rings/forced"): _Route(Agent.install_by_force, BYTES_MAX),
}
_HEALTH = ("GET", "/healthcheck")
_JOIN = ("POST", "/v1/join")
_FETCH_KEY = ("POST", key_catch_up.TARGET)


class AgentApp:
    def __init__(self, agent: Agent, in_thread: ThreadRunner) -> None:
        self._agent = agent
        self._in_thread = in_thread

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        request = request_of(environ)
        try:
            response = self._respond(request, (request.method, environ[RAW_TARGET]))
        except Exception as error:  # The request boundary.
            response = response_of_error(error, request)
        return cast(Iterable[bytes], response(environ, start_response))  # WebOb has no type annotations.

    def _respond(self, request: management.Request, route_key: tuple[str, str]) -> management.Response:
        if route_key == _HEALTH:
            return response_of(HTTPStatus.OK, {"Content-Type": TEXT}, b"OK")
        if route_key == _JOIN:
            body, address = read_body(request, _SMALL), request.remote_addr or ""
            return response_of(
                HTTPStatus.OK, {"Content-Type": JSON}, self._in_thread(lambda: self._agent.join(body, address))
            )
        if route_key == _FETCH_KEY:
            result = self._in_thread(partial(self._agent.key_catch_up.respond, read_body(request, _SMALL)))
            return response_of(HTTPStatus.OK, {"Content-Type": JSON}, result)
        _, digest = self._agent.verifier.sender(*route_key, request.headers, may_repeat=route_key == _COUNTER)
        route = ROUTES.get(route_key)
        if route is None:
            return _error_response(
                HTTPStatus.NOT_FOUND, "this agent does not support the request; all nodes must run the same release"
            )
        body = read_body(request, route.body_max)
        if not is_digest_of(digest, body):
            raise NotSigned("the body does not match the signed digest")
        result = self._in_thread(lambda: route.call(self._agent, body))
        return response_of(HTTPStatus.OK, {"Content-Type": route.content_type}, result)


def response_of_error(error: Exception, request: management.Request) -> management.Response:
    if isinstance(error, VersionConflict | ChangeRefused | ForeignRing):
        return response_of(HTTPStatus.CONFLICT, {"Content-Type": JSON}, encode_refusal(error))
    status = _STATUS.get(type(error))
    if status is not None or isinstance(error, BadRequest):
        return _error_response(status or HTTPStatus.BAD_REQUEST, str(error))
    if isinstance(error, OSError):
        _log.error("method=%s path=%r: %s", request.method, request.path_info, error)
        return _error_response(
            HTTPStatus.INSUFFICIENT_STORAGE, f"the agent cannot access its files: {error.strerror or error}"
        )
    if isinstance(error, ConfigError):
        return _error_response(
            HTTPStatus.SERVICE_UNAVAILABLE, f"this node's configuration is invalid: {error.problems[0]}"
        )
    if isinstance(error, DomainError):
        return _error_response(status_of(error) or HTTPStatus.CONFLICT, str(error))
    _log.exception("method=%s path=%r: unexpected error", request.method, request.path_info)
    return _error_response(HTTPStatus.INTERNAL_SERVER_ERROR, "internal error; see the agent's log")


_STATUS: dict[type[Exception], int] = {
    NotSigned: HTTPStatus.UNAUTHORIZED,
    UnknownKey: HTTPStatus.FORBIDDEN,
    key_catch_up.NotAMember: HTTPStatus.FORBIDDEN,
    key_catch_up.RemovedMember: HTTPStatus.GONE,
    TokenRefused: HTTPStatus.FORBIDDEN,
    TooManyGuesses: HTTPStatus.TOO_MANY_REQUESTS,
    NotCoordinator: HTTPStatus.CONFLICT,
}


def _error_response(status: int, text: str) -> management.Response:
    """Returns an error response whose text is one printable line."""
    line = "".join(character if character.isprintable() else " " for character in text)[:4000]
    return response_of(status, {"Content-Type": JSON}, json.dumps({"error": line}).encode())
