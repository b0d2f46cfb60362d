"""A check that refuses requests from another cluster or meant for another server (core/wire/identity.py).

The check wraps the whole pipeline of every storage server (admin/node/serve.py), so it covers every method, including
REPLICATE, SSYNC and the upgrade to the TIMES line protocol. Whether the right drive is mounted is checked where drives
are opened (ring/identity/drive_guard.py).

Swift and earlier releases send no identity. Their requests are recognised as foreign if the partition in the path does
not match the name under this cluster's hash secrets.
"""

import logging
import math
import re
import time
from collections.abc import Iterable
from typing import Any

from objstore.core.errors import BadRequest
from objstore.core.hashing import HashSecrets, partition_of
from objstore.core.http.headers import environ_key
from objstore.core.names import backend_path
from objstore.core.wire.identity import CLUSTER, REFUSED, TARGET, cluster_id, parse_target, target_node
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import plain
from objstore.ring.identity.places import LivePlaces, Places
from objstore.runtime.net.listen import format_address

LOG_EVERY_S = 60.0
_TARGET = environ_key(TARGET.lower())
_NAME_PARTS = {"account": 1, "container": 2, "object": 3}
_NAMED_METHODS = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE", "UPDATE", "TIMES", "SPREAD", "PROMISE"})
_SERVER_AGENT = re.compile(r"[a-z]+-[a-z]+ \d+(?: stubs)?")
"""The User-Agent of a server or daemon, such as `proxy-server 4711`. An operator's own requests are not checked."""

_log = logging.getLogger("objstore.identity")


class IdentityCheck:
    def __init__(self, app: WSGIApp, secrets: HashSecrets, places: LivePlaces, node_id: str) -> None:
        """`node_id` is the id of this server's member, if it has one."""
        self._app = app
        self._node_id = node_id
        self._secrets = secrets
        self._cluster = cluster_id(secrets)
        self._places = places
        self._logged_s = -math.inf

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        target = environ.get(_TARGET)
        reason = self._check_partition(environ) if target is None else self._check_target(target, environ)
        if reason:
            self._log_refusal(environ, reason)
            return plain(HTTPStatus.INSUFFICIENT_STORAGE, reason, {REFUSED: reason})(environ, start_response)
        if target is not None and environ["REQUEST_METHOD"] == "OPTIONS":

            def confirm(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
                return start_response(status, [*headers, (CLUSTER, self._cluster)], *exc_info)

            return self._app(environ, confirm)
        return self._app(environ, start_response)

    def _check_target(self, target: str, environ: Environ) -> str:
        cluster, address = parse_target(target)
        if cluster != self._cluster:
            return f"the server belongs to another cluster ({self._cluster}; the caller's is {cluster[:32]})"
        if self._node_id and target_node(target) not in ("", self._node_id):
            return (
                f"the caller expects another node at {address[:300]}; if addresses have changed, run the same "
                "objstore node address on every node"
            )
        places = self._places.current
        if address in places.own_addresses or not _is_for_another_server(address, environ, places):
            return ""
        return (
            f"the request is meant for {address}, "
            f"but reached the {places.kind} server {format_address(self._places.address)}"
        )

    def _check_partition(self, environ: Environ) -> str:
        is_from_server = _SERVER_AGENT.fullmatch(environ.get("HTTP_USER_AGENT", ""))
        if not is_from_server or environ["REQUEST_METHOD"] not in _NAMED_METHODS:
            return ""
        places = self._places.current
        count = _NAME_PARTS[places.kind]
        try:
            path = backend_path(environ["PATH_INFO"], 2 + count, 5)
        except BadRequest:
            return ""
        assert path.account is not None
        digest = self._secrets.digest(path.account, *(path.container, path.obj)[: count - 1])
        partitions = {str(partition_of(digest, shift)) for ring in places.rings.values() for shift in ring.part_shifts}
        if not partitions or path.partition in partitions:
            return ""
        return "the request comes from another cluster (its partition does not match its name under our hash secrets)"

    def _log_refusal(self, environ: Environ, reason: str) -> None:
        if time.monotonic() - self._logged_s >= LOG_EVERY_S:
            self._logged_s = time.monotonic()
            _log.error(
                "client=%s reason=%r: request refused; the caller's rings name this address for another server: give "
                "this server another address, or correct those rings",
                environ.get("REMOTE_ADDR"),
                reason,
            )


def _is_for_another_server(address: str, environ: Environ, places: Places) -> bool:
    """Returns whether the rings show that a request was meant for another server.

    address: The address that the caller dialled, which is not one of this server's addresses in the rings. That alone
    proves nothing: a server behind address translation does not find itself in the rings, and a server that listens on
    all interfaces may not know all of its addresses.
    """
    if address in places.of_other_kinds:
        return True
    device = environ["PATH_INFO"][1:].partition("/")[0]
    if device:
        return device in places.own_names and places.has(address, device)
    return any(places.has(address, name) for name in places.own_names)
