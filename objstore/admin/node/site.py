"""Connects a node with its cluster's second site: the guard in front of the proxy, and the follower's loop.

The code in admin/site/ and site_refusals.py is imported only when the cluster has a pairing.
"""

import hmac
import logging
import time
from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cached_property, partial
from typing import Any

from objstore.client.site_role_check import SiteRoleCheck
from objstore.cluster.directory import ClusterDirectory
from objstore.core.errors import ClientDisconnected
from objstore.core.http.headers import environ_key
from objstore.core.replicas import SHARED_BEFORE, SITE_PEER
from objstore.core.site import SIGNATURE_HEADER, site_signature
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.runtime import green
from objstore.runtime.config.inifile import IniFile
from objstore.runtime.config.site import ACTIVE, LEAVING, SITE_PATH, STANDBY, SiteFile, SitePairing
from objstore.runtime.config.site_roles import SiteRole
from objstore.runtime.process.worker import Program, Worker
lazy from objstore.admin.node.site_refusals import SiteRefusal, SiteRefusals
lazy from objstore.admin.site import operations, rounds, store
lazy from objstore.admin.site.follower import SiteFollower
lazy from objstore.admin.site.store import SiteStore
lazy from objstore.client import site_messages

_READS = frozenset({"GET", "HEAD", "OPTIONS"})
_IDLE_S = 1.0
_THREADS, _SKEW_S = 3, 900
_SIGNATURE, _XML = environ_key(SIGNATURE_HEADER), "application/xml"
_UNSIGNED = b"<Error><Code>AccessDenied</Code><Message>The pairing is unknown, or the clocks differ.</Message></Error>"
_log = logging.getLogger("objstore.site")


class SiteGuard:
    """Refuses clients' changes unless this site is active, and serves the other site."""

    def __init__(self, app: WSGIApp, directory: ClusterDirectory, ini: IniFile | None = None) -> None:
        """ini: The proxy's configuration."""
        self._app, self._directory, self._ini = app, directory, ini
        self._file = SiteFile(directory.etc)
        self._threads = green.ThreadPool(_THREADS)
        self._store: SiteStore | None = None
        self._role_check = SiteRoleCheck()

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if _SIGNATURE in environ:
            if not _is_signed(environ, pairing := self._file.current()):
                return Response(HTTPStatus.FORBIDDEN, {"content-type": _XML}, _UNSIGNED)(environ, start_response)
            environ[SITE_PEER] = environ[AUTHORIZE_OVERRIDE] = True
            environ[SHARED_BEFORE] = pairing.shared_before_s
            return self._app(environ, start_response)
        if environ["REQUEST_METHOD"] in _READS:
            return self._app(environ, start_response)
        pairing = self._file.current()
        if environ["PATH_INFO"] == SITE_PATH:
            return self._answer(environ, pairing)(environ, start_response)
        if not (pairing.is_paired or pairing.refuses_writes) or _is_for_iam(environ):
            return self._app(environ, start_response)
        if environ["PATH_INFO"].startswith("/minio/") and self._refusals.changes_only_identities(environ):
            return self._app(environ, start_response)
        if self._role_check.refuses_writes(pairing):
            return self._refusals.refuse(environ, start_response, _refusal(pairing))
        response = call(self._app, environ)
        # A planned switch waits only for the writes that were acknowledged before the pause.
        if response.is_success and (pairing := self._file.current()).refuses_writes:
            response.close()
            return self._refusals.response(environ, _refusal(replace(pairing, role=ACTIVE)))(environ, start_response)
        start_response(response.status_line, response.header_list)
        return response.body if "content-length" in response.headers else _ReportBody(response, self._file)

    @cached_property
    def _refusals(self) -> SiteRefusals:
        return SiteRefusals(self._app, self._ini)

    def _answer(self, environ: Environ, pairing: SitePairing) -> Response:
        if not pairing.secret:
            return Response(HTTPStatus.FORBIDDEN)
        length = environ.get("CONTENT_LENGTH") or ""
        if not (length.isdigit() and len(length) < 9 and int(length) <= site_messages.REQUEST_BYTES_MAX):
            return Response(HTTPStatus.REQUEST_ENTITY_TOO_LARGE)
        request = site_messages.unseal(pairing.secret, pairing.cluster, environ["wsgi.input"].read(int(length)))
        if request is None:
            return Response(HTTPStatus.FORBIDDEN)
        if request["do"] == "role":
            # The other site serves if this takes long, so it needs neither the store nor a thread.
            body = site_messages.seal(pairing.secret, request["nonce"], {"role": SiteRole.of(pairing, time.time())})
        else:
            body = self._threads.run(partial(self._sealed_reply, pairing, request))
        return Response(HTTPStatus.OK, {"content-type": "application/octet-stream"}, body)

    def _sealed_reply(self, pairing: SitePairing, request: dict[str, Any]) -> bytes:
        try:
            self._store = self._store or store.SiteStore(self._directory)
            reply = operations.answer(self._store, pairing, request)
        except rounds.FAILURES as error:
            reply = {"error": str(error)}
        return site_messages.seal(pairing.secret, request["nonce"], reply)


def _is_signed(environ: Environ, pairing: SitePairing) -> bool:
    """Returns whether the other site has signed a request."""
    given: str = environ.pop(_SIGNATURE)
    at = given.partition(" ")[0]
    if not (pairing.is_paired and given.isascii() and at.isdigit() and len(at) < 12):
        return False
    path = environ["PATH_INFO"].encode("latin-1").decode("utf-8", "replace")
    request = pairing.cluster, environ["REQUEST_METHOD"], path, environ.get("QUERY_STRING", "")
    is_recent = abs(time.time() - int(at)) < _SKEW_S
    return is_recent and hmac.compare_digest(given, site_signature(pairing.secret, int(at), *request))


def _is_for_iam(environ: Environ) -> bool:
    """Returns whether a request is one of IAM or STS, which use POST for everything. Both sites accept them."""
    path, query = environ["PATH_INFO"], environ.get("QUERY_STRING", "")
    is_form = environ.get("CONTENT_TYPE", "").startswith("application/x-www-form-urlencoded")
    has_token = query in ("iam", "iam=") and path.startswith("/v1/") and path.count("/") == 2
    return environ["REQUEST_METHOD"] == "POST" and is_form and (has_token or (path == "/" and not query))


def _refusal(pairing: SitePairing) -> SiteRefusal:
    if pairing.role == STANDBY:
        text = f"This site is a standby, and accepts no changes. Send them to {pairing.other_url}."
        return SiteRefusal(HTTPStatus.FORBIDDEN, "StandbySite", text, "this site is a standby")
    text = f"This site is handing over to {pairing.other_url}. Try again."
    return SiteRefusal(HTTPStatus.SERVICE_UNAVAILABLE, "ServiceUnavailable", text, "this site is handing over")


class _ReportBody:
    """The body of a write whose status precedes its end (http/wsgi/heartbeat.py). It is cut once the site pauses."""

    def __init__(self, response: SubResponse, file: SiteFile) -> None:
        self._pieces, self._file, self.close = response.body, file, response.close

    def __iter__(self) -> Iterator[bytes]:
        for piece in self._pieces:
            if piece and self._file.current().refuses_writes:
                raise ClientDisconnected("the site has paused, so it closes the connection")
            yield piece


def with_site_follower(program: Program, directory: ClusterDirectory) -> Program:
    """Returns a Program that also follows the other site. That work may end at any moment."""

    def run(worker: Worker) -> None:
        task = green.spawn(_follow, directory)
        try:
            program.run(worker)
        finally:
            task.kill()

    return replace(program, run=run) if directory.has_proxy else program


def _follow(directory: ClusterDirectory) -> None:
    file, pool = SiteFile(directory.etc), green.ThreadPool(1)
    while True:
        green.sleep(_IDLE_S)
        if not (file.current().is_paired or file.current().role == LEAVING):
            continue
        try:
            follower = pool.run(SiteFollower, directory)
            try:
                while file.current().role:
                    green.sleep(pool.run(follower.tick))
            finally:
                follower.close()
        except Exception:  # A failed round must not end the loop; the next one may succeed.
            _log.exception("unexpected error")
            green.sleep(10 * _IDLE_S)
