"""Applies the POSTs of a write batch (writes.py).

The metadata of a packed object shares the sync of the batch. That of an object in a file becomes a file too, with syncs
of its own. Such POSTs run after the batch and side by side, so that they share the file system's journal commits.
"""

from collections.abc import Callable
from contextlib import suppress

from objstore.core.errors import DomainError
from objstore.core.wire.consistency.times import STALE_HEADERS
from objstore.core.wire.object_change import is_replaced_since_read
from objstore.core.wire.object_lock import is_unchecked
from objstore.core.wire.write_batches import DECLINED
from objstore.core.wire.write_records import PostRecord, row_header
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.object.consistency.late_writes import LateWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.post import MetadataChange
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.disk.device_threads import SHORT_THREADS
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, Batch

_Post = tuple[ReceivedRecord, PostRecord, ObjectAddress]


class PostBatch:
    """The POSTs of one batch. Call apply() within the batch, and finish() when that is durable."""

    __slots__ = ("_context", "_late", "_separate", "posts")

    def __init__(self, context: ObjectContext, late: LateWrites | None, posts: list[_Post]) -> None:
        self._context = context
        self._late = late
        self._separate: list[tuple[_Post, MetadataChange]] = []
        self.posts = posts

    def apply(self, batch: Batch, is_stale: Callable[[ObjectAddress], bool]) -> None:
        """Runs in a thread of the drive."""
        for post in self.posts:
            record, parsed, address = post
            with suppress(DomainError):
                change = self._change(batch, parsed, address)
                if change is None:
                    continue
                if is_stale(address):
                    record.headers = STALE_HEADERS
                if change.stored.checksum_store is None:
                    _write(post, change, batch.post)
                else:
                    self._separate.append((post, change))

    def finish(self) -> None:
        """Writes the POSTs of objects in files, and notes all POSTs in case the proxy repeats them."""
        bounded_map(SHORT_THREADS, self._write_separately, self._separate)
        for record, parsed, address in self.posts:
            if record.status != DECLINED and self._late is not None:
                self._late.remember(address, parsed.timestamp, "POST", "")

    def _change(self, batch: Batch, parsed: PostRecord, address: ObjectAddress) -> MetadataChange | None:
        """Returns None unless the POST is later than every change of an object that exists and does not expire."""
        stored, header = batch.stat(address), parsed.headers.get
        if isinstance(stored, Absent) or stored.delete_at_s is not None or is_unchecked(header, stored.headers):
            return None
        if self._context.markers(address.device, address.policy_index).of(address.hash_hex):
            return None
        if stored.timestamp >= parsed.timestamp or (stored.versions and stored.versions.latest >= parsed.timestamp):
            return None
        if is_replaced_since_read(header, stored.data_timestamp, stored.headers):
            return None
        sent = self._context.posted_headers_to_store(parsed.headers)
        return MetadataChange.of(stored, parsed.timestamp, header, sent)

    def _write_separately(self, separate: tuple[_Post, MetadataChange]) -> None:
        post, change = separate
        address = post[2]
        with suppress(DomainError):
            self._context.threads.run_batch(address.device, _write, post, change, self._context.engine(address).post)


def _write(post: _Post, change: MetadataChange, write: Callable[..., None]) -> None:
    record, parsed, address = post
    change.write(write, address, parsed.order)
    row = row_header(change.row(parsed.path, address.policy_index))
    record.status, record.headers = (
        HTTPStatus.ACCEPTED,
        {**change.response_headers(parsed.order), **row, **record.headers},
    )
