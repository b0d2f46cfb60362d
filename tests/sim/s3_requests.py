"""Sends signed S3 requests to the simulated proxies, through the S3 filter and the filters below it."""

import io
import time
from collections.abc import Callable, Mapping
from xml.etree.ElementTree import Element, fromstring

import eventlet
from greenlet import GreenletExit

from objstore.proxy.server.handlers.object_change import ObjectChange, ObjectChanges
from objstore.proxy.server.policy_types.interface import ObjectWriter
from tests.s3.signing import Signer, sha256
from tests.sim.host import HOST, Ended
from tests.sim.world import Proxy
from tests.support import both_apis
from tests.support.storage_nodes import Answer

_TIMEOUT_S = 120.0
_SIGNER = Signer("main:owner", "secret")
_USERS = {**both_apis.USERS, "user_main_operator": "secret .admin .reseller_admin"}
_STALL = "simulator.stall"
_writer = ObjectChanges.writer


def _stalled_writer(changes: ObjectChanges, change: ObjectChange) -> ObjectWriter:
    if (stall := change.request.environ.get(_STALL)) is not None:
        stall()
    return _writer(changes, change)


ObjectChanges.writer = _stalled_writer


class S3Requests:
    """The methods return the response, or None if there was none."""

    def __init__(self) -> None:
        self._sites: dict[str, tuple[object, both_apis.Site]] = {}

    def send(
        self,
        proxy: Proxy,
        method: str,
        target: str,
        body: bytes = b"",
        headers: Mapping[str, str] = {},
        delay_s: float = 0.0,
        stall: Callable[[], None] | None = None,
    ) -> Answer | None:
        """Sends a request of the buckets' owner, whose body arrives after `delay_s`.

        stall: Is called before each write of the request is sent, when all its checks have passed.
        """
        path, _, query = target.partition("?")

        def request(site: both_apis.Site) -> Answer:
            named = {"host": both_apis.HOST, **headers}
            named |= _SIGNER.header(method, target, named, sha256(body), time.time())
            environ = {"wsgi.input": _LateBody(body, delay_s), _STALL: stall}
            return site.request(method, path, named, body, query, environ=environ)

        return self._run(proxy, f"S3 {method} {target} {dict(headers) or ''}".rstrip(), request)

    def send_as_operator(self, proxy: Proxy, method: str, bucket: str, query: str) -> Answer | None:
        """Sends a request about a bucket through the Swift API."""
        return self._run(
            proxy,
            f"operator {method} /{bucket}?{query}",
            lambda site: site.swift("main:operator", method, f"/{bucket}", query=query),
        )

    def send_swift(self, proxy: Proxy, method: str, path: str, **headers: str) -> Answer | None:
        """Sends a request of the buckets' owner through the Swift API."""
        return self._run(
            proxy, f"Swift {method} {path}", lambda site: site.swift("main:owner", method, path, **headers)
        )

    def _run(self, proxy: Proxy, text: str, request: Callable[[both_apis.Site], Answer]) -> Answer | None:
        if self._sites.get(proxy.name, (None,))[0] is not proxy.app:
            self._sites[proxy.name] = proxy.app, both_apis.Site(proxy, _USERS, min_segment_size="1")
        HOST.trace(f"{proxy.name} {text}")
        try:
            with eventlet.Timeout(_TIMEOUT_S):
                answer = proxy.process.run(request, self._sites[proxy.name][1])
        except GreenletExit, Ended, eventlet.Timeout:
            return None
        HOST.trace(f"{proxy.name} {text}: {answer.status} {answer.body[:300] if answer.status > 399 else ''}")
        return answer


def document_of(answer: Answer | None) -> Element | None:
    """Returns the XML document of a response with the status 200."""
    return fromstring(answer.body) if answer is not None and answer.status == 200 else None


class _LateBody:
    """A request body whose first byte is delayed."""

    def __init__(self, body: bytes, delay_s: float) -> None:
        self._body, self._delay_s = io.BytesIO(body), delay_s

    def read(self, size: int = -1) -> bytes:
        delay_s, self._delay_s = self._delay_s, 0.0
        eventlet.sleep(delay_s)
        return self._body.read(size)

    read_some = read

    def readinto(self, buffer: memoryview) -> int:
        piece = self.read(len(buffer))
        buffer[: len(piece)] = piece
        return len(piece)

    def continue_with(self, headers: object) -> None:
        pass
