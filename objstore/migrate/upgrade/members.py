"""How the members of a cluster agree on its upgrade. Each serves its record, and reads those of the others.

Only a running process of this release can report a consent, so that of a node which has turned back does not count.
"""

import json
import logging
import socket
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import NamedTuple, cast

from objstore.admin.node.agent import LIMITS
from objstore.cluster.agent import key_catch_up
from objstore.cluster.agent.app import response_of_error
from objstore.cluster.agent.client import connect, key_catch_up_of
from objstore.cluster.agent.protocol_check import ProtocolCheck
from objstore.cluster.agent.rpc import ROUND_S, AgentRefused
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.fan_out import call_each
from objstore.cluster.local.upgrade_record import REPORT, UpgradeRecord, member_report, read_record, texts_in
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.trust.certificate import CERTIFICATE_FILE, KEY_FILE
from objstore.cluster.trust.channel import OtherProtocol
from objstore.cluster.trust.cluster_key import ClusterKeyStore
from objstore.cluster.trust.signature import Verifier
from objstore.core.errors import DomainError
from objstore.core.upgrade_steps import MACHINE_STEPS, REQUIRED_STEPS, UpgradeStep
from objstore.http.server.listener import Server
from objstore.http.status import HTTPStatus
from objstore.http.transport.tls import server_context
from objstore.http.wsgi import management
from objstore.http.wsgi.environ import RAW_TARGET, Environ, StartResponse
from objstore.http.wsgi.management import read_body, request_of, response_of
from objstore.http.wsgi.response import JSON
from objstore.migrate.upgrade.machine import Machine
from objstore.runtime.disk.fs import Fs

_BODY_MAX = 4096
_log = logging.getLogger("objstore.agent")


class MemberState(NamedTuple):
    steps: frozenset[str]
    record: UpgradeRecord

    @property
    def has_begun(self) -> bool:
        return UpgradeStep.SETTINGS in self.steps

    @property
    def has_servers(self) -> bool:
        """Whether its storage servers run, or are about to."""
        return self.steps >= MACHINE_STEPS

    @property
    def has_ended(self) -> bool:
        return self.steps >= REQUIRED_STEPS


class ClusterState(NamedTuple):
    """One round of requests. A machine without other members has the name "".

    states: The state of each machine that has responded, including this one, by name.
    silent: The reason for each other one.
    """

    me: str
    states: dict[str, MemberState]
    silent: dict[str, str]

    @property
    def without(self) -> frozenset[str]:
        return frozenset(name for each in self.states.values() for name in each.record.without)

    @property
    def included(self) -> dict[str, MemberState]:
        without = self.without
        return {name: each for name, each in self.states.items() if name not in without}

    @property
    def missing(self) -> dict[str, str]:
        without = self.without
        return {name: reason for name, reason in sorted(self.silent.items()) if name not in without}

    @property
    def converts(self) -> bool:
        return any(each.record.converts for each in self.included.values())

    @property
    def has_ended(self) -> bool:
        return any(each.has_ended for each in self.states.values())

    @property
    def converter(self) -> str:
        """The machine that takes the steps of the cluster."""
        included = self.included
        return min(included, key=lambda name: (not included[name].record.has_keys, name))


def cluster_state(machine: Machine) -> ClusterState:
    """Asks all other members. Raises ConfigError, DomainError or OSError for a fault of this machine."""
    own = MemberState(machine.steps, read_record(machine.etc))
    if machine.directory is None or machine.members is None:
        return ClusterState("", {"": own}, {})
    client = connect(machine.directory)
    others = {node.name: node for node in client.members.nodes if node.id != client.me.id}

    def ask(name: str) -> MemberState | DomainError:
        try:
            fields = client.report(others[name], REPORT)
            return MemberState(frozenset(texts_in(fields, "steps")), UpgradeRecord.parse(fields))
        except DomainError as error:
            return error

    found = call_each(ask, others, 2 * ROUND_S)
    states = {name: each for name, each in found.items() if isinstance(each, MemberState)}
    if any(isinstance(each, AgentRefused) and each.status == HTTPStatus.FORBIDDEN for each in found.values()):
        key_catch_up_of(machine.directory).fetch()
    silent = {name: _reason(found.get(name)) for name in others if name not in states}
    return ClusterState(client.me.name, {client.me.name: own, **states}, silent)


def _reason(error: object) -> str:
    if isinstance(error, OtherProtocol):
        return "it runs another release"
    return str(error) if isinstance(error, AgentRefused) else "it does not respond"


def is_reachable(node: ClusterMember) -> bool:
    """Returns whether any release runs on a node."""
    for port in (node.agent_port, *node.ports.values()):
        with suppress(OSError), socket.create_connection((node.ip, port), ROUND_S):
            return True
    return False


def serve_record(directory: ClusterDirectory, sock: socket.socket) -> int:
    """Takes the agent's place on its socket, and never returns."""
    etc, keys = directory.etc, ClusterKeyStore(directory.etc, Fs())
    verifier = Verifier(keys.accepted, connect(directory).me.fingerprint, lambda: time.time_ns() // 1_000_000)
    app = ProtocolCheck(partial(_application, partial(_respond, directory, verifier)))
    tls = server_context(str(etc / CERTIFICATE_FILE), str(etc / KEY_FILE))
    Server(sock, app, limits=LIMITS, logger=_log, tls=tls).serve()
    return 0


def _application(
    respond: Callable[[management.Request, str], management.Response], environ: Environ, start_response: StartResponse
) -> Iterable[bytes]:
    request = request_of(environ)
    try:
        response = respond(request, environ[RAW_TARGET])
    except Exception as error:  # The request boundary.
        response = response_of_error(error, request)
    return cast(Iterable[bytes], response(environ, start_response))  # WebOb has no type annotations.


def _respond(
    directory: ClusterDirectory, verifier: Verifier, request: management.Request, target: str
) -> management.Response:
    status = HTTPStatus.OK
    if (request.method, target) == ("POST", key_catch_up.TARGET):
        body = key_catch_up_of(directory).respond(read_body(request, _BODY_MAX))
    else:
        verifier.sender(request.method, target, request.headers)
        if (request.method, target) == ("GET", f"/v1/reports/{REPORT}"):
            body = json.dumps(member_report(directory.etc)).encode()
        else:
            status, body = HTTPStatus.SERVICE_UNAVAILABLE, b'{"error": "this node is being upgraded"}'
    return response_of(status, {"Content-Type": JSON}, body)
