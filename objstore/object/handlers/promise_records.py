"""Applies the PROMISE records of a write batch (writes.py), whose promises share the sync of its writes.

The server responds to a refusal instead of declining the record, because competing writers make refusals ordinary.
"""

from contextlib import suppress

from objstore.backend.peers.local.objects import object_headers
from objstore.core.entries import BODY_OF
from objstore.core.errors import Conflict, DomainError
from objstore.core.wire.consistency.promise import unresolved_headers
from objstore.core.wire.consistency.promised_read import READS, STATE, is_promisable
from objstore.core.wire.entries import KEY_HEAD
from objstore.core.wire.fragments import OBJECT_ETAG, is_fragment_header
from objstore.core.wire.object_read import CHANGED, VERSIONS, WRITTEN, not_found_headers
from objstore.core.wire.write_batches import to_json
from objstore.core.wire.write_records import PromiseRecord
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.object.context import ObjectContext
from objstore.object.handlers.promise import apply_promise
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_LENGTH, ETAG, Absent, Batch, StoredObject
from objstore.storage.keys import names_whole_key

ReceivedPromise = tuple[ReceivedRecord, PromiseRecord, ObjectAddress]
_Result = tuple[int, dict[str, str]]


class PromiseBatch:
    """Applies records in a thread of the drive."""

    __slots__ = ("_context", "_batch")

    def __init__(self, context: ObjectContext, batch: Batch) -> None:
        self._context = context
        self._batch = batch

    def apply(self, promises: list[ReceivedPromise]) -> None:
        for record, parsed, address in promises:
            with suppress(DomainError):
                record.status, record.headers = (
                    self._read_and_promise(parsed, address)
                    if READS in parsed.headers
                    else self._promise(parsed, address)
                )

    def _promise(self, parsed: PromiseRecord, address: ObjectAddress) -> _Result:
        try:
            headers = apply_promise(self._context, self._batch, address, parsed.timestamp, parsed.headers.get)
        except Conflict as error:
            return HTTPStatus.CONFLICT, {CHANGED: error.timestamp.internal}
        return HTTPStatus.NO_CONTENT, headers

    def _read_and_promise(self, parsed: PromiseRecord, address: ObjectAddress) -> _Result:
        # Read the promises first. A write is committed before its promise is removed, so at least one of them is seen.
        unresolved = unresolved_headers(self._batch.unresolved_promises(address))
        state = self._key_state(address) if names_whole_key(address) else _state_of(self._batch.stat(address))
        markers = self._context.markers(address.device, address.policy_index)
        if state is None or markers.with_prefix_of(address.hash_hex):
            return HTTPStatus.CONFLICT, {}
        reported = {**unresolved, STATE: to_json(state)}
        if not is_promisable(parsed.headers, state):
            return HTTPStatus.PRECONDITION_FAILED, reported
        changed = state.get(CHANGED, "")
        seen = {CHANGED: changed, WRITTEN: state.get(WRITTEN, changed), KEY_HEAD: state.get(KEY_HEAD, "")}
        status, headers = self._promise(parsed._replace(headers=seen), address)
        return status, headers | ({STATE: reported[STATE]} if status == HTTPStatus.NO_CONTENT else reported)

    def _key_state(self, whole_key: ObjectAddress) -> dict[str, str] | None:
        null = self._context.null_address(whole_key)
        latest = self._batch.latest_entry(null)
        if latest.head.position:
            state = _state_of(self._batch.stat(latest.address(null)))
            if state is None or not latest.is_described_by(state):
                return None
        else:
            state = not_found_headers(latest.last_removal)
        return None if latest.head.is_unsettled else state | {KEY_HEAD: latest.head.dump()}


def _state_of(stored: StoredObject | Absent) -> dict[str, str] | None:
    """Returns the headers of a HEAD, which are the same for all fragments, or None if a quorum read must decide."""
    if stored.versions is not None and stored.versions.prepared:
        return None
    if isinstance(stored, Absent):
        return not_found_headers(stored.timestamp)
    if "x-delete-at" in stored.headers or BODY_OF in stored.headers:
        return None
    headers = object_headers(stored)
    headers[CONTENT_LENGTH] = str(stored.object_size)
    if stored.fragment is None:
        return headers
    headers[ETAG] = f'"{stored.headers.get(OBJECT_ETAG)}"'
    return {name: value for name, value in headers.items() if name != VERSIONS and not is_fragment_header(name)}
