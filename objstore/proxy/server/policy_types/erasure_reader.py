"""The ObjectReader of an erasure-coded policy, which decodes the object from the fragments of k servers.

A quorum read chooses the version (read/fragment_quorum_read.py). The servers know only their archives, so the proxy
evaluates the conditions and ranges itself. It requests the fragments that it will probably need together with the
versions, so that a read usually takes one request to each of k servers. It takes none if enough drives are on this
node (backend/peers/local/objects.py). For a short range, the servers send only their slices of it
(read/sliced_range.py).
"""

import os
from collections import Counter
from collections.abc import Callable, Generator, Hashable, Iterable, Sequence
from contextlib import closing
from functools import partial

from objstore.backend.consistency.quorum import fragment_read_quorum
from objstore.backend.peers.exchange import SMALL_BODY_BYTES, BackendExchange, BackendRequest
from objstore.core.http import ranges
from objstore.core.http.conditional import Conditions, PreconditionResult, range_applies
from objstore.core.http.headers import title
from objstore.core.http.ranges import ByteSpan
from objstore.core.memo import by_name
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes, timestamp_in
from objstore.core.wire.entries import KEY_HEAD, is_agreed_head
from objstore.core.wire.fragments import (
    BY_SEALS,
    OBJECT_RANGE,
    FragmentVersions,
    Preference,
    are_settled,
    is_fragment_header,
    preferences_header,
)
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_read import (
    CHANGED,
    VERSIONS,
    WHOLE_IF_PRESENT,
    WRITTEN,
    compared_etag,
    ignores_range,
    not_found_headers,
)
from objstore.core.wire.write_identity import WriteIdentity, identities_in
from objstore.http.protocol.head import ResponseHead
from objstore.http.status import HTTPStatus
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.listing_witness import witnessed
from objstore.proxy.server.read.decoded_body import DecodedBody
from objstore.proxy.server.read.fragment_quorum_read import FragmentQuorumRead, fragment_order
from objstore.proxy.server.read.fragment_sources import ArchiveVersion, FragmentSources
from objstore.proxy.server.read.object_body import BodyLost
from objstore.proxy.server.read.sliced_range import joined_slices
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency import cohorts
from objstore.storage.erasure.layout import archive_range

_EVALUATED_HERE = frozenset({
    "if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range", WHOLE_IF_PRESENT,
})  # fmt: skip
_OF_THE_ARCHIVE = frozenset({VERSIONS, OBJECT_RANGE, "content-range"})
_ATTEMPTS = 6
"""How often a read starts, if the version that it has chosen is overwritten each time before it has the fragments."""
_UNAVAILABLE = ObjectReadResult(HTTPStatus.SERVICE_UNAVAILABLE, {})
_NOT_SATISFIABLE = b"<html><h1>Requested Range Not Satisfiable</h1></html>"


class ErasureReader:
    """Reads one object of an erasure-coded policy. See ObjectReader for the methods' arguments."""

    __slots__ = ("_services", "_place", "_use_replication", "_is_vouched")

    def __init__(self, services: Services, place: RingLocation, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication
        self._is_vouched = True

    def read(
        self, request: BackendRequest, name: str, *, is_newest: bool = False, is_agreed: bool = False
    ) -> ObjectReadResult:
        result = self._read(request, name, is_newest, is_agreed, False)
        return result if self._is_vouched else self._witnessed(result, request, name, is_agreed)

    def head(
        self, request: BackendRequest, *, is_newest: bool = False, is_agreed: bool = False, is_thorough: bool = False
    ) -> ObjectReadResult:
        request = request._replace(method="HEAD")
        result = self._read(request, "", is_newest, is_agreed, is_thorough)
        return result if self._is_vouched else self._witnessed(result, request, "", is_agreed)

    def _witnessed(
        self, result: ObjectReadResult, request: BackendRequest, name: str, is_agreed: bool
    ) -> ObjectReadResult:
        again = partial(self._read, request, name, False, is_agreed, False)
        return witnessed(self._services, self._place, self._use_replication, result, again)

    def _read(
        self, request: BackendRequest, name: str, is_newest: bool, is_agreed: bool, is_thorough: bool
    ) -> ObjectReadResult:
        header = {key.lower(): value for key, value in request.headers}.get
        kept = [item for item in request.headers if item[0].lower() not in _EVALUATED_HERE]
        plain = request._replace(headers=[*kept, BY_SEALS])
        is_strong, failed, response_count = is_agreed or self._place.settings.is_strong, None, 0
        if not is_thorough and (result := self._read_locally(plain, header, name, is_strong)) is not None:
            return result
        for _ in range(_ATTEMPTS):
            read = FragmentQuorumRead(self._services, self._place, self._first(plain, header), self._use_replication)
            try:
                asks_all = is_thorough or failed is not None or (is_newest and not is_strong)
                times = read.run(is_strong=is_strong, asks_all=asks_all, is_thorough=is_thorough and is_strong)
                self._is_vouched = not is_strong or read.is_vouched
                if (heads := read.key_heads) and not is_agreed_head(heads):
                    return _UNAVAILABLE
                # A further member may have the only intact copy of the metadata, so its response is worth an attempt.
                if times is None or (times == failed and len(read.versions) <= response_count):
                    # Without strong consistency, handoffs may have acknowledged a version that no primary has.
                    found = None if is_strong else self._result(read, NOTHING, plain, header, name)
                    unavailable = _UNAVAILABLE._replace(lost=times if is_strong and read.has_met_damage else None)
                    return found if found is not None and found.is_found else unavailable
                if (result := self._result(read, times, plain, header, name)) is not None:
                    if heads and times.is_known:
                        result.headers[KEY_HEAD] = min(heads)
                    return result
                failed, response_count = times, len(read.versions)
            finally:
                read.close()
        return _UNAVAILABLE

    def _read_locally(
        self, plain: BackendRequest, header: Header, name: str, is_strong: bool
    ) -> ObjectReadResult | None:
        """Returns the response if enough of this node's drives have the same version, and nothing that is prepared."""
        services, place, finder = self._services, self._place, self._services.caller.finder
        if finder is None or self._use_replication or place.partition in place.ring.moves:
            return None
        wanted = fragment_read_quorum(place.erasure, is_last_resort=False)
        nodes = [node for node in place.primaries if finder.has(node) and not services.errors.is_limited(node)][:wanted]
        count = place.erasure.data_fragments if plain.method == "GET" else 1
        responses = finder.archives(nodes, count, _for_slices(plain, header)) if len(nodes) == wanted else None
        if responses is None:
            return None
        if all(response.head.status == HTTPStatus.NOT_FOUND for response in responses):
            first = responses[0].head.headers
            is_agreed = is_strong and all(response.head.headers == first for response in responses)
            is_absent = is_agreed and (CHANGED in first or self._metadata_on_handoff(plain) is None)
            return ObjectReadResult(HTTPStatus.NOT_FOUND, first) if is_absent else None
        exchanges = [BackendExchange(node, slot=0, interim=False) for node in nodes[:count]]
        for exchange, response in zip(exchanges, responses, strict=False):
            exchange.complete_locally(plain, response)
        try:
            if not are_settled([response.head.headers for response in responses]):
                return None
            heads = [response.head for response in responses]
            if _are_of_several_writes(heads, timestamp_in(heads[0].headers, WRITTEN)):
                return None
            others = partial(fragment_order, services, place)
            return self._found(responses[0].head, exchanges, others, plain, header, name)
        finally:
            for exchange in exchanges:
                exchange.connection.close()

    def _first(self, plain: BackendRequest, header: Header) -> BackendRequest:
        """Returns the request that opens the fragments for the first range, unless the servers have slices of it."""
        specs = ranges.parse(header("range")) if plain.method == "GET" else None
        if specs is None:
            return plain
        first, last, scheme = specs[0].first, specs[0].last, self._place.erasure
        if first is None:
            wanted = "bytes=-1"  # The fragments of a suffix depend on the size, which the response tells.
        else:
            segments = range(first // scheme.segment_size, (last or 0) // scheme.segment_size + 1)
            start, stop = archive_range(scheme, segments)
            wanted = f"bytes={start}-{'' if last is None else stop}"
        headers = [*_for_slices(plain, header).headers, ("Range", wanted)]
        if names := header(WHOLE_IF_PRESENT):
            headers.append((title(WHOLE_IF_PRESENT), names))  # The servers then send all of a manifest at once.
        return plain._replace(headers=headers)

    def _result(
        self, read: FragmentQuorumRead, times: ReplicaTimes, plain: BackendRequest, header: Header, name: str
    ) -> ObjectReadResult | None:
        """Returns the response for the version that the quorum has chosen, or None if the servers no longer have it."""
        if times.is_known and not times.is_there:
            return ObjectReadResult(HTTPStatus.NOT_FOUND, not_found_headers(times.touched))
        head = self._metadata(read, times, plain) if times.is_known else self._metadata_on_handoff(plain)
        if head is None:
            return None if times.is_known else ObjectReadResult(HTTPStatus.NOT_FOUND, {})
        if head.status == HTTPStatus.NOT_FOUND:
            return ObjectReadResult(HTTPStatus.NOT_FOUND, not_found_headers(times.touched))  # The object has expired.
        exchanges = list(read.responses.values())
        read.responses.clear()
        nodes = partial(read.holders_first, times.data)
        is_disputed = _are_of_several_writes([head, *(each.head for each in exchanges)], times.data)
        try:
            result = None if is_disputed else self._found(head, exchanges, nodes, plain, header, name)
        finally:
            read.responses.update(enumerate(exchanges))
        if result is None and (winner := self._winning_write(read, times, plain)) is not None:
            if is_disputed or _are_of_several_writes([winner, head], times.data):
                return self._found(winner, [], nodes, plain, header, name)
        return result

    def _winning_write(
        self, read: FragmentQuorumRead, times: ReplicaTimes, plain: BackendRequest
    ) -> ResponseHead | None:
        """Returns a head of the write that k members have with this timestamp, or None.

        Fewer than k drives can keep fragments of a write that has lost to another one with the same timestamp. If all
        members respond and no write has k, equal bodies were committed as one write, and any of them describes it.
        """
        needed, found = self._place.erasure.data_fragments, []
        is_silent = self._services.faults.is_silent
        nodes = [node for node in read.holders_first(times.data) if node.index in read.versions or not is_silent(node)]
        with closing(self._heads(nodes, times, plain)) as heads:
            for head in heads:
                found.append(head)
                if (winner := _shared_by(needed, found, times, lambda identity: identity)) is not None:
                    return winner
        is_complete = len(found) == len(read.nodes)
        return _shared_by(needed, found, times, lambda identity: identity.etag) if is_complete else None

    def _found(
        self,
        head: ResponseHead,
        exchanges: list[BackendExchange],
        nodes: Callable[[], Sequence[ReplicaLocation]],
        plain: BackendRequest,
        header: Header,
        name: str,
    ) -> ObjectReadResult | None:
        """Returns the response for the version that `head` describes, or None if its fragments are unavailable.

        exchanges: The responses that may have fragments. They are removed from the list if they are taken over.
        nodes: As in FragmentSources.
        """
        version = ArchiveVersion.of(head.headers)
        if version is None:
            return None
        headers = _object_headers(head, version)
        found = _without_body(plain.method, header, headers, version)
        if isinstance(found, ObjectReadResult):
            return found
        status, parts = found
        if status == HTTPStatus.PARTIAL_CONTENT and isinstance(span := parts[0], ByteSpan):
            data = joined_slices(exchanges, version, span, self._place.settings.recoverable_node_timeout)
            if data is not None:
                return ObjectReadResult(status, headers | {"content-length": str(span.size)}, data)
        cohorts.next_stage()
        plain = plain.of_latest(head.headers)
        sources = FragmentSources(self._services, self._place, plain, self._use_replication, version, nodes)
        while exchanges:
            sources.adopt(exchanges.pop())
        cohorts.next_stage()
        body = _opened(DecodedBody(sources, version.layout, parts, name), headers)
        return None if body is None else ObjectReadResult(status, headers, body)

    def _metadata(self, read: FragmentQuorumRead, times: ReplicaTimes, plain: BackendRequest) -> ResponseHead | None:
        """Returns the head of a server that has this version with its last POST. It is a 404 if the object expired."""
        for exchange in read.responses.values():
            if exchange.head is not None and _describes(exchange.head, times):
                return exchange.head
        holders = [
            node
            for node in read.nodes
            if (versions := read.versions.get(node.index or 0)) and _has(versions, times)
        ]  # fmt: skip
        with closing(self._heads(holders, times, plain)) as heads:
            return next((head for head in heads if _describes(head, times)), None)

    def _heads(
        self, holders: Sequence[ReplicaLocation], times: ReplicaTimes, plain: BackendRequest
    ) -> Generator[ResponseHead]:
        """Queries servers for a version, one after the other, and yields their heads."""
        request = plain._replace(method="HEAD", headers=[*plain.headers, preferences_header([Preference(times.data)])])
        calls = self._services.primary_calls(self._place, request, self._use_replication, holders)
        calls.how_new = request
        try:
            while calls.active or calls.send_next(request):
                for _, head in calls.wait_for_heads():
                    yield head
        finally:
            calls.close()

    def _metadata_on_handoff(self, plain: BackendRequest) -> ResponseHead | None:
        """Returns the head of an object of which no primary has a record, and that a handoff has committed."""
        read = self._services.read_handoffs(self._place, plain._replace(method="HEAD"), self._use_replication)
        if read.winner is None:
            return None
        head = read.winner.head
        read.winner.discard()
        return head


def _for_slices(plain: BackendRequest, header: Header) -> BackendRequest:
    """Adds the client's range to a GET, if there is exactly one."""
    specs = ranges.parse(header("range")) if plain.method == "GET" else None
    if specs is None or len(specs) != 1:
        return plain
    return plain._replace(headers=[*plain.headers, (title(OBJECT_RANGE), f"bytes={specs[0]}")])


def _are_of_several_writes(heads: Iterable[ResponseHead | None], timestamp: Timestamp) -> bool:
    responses = dict(enumerate(head.headers for head in heads if head is not None))
    return len(responses) > 1 and len(set(identities_in(responses, timestamp).values())) > 1


def _shared_by(
    count: int, heads: Sequence[ResponseHead], times: ReplicaTimes, key: Callable[[WriteIdentity], Hashable]
) -> ResponseHead | None:
    """Returns a head that describes the version, and whose identity has the same key in at least `count` heads."""
    identities = identities_in(dict(enumerate(head.headers for head in heads)), times.data)
    counts = Counter(map(key, identities.values()))
    shared = sorted((identity, at) for at, identity in identities.items() if counts[key(identity)] >= count)
    return next((heads[at] for _, at in shared if _describes(heads[at], times)), None)


def _has(versions: FragmentVersions, times: ReplicaTimes) -> bool:
    return bool(versions.indexes(times.data)) and max(times.data, versions.posted or times.data) == times.touched


def _describes(head: ResponseHead, times: ReplicaTimes) -> bool:
    """Returns whether a response has the metadata of this version, or reports that the version has expired."""
    if timestamp_in(head.headers, CHANGED) != times.touched:
        return False
    if head.status == HTTPStatus.NOT_FOUND:
        return True
    return timestamp_in(head.headers, WRITTEN) == times.data


def _object_headers(head: ResponseHead, version: ArchiveVersion) -> dict[str, str]:
    """Returns the headers of an archive as a server with the whole object would send them."""
    headers = {name: head.headers[name] for name in filter(_describes_object, head.headers)}
    headers["etag"] = f'"{version.etag}"'
    headers["content-length"] = str(version.layout.size)
    return headers


@by_name
def _describes_object(name: str) -> bool:
    return name not in _OF_THE_ARCHIVE and not is_fragment_header(name)


def _without_body(
    method: str, header: Header, headers: dict[str, str], version: ArchiveVersion
) -> ObjectReadResult | tuple[int, Sequence[bytes | ByteSpan]]:
    """Evaluates conditions and ranges. Returns a response that needs no fragment, or a status and a body's parts."""
    size, etag = version.layout.size, compared_etag(header, headers, version.etag)
    modified_s, conditions = timestamp_in(headers, CHANGED).ceil_seconds, Conditions.of(header)
    verdict = PreconditionResult.PROCEED if conditions is None else conditions.verdict(etag, modified_s)
    if verdict is not PreconditionResult.PROCEED:
        status = HTTPStatus.PRECONDITION_FAILED if verdict is PreconditionResult.FAILED else HTTPStatus.NOT_MODIFIED
        return ObjectReadResult(status, headers | {"content-length": "0"}, b"")
    specs, spans = ranges.parse(header("range")) if method == "GET" else None, None
    if specs is not None and range_applies(header("if-range"), etag, modified_s) and not ignores_range(header, headers):
        spans = ranges.resolve(specs, size)
    if spans is None:
        has_body = method == "GET" and size > 0
        return (HTTPStatus.OK, [ByteSpan(0, size)]) if has_body else ObjectReadResult(HTTPStatus.OK, headers, b"")
    if not spans:
        headers |= {"content-range": ranges.unsatisfied(size), "content-length": str(len(_NOT_SATISFIABLE))}
        return ObjectReadResult(HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE, headers, _NOT_SATISFIABLE)
    if len(spans) == 1:
        headers["content-range"] = spans[0].content_range(size)
        return HTTPStatus.PARTIAL_CONTENT, spans
    framing = ranges.multipart(spans, size, headers.get("content-type", ""), os.urandom(16).hex())
    headers["content-type"] = framing.content_type
    return HTTPStatus.PARTIAL_CONTENT, [*(each for part in framing.parts for each in part), framing.tail]


def _opened(body: DecodedBody, headers: dict[str, str]) -> bytes | DecodedBody | None:
    """Returns a small body whole, and a large one with its first segment read. Returns None if that fails."""
    headers["content-length"] = str(body.length)
    is_open = False
    try:
        if body.length <= SMALL_BODY_BYTES:
            return b"".join(body)
        is_open = body.is_readable()
        return body if is_open else None
    except BodyLost:
        return None
    finally:
        if not is_open:
            body.close()
