"""The POST handler, which replaces an object's user metadata and optionally its content type.

Metadata and content type have separate timestamps, and each is compared with the stored one independently. A request,
usually from a replicator, may carry a newer content type with older metadata, or the reverse. See
doc/formats/objects.md and doc/formats/servers.md.
"""

from collections.abc import Callable
from typing import NamedTuple

from objstore.core.entries import HIDDEN, listed_type
from objstore.core.errors import BadRequest, Conflict, Damaged
from objstore.core.names import BackendPath
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.version_names import is_deleted
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.container_update import ContainerUpdate, listing_values
from objstore.core.wire.header_values import Header
from objstore.core.wire.object_change import TYPE, is_replaced_since_read, is_replicated
from objstore.core.wire.object_lock import UNCHECKED, is_unchecked
from objstore.core.wire.object_read import WRITTEN, not_found_headers, opens_expired
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import ExpiryUpdates, parse_delete_at
from objstore.object.handlers.promise import retry_while_promised
from objstore.object.updates.container_updates import (
    NO_MORE_HEADERS,
    MoreHeaders,
    RowUpdate,
    UpdateDestinations,
    cause_of,
    container_replicas,
)
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_TYPE, CRC_HEADER, Absent, StoredObject
from objstore.storage.metadata_merge import MANIFEST, MANIFEST_AT, carried_attributes

_SYSMETA = "x-object-sysmeta-"


class PostHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._expiries = ExpiryUpdates(context)

    def __call__(self, request: Request) -> Response:
        """Handles a POST. If it is later than a promised write, it waits for that write and applies to the result."""
        return retry_while_promised(
            lambda: self._post(request),
            lambda promised: promised.timestamp < request.timestamp() and not is_replicated(request.header),
        )

    def _post(self, request: Request) -> Response:
        path, address = self._context.locate_for_change(request)
        timestamp = request.timestamp()
        delete_at_s = parse_delete_at(request, timestamp)
        primaries = self._context.primaries(address)
        sync_headers, stored, lost = self._context.stat_for_write(request, address)
        if lost is not None and lost.data is not None:
            raise Damaged("The object")  # A POST keeps some of the metadata, such as a lock.
        own = sync_headers | primaries
        if stored.versions is not None:
            own |= stored.versions.headers()
        if isinstance(stored, Absent):
            return plain(HTTPStatus.NOT_FOUND, headers=not_found_headers(stored.timestamp) | own)
        if stored.is_expired(self._context.clock.now()) and not opens_expired(request.header):
            return plain(HTTPStatus.NOT_FOUND, headers=not_found_headers(stored.timestamp) | own)
        if is_unchecked(request.header, stored.headers):
            return plain(HTTPStatus.FORBIDDEN, UNCHECKED)
        is_replaced = is_replaced_since_read(request.header, stored.data_timestamp, stored.headers)
        if is_replaced and not is_replicated(request.header):
            return refused(Conflict(address.name, stored.timestamp), own)
        post = MetadataChange.of(
            stored, timestamp, request.header, self._context.headers_to_store(request, with_sysmeta=False)
        )
        replicas = container_replicas(request, path)
        if stored.timestamp >= timestamp and post.typed_at <= stored.content_type_timestamp:
            more = NO_MORE_HEADERS
            if stored.timestamp == timestamp:
                # This is a repeat of the same POST, whose row some container servers have not accepted.
                more = self._report(request, path, address, post, None, replicas, is_again=True)
            return refused(Conflict(address.name, stored.timestamp), more)
        order = WriteOrder.of(request.header)
        write = self._context.engine(address).post
        with self._context.change(request, address.device) as change:
            change.begin()
            with self._context.updates.announced(replicas):
                self._context.threads.run_short(address.device, post.write, write, address, order)
            more = self._report(request, path, address, post, delete_at_s, replicas)
        if stored.versions is not None:
            own |= self._context.fragment_state(address)
        headers = {**post.response_headers(order), **more, **own, **self._context.primaries(address)}
        return plain(HTTPStatus.ACCEPTED, headers=headers)

    def _report(
        self,
        request: Request,
        path: BackendPath,
        address: ObjectAddress,
        post: MetadataChange,
        delete_at_s: int | None,
        replicas: UpdateDestinations,
        *,
        is_again: bool = False,
    ) -> MoreHeaders:
        stored = post.stored
        queued: tuple[RowUpdate, ...] = ()
        if post.timestamp > stored.timestamp:
            queued = self._expiries.changed(
                request, path, address, stored.data_timestamp, stored.object_size, delete_at_s, stored.delete_at_s
            )
        row = post.row(path, address.policy_index)._replace(cause=cause_of(request))
        reports = [*queued, RowUpdate(row, replicas)]
        return self._context.updates.send(address.device, address.policy_index, reports, is_again=is_again)


class MetadataChange(NamedTuple):
    """The effect of a POST on a stored object, whether it has arrived as a request or as a record.

    headers: The metadata after the POST, without the content type.
    typed_at: The timestamp of the content type.
    """

    stored: StoredObject
    timestamp: Timestamp
    headers: dict[str, str]
    content_type: str
    typed_at: Timestamp

    @classmethod
    def of(cls, stored: StoredObject, timestamp: Timestamp, header: Header, sent: dict[str, str]) -> MetadataChange:
        """`header` returns the headers of the POST, and `sent` are those to be stored. Raises BadRequest."""
        headers = sent | _preserved_headers(header, stored, sent) | _manifest(header, stored, timestamp)
        return cls(stored, timestamp, headers, *_content_type(header, stored, timestamp))

    def write(self, post: Callable[..., None], address: ObjectAddress, order: WriteOrder) -> None:
        """Stores the change through the post() of an engine or a batch."""
        # A content type from the PUT stays with the data. One from a POST is copied to each new metadata file.
        if self.typed_at > self.stored.data_timestamp:
            post(address, self.timestamp, self.headers | {CONTENT_TYPE: self.content_type}, self.typed_at, order=order)
        else:
            post(address, self.timestamp, self.headers, None, order=order)

    def row(self, path: BackendPath, policy_index: int) -> ContainerUpdate:
        stored = self.stored
        size, _, etag = listing_values(stored.size, stored.headers)
        return ContainerUpdate(
            "PUT", *path.of_object, policy_index, stored.data_timestamp,
            size, listed_type(self.content_type, self.headers), etag,
            self.typed_at, max(self.timestamp, stored.timestamp),
        )  # fmt: skip

    def response_headers(self, order: WriteOrder) -> dict[str, str]:
        headers = {TYPE: self.content_type}
        headers.update(
            (name, value)
            for name, value in self.stored.headers.items()
            if name.startswith(_SYSMETA) and not name.startswith(CRC_HEADER)
        )
        if order is not WriteOrder.BY_DATE:
            headers[WRITTEN] = self.stored.data_timestamp.internal
        return headers


def _content_type(header: Header, stored: StoredObject, timestamp: Timestamp) -> tuple[str, Timestamp]:
    """Returns the content type after this POST, and its timestamp. The request's type wins only if it is newer than the
    stored one."""
    value = header("content-type")
    stated = header("content-type-timestamp")
    if value:
        try:
            moment = timestamp if stated is None else Timestamp.parse(stated)
        except InvalidTimestamp as error:
            raise BadRequest(f"Invalid Content-Type-Timestamp: {error}") from None
        if moment > stored.content_type_timestamp:
            return value, moment
    return stored.headers.get(CONTENT_TYPE, ""), stored.content_type_timestamp


def _preserved_headers(header: Header, stored: StoredObject, sent: dict[str, str]) -> dict[str, str]:
    """Returns the S3 metadata, such as the object's ACL, which survives a POST that does not set it.

    Swift API clients do not know this metadata, and must not change access to an object by setting unrelated metadata.
    """
    if is_replicated(header):
        return {}
    own = stored.headers
    if is_deleted(own.get(CONTENT_TYPE, "")):
        # No client changes a delete marker, so the POST is meant for a later body, whose row must not be hidden.
        own = {name: value for name, value in own.items() if name != HIDDEN}
    return carried_attributes(own, sent, stored.data_timestamp)


def _manifest(header: Header, stored: StoredObject, timestamp: Timestamp) -> dict[str, str]:
    """Returns the headers that let storage/metadata_merge.py find the X-Object-Manifest in effect. A replicated POST is
    stored unchanged."""
    if is_replicated(header):
        return {}
    if header(MANIFEST) is not None:
        return {MANIFEST_AT: timestamp.internal}
    if MANIFEST_AT not in stored.headers:
        return {}
    return {name: stored.headers[name] for name in (MANIFEST, MANIFEST_AT) if name in stored.headers}
