"""Fetches many small objects with one request per drive instead of one per object (core/wire/collect.py).

The result equals that of a GET of each object. Every object is routed and authorized separately, is requested from a
primary in its policy's order, and is used only if it is exactly the expected object. If a server is unresponsive,
fails or has a different object, the caller falls back to a GET, which tries the other replicas. Small responses are
read whole, and larger ones are streamed (streamed_bodies.py).
"""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from objstore.backend.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.core.errors import DomainError
from objstore.core.http.headers import is_true
from objstore.core.names import quoted, text_of
from objstore.core.wire import collect as wire
from objstore.core.wire.collect import HELD_BYTES, CollectItem
from objstore.core.wire.request import of_policy
from objstore.http.client.errors import BadResponse, PeerError
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import RAW_TARGET, Environ, SmallObject
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.authz.check import denial
from objstore.proxy.server.filter_services.streamed_bodies import MultiBodyResponse, StreamedBody
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.object_policy import object_policy
from objstore.proxy.server.policy_types.table import POLICY_TYPES
from objstore.proxy.server.routing import RoutingFailure, route
from objstore.proxy.server.services import RingLocation, Services, uses_replication
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_ENCRYPTING = ("keymaster", "kmip_keymaster", "kms_keymaster", "vault_keymaster", "encryption")
_PLAIN_INSIDE = frozenset({"slo", "dlo", "versioned_writes", "symlink", "proxy_logging", *_ENCRYPTING})
"""The filters that return a plain object (core/wire/collect.py) exactly as it is stored."""

Body = memoryview | StreamedBody
Found = list[Body | None]


def can_bypass_filters(filters: Sequence[str]) -> bool:
    """Returns whether no filter between those that join segments and the proxy can change what is read.

    filters: The entry points, in pipeline order.
    """
    first = next((index for index, name in enumerate(filters) if name in ("slo", "dlo")), len(filters))
    return _PLAIN_INSIDE.issuperset(filters[first:])


@dataclass(eq=False, slots=True)
class _Batch:
    """The objects requested from one drive. `indexes` are their positions among all requested objects."""

    node: ReplicaLocation
    place: RingLocation
    policy_index: int
    wanted: list[CollectItem] = field(default_factory=list)
    indexes: list[int] = field(default_factory=list)

    def request(self, trace: Iterable[tuple[str, str]]) -> BackendRequest:
        body = wire.encode_request(self.wanted)
        headers = [of_policy(self.policy_index), ("Content-Length", str(len(body))), *trace]
        return BackendRequest(wire.METHOD, f"/{self.place.partition}", headers, body)


class Collector:
    """The worker's implementation of SmallObjectService."""

    most = wire.OBJECTS_AT_MOST
    most_bytes = wire.OBJECT_BYTES

    def __init__(self, services: Services, infos: InfoCache) -> None:
        self._services = services
        self._infos = infos

    def collect(self, environ: Environ, objects: Sequence[SmallObject], *, source: str) -> Found:
        assert len(objects) <= self.most
        found: Found = [None] * len(objects)
        if uses_replication(environ) or is_true(environ.get("HTTP_X_NEWEST")):
            return found
        holds = sum(each.size for each in objects) <= HELD_BYTES
        trace = [("Host", environ.get("HTTP_HOST", "localhost")), *trace_headers(environ)]
        batches: dict[BackendExchange, _Batch] = {}
        try:
            for batch in self._batches(environ, objects, source):
                batches[self._services.caller.start(batch.node, batch.request(trace))] = batch
            self._gather(batches, found, holds)
        except BaseException:
            for body in found:
                if isinstance(body, StreamedBody):
                    body.close()
            raise
        finally:
            for exchange in batches:
                exchange.discard()
        return found

    def _batches(self, environ: Environ, objects: Sequence[SmallObject], source: str) -> list[_Batch]:
        """Groups the objects by drive into a few batches of similar size."""
        batches: dict[tuple[object, ...], _Batch] = {}
        template = child_environ(environ, "GET", "/", source=source)
        for index, each in enumerate(objects):
            placed = self._locate({**template, "PATH_INFO": each.path}, each)
            if placed is None:
                continue
            place, policy_index, wanted = placed
            nodes = list(place.order.nearest(place.ring, place.partition))
            known = [batch for node in nodes if (batch := batches.get((policy_index, *_key(node)))) is not None]
            if known:
                batch = min(known, key=lambda batch: len(batch.wanted))
            elif nodes:
                batch = batches[policy_index, *_key(nodes[0])] = _Batch(nodes[0], place, policy_index)
            else:
                continue
            batch.wanted.append(wanted)
            batch.indexes.append(index)
        return list(batches.values())

    def _locate(self, environ: Environ, known: SmallObject) -> tuple[RingLocation, int, CollectItem] | None:
        """Returns the location of an object, or None if the caller may not read it or must use a GET."""
        try:
            environ[RAW_TARGET] = quoted(text_of(known.path))
            path = route(environ, self._services.cluster.limits)
            if isinstance(path, RoutingFailure) or not (path.account and path.container and path.obj):
                return None
            info = self._infos.container(environ, path.account, path.container)
            if denial(Request(environ), info.read_acl, info) is not None:
                return None
            index = object_policy(environ, info)
            if index is None or info.is_moving or info.has_versions:
                return None
            place = self._services.object_place(index, path.account, path.container, path.obj)
        except DomainError:
            return None
        if not POLICY_TYPES[place.policy_type].has_whole_copies:
            return None
        name = f"/{path.account}/{path.container}/{path.obj}"
        return place, index, CollectItem(str(place.partition), name, known.etag, known.size)

    def _gather(self, batches: dict[BackendExchange, _Batch], found: Found, holds: bool) -> None:
        """Collects the responses that arrive before a GET would try the next replica. With `holds`, buffers the
        bodies."""
        waiting = list(batches)
        deadline_s = green.monotonic() + max((self._timeout_s(batch.place) for batch in batches.values()), default=0.0)
        while waiting:
            completed = wait_for_completed(waiting, deadline_s)
            if not completed:
                for exchange in waiting:
                    self._services.faults.silent(exchange.node)
                return
            for exchange in completed:
                waiting.remove(exchange)
                batch = batches[exchange]
                bodies = self._bodies_of(exchange, batch, holds)
                del batches[exchange]
                for index, body in zip(batch.indexes, bodies, strict=False):
                    found[index] = body

    @staticmethod
    def _timeout_s(place: RingLocation) -> float:
        settings = place.settings
        return settings.concurrency_timeout if settings.concurrent_gets else settings.node_timeout

    def _bodies_of(self, exchange: BackendExchange, batch: _Batch, holds: bool) -> Sequence[Body | None]:
        """Returns the bodies of a response. After a failure, returns none and counts the failure against the server."""
        try:
            head = exchange.head
            if head is None:
                assert exchange.failure is not None
                raise exchange.failure
            if head.status == HTTPStatus.OK:
                return self._bodies(exchange, head, batch, holds)
        except PeerError as error:
            exchange.fail(error)
            self._services.faults.failed(exchange.node, error)
            return ()
        exchange.discard()
        if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._services.faults.refused(exchange.node, head.status)
        return ()

    def _bodies(
        self, exchange: BackendExchange, head: ResponseHead, batch: _Batch, holds: bool
    ) -> Sequence[Body | None]:
        """Returns the bodies of a 200 response. Raises PeerError, also for a malformed response."""
        length, wanted = head.length, batch.wanted
        if length is None:
            raise BadResponse(f"the response to {wire.METHOD} has no Content-Length")
        try:
            are_here = wire.parse_presence(head.headers.get(wire.HERE, ""), length, wanted)
        except ValueError as error:
            raise BadResponse(str(error)) from None
        stall_s = batch.place.settings.recoverable_node_timeout
        if holds:
            data = exchange.connection.read_whole(length, stall_s)
            exchange.connection.release()
            return wire.split(data, wanted, are_here)
        sizes = [each.size for each, is_here in zip(wanted, are_here, strict=True) if is_here]
        arriving = iter(MultiBodyResponse(exchange, sizes, stall_s, self._services.faults).bodies)
        return [next(arriving) if is_here else None for is_here in are_here]


def _key(node: ReplicaLocation) -> tuple[object, ...]:
    return (*node.address, node.name)
