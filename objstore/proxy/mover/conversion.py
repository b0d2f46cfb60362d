"""Converts one name from one storage policy to another: copy, read back, retire.

The object is copied as it is stored, below all filters. Encrypted bodies, manifests, links and locks therefore need no
special treatment. Every step is a write with a timestamp that is derived from the object's own, so it loses against any
later write of a client, and can be repeated by anybody at any time. consistency/object_forms.py chooses the steps.
"""

from __future__ import annotations

import hashlib
import json
import random
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from urllib.parse import quote

from objstore.consistency.object_forms import (
    ConversionStep,
    conversion_step,
    copy_timestamp,
    is_same_body,
    original_timestamp,
    retiring_timestamp,
)
from objstore.consistency.write_quorum import is_done
from objstore.core.errors import DomainError
from objstore.core.http.headers import RESPONSE_HEADERS, environ_key
from objstore.core.names import wsgi_of
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp, decode
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import ConversionResult, ConvertedName
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.peers.exchange import BackendRequest
from objstore.proxy import listings
from objstore.proxy.consistency.container_deletion import ContainerDeletions
from objstore.proxy.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.consistency.removal_check import stored_request
from objstore.proxy.handlers.object_change import NO_BODY, ObjectChange, ObjectChanges
from objstore.proxy.handlers.object_put import ObjectPuts
from objstore.proxy.info_cache import InfoCache
from objstore.proxy.moves.forms import Names, PolicyForm, SpanningReader
from objstore.proxy.moves.outcome import retire, system_headers
from objstore.proxy.policy_types.interface import ObjectReadResult
from objstore.proxy.services import Services, uses_replication
from objstore.runtime import green
from objstore.storage.metadata_merge import MANIFEST, MANIFEST_AT
from objstore.wire.consistency.promise import WriteOrder
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.container_update import SENT_OVERRIDE
from objstore.wire.fragments import is_fragment_header
from objstore.wire.object_read import WRITTEN
from objstore.wire.shard_range import WANTS_ROWS

_STEPS_AT_MOST = 12
"""An object needs three steps. Each write of a client in between can add as many."""
_PAUSE_S = 0.05
_CONTENT_TYPE = "content-type"


class ConversionFailed(DomainError):
    """The name is unchanged for clients, and has to be converted again later."""


class ObjectConverter:
    """The converter of one worker."""

    def __init__(self, services: Services, infos: InfoCache, deletions: ContainerDeletions) -> None:
        self.services = services
        self.infos = infos
        self.changes = ObjectChanges(services)
        self.puts = ObjectPuts(services, deletions, self.changes)

    def convert(self, environ: Environ, names: Names, source: int, target: int, row: ObjectRow | None) -> ConvertedName:
        """Leaves the name's current state in `target`, and no object in `source`. Raises DomainError or PeerError.

        row: The name's row, if the caller has listed it.
        """
        return _NameConversion(self, environ, names, source, target, row).run()


class _NameConversion:
    def __init__(
        self,
        converter: ObjectConverter,
        environ: Environ,
        names: Names,
        source: int,
        target: int,
        row: ObjectRow | None,
    ) -> None:
        self._converter = converter
        self._services = converter.services
        self._environ = environ
        self._names = names
        self._source, self._target = source, target
        self._row = row
        self._reader = SpanningReader(converter.services, environ, names, (source, target))
        self._verified: Timestamp | None = None
        self._distrusted: Timestamp | None = None
        self._copied_bytes = 0
        self._problem = "clients keep changing it"

    def run(self) -> ConvertedName:
        has_changed, last = False, None
        self._row = self._row or self._listed_row()
        for _ in range(_STEPS_AT_MOST):
            # The source is read last. Once the target outranks it, no POST or DELETE goes to the source any more.
            target = self._reader.form(self._target)
            source = self._read_source(target)
            step = conversion_step(source.times, target.times, self._verified)
            if step is ConversionStep.NONE:
                if self._is_row_ahead(source, target):
                    return ConvertedName(ConversionResult.MISSING)
                result = ConversionResult.CONVERTED if has_changed else ConversionResult.UNCHANGED
                return ConvertedName(result, self._copied_bytes)
            if step is last:
                green.sleep(random.uniform(0, _PAUSE_S))  # A client's promise has probably blocked the step.
            self._take(step, source, target)
            has_changed, last = True, step
        raise ConversionFailed(self._problem)

    def _read_source(self, target: PolicyForm) -> PolicyForm:
        """Reads the source. A write that only a minority has is completed first if it could otherwise be lost."""
        if self._verified is not None:
            place = self._services.object_place(self._source, *self._names)
            headers = stored_request(place.path, self._source, self._environ).headers
            resolver = InDoubtResolver(self._services, place, headers, use_replication=uses_replication(self._environ))
            if resolver.run() is None:
                raise ConversionFailed("a write is in doubt until all of the object's servers respond")
        source = self._reader.form(self._source)
        return self._reader.form(self._source, is_thorough=True) if self._is_row_ahead(source, target) else source

    def _is_row_ahead(self, source: PolicyForm, target: PolicyForm) -> bool:
        """Returns whether the listing has an object in the source that neither policy has returned."""
        row = self._row
        if row is None or row.deleted or row.storage_policy_index != self._source:
            return False
        newest = max(original_timestamp(form.times.data) for form in (source, target))
        return original_timestamp(decode(row.created_at)[0]) > newest

    def _take(self, step: ConversionStep, source: PolicyForm, target: PolicyForm) -> None:
        if step is ConversionStep.COPY_TOMBSTONE:
            self._send("DELETE", target, copy_timestamp(source.times.data, (source.times, target.times)), {})
        elif step is ConversionStep.COPY_METADATA:
            self._send("POST", target, source.times.touched, _posted_headers(source.headers, target.headers))
        elif step is ConversionStep.COPY_BODY:
            stamp = target.times.data if self._has_listed_copy(source, target) else self._copy(source, target)
            if stamp is not None:
                self._verify(source, target, stamp)
        elif (name := _different_header(source, target)) is not None:
            self._problem = f"the copy differs from the original in the header {name}"
            self._verified, self._distrusted = None, target.times.data
        else:
            retire(self._services, self._environ, source)
            self._verified = None

    def _has_listed_copy(self, source: PolicyForm, target: PolicyForm) -> bool:
        """Returns whether an earlier attempt has left a copy and its row. Only that row outranks the retirement."""
        stamp = target.times.data
        if not is_same_body(source.times, target.times) or stamp == self._distrusted:
            return False
        row = self._listed_row() if stamp > retiring_timestamp(source.times) else None
        return row is not None and decode(row.created_at)[0] >= stamp

    def _copy(self, source: PolicyForm, target: PolicyForm) -> Timestamp | None:
        """Stores a copy and its row. Returns its timestamp, or None if a client's write has got in the way."""
        stamp = copy_timestamp(source.times.data, (source.times, target.times))
        listed = self._listing_headers(source)
        with self._opened(source, source.times.data) as found:
            if found is None:
                return None
            length = int(found.headers["content-length"])
            change = self._change("PUT", target, stamp, {**_stored_headers(found.headers), **listed})
            change.request.environ["wsgi.input"] = IteratorInput(_pieces(found), length)
            status = self._converter.puts.put(change, length).status
        if status == HTTPStatus.CREATED:
            self._copied_bytes += length
            return stamp
        if status != HTTPStatus.ACCEPTED:
            raise ConversionFailed(f"storage policy {self._target} has not stored the copy (status {status})")
        return None

    def _verify(self, source: PolicyForm, target: PolicyForm, stamp: Timestamp) -> None:
        """Reads the copy back, and compares the MD5 of its body with the original's ETag."""
        digest, self._distrusted = hashlib.md5(usedforsecurity=False), stamp
        with self._opened(target, stamp) as found:
            if found is None:
                return
            for piece in _pieces(found):
                digest.update(piece)
        if digest.hexdigest() == source.headers.get("etag", "").strip('"'):
            self._verified = stamp
        else:
            self._problem = f"the copy has the MD5 {digest.hexdigest()}, which is not the original's ETag"

    @contextmanager
    def _opened(self, form: PolicyForm, stamp: Timestamp) -> Iterator[ObjectReadResult | None]:
        """Opens the body that has this timestamp. The result is None if the policy has something else by now."""
        request = stored_request(form.place.path, form.policy_index, self._environ, "GET")
        found = self._reader.reader(form).read(request, "/" + "/".join(self._names), is_agreed=True)
        try:
            if found.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                raise ConversionFailed(f"storage policy {form.policy_index} cannot return it (status {found.status})")
            yield found if found.is_found and timestamp_in(found.headers, WRITTEN) == stamp else None
        finally:
            getattr(found.body, "close", lambda: None)()

    def _send(self, method: str, target: PolicyForm, stamp: Timestamp, headers: Mapping[str, str]) -> None:
        """Sends a POST or DELETE with its row."""
        changes, change = self._converter.changes, self._change(method, target, stamp, headers)
        plan, writer = changes.plan(change, [*changes.headers(change), NO_BODY]), changes.writer(change)
        write = writer.post(plan, WriteOrder.BY_DATE) if method == "POST" else writer.delete(plan)
        if write.status >= HTTPStatus.INTERNAL_SERVER_ERROR or write.status == HTTPStatus.BAD_REQUEST:
            raise ConversionFailed(f"storage policy {self._target} has refused a {method} (status {write.status})")
        if is_done(method, write.status):
            changes.is_listed(change, stamp, write)

    def _change(self, method: str, target: PolicyForm, stamp: Timestamp, headers: Mapping[str, str]) -> ObjectChange:
        """Returns a write to the target that no lock or condition applies to, because it changes no content."""
        sent = [*headers.items(), *system_headers(self._environ, self._target, stamp)]
        environ = {**self._environ, "REQUEST_METHOD": method, **{environ_key(name): value for name, value in sent}}
        info = replace(self._converter.infos.container(self._environ, *self._names[:2]), sysmeta={}, move=None)
        if not info.exists:
            raise ConversionFailed(f"the container is unavailable (status {info.status})")
        expires = int(headers["x-delete-at"]) if headers.get("x-delete-at") else None
        replicated = uses_replication(environ)
        return ObjectChange(Request(environ), self._names, target.place, self._target, info, stamp, expires, replicated)

    def _listing_headers(self, source: PolicyForm) -> dict[str, str]:
        """Returns the headers that give the copy the original's row. Not all of its values are stored in the object."""

        def describes_source(row: ObjectRow | None) -> bool:
            written = original_timestamp(source.times.data)
            return row is not None and not row.deleted and original_timestamp(decode(row.created_at)[0]) == written

        row = self._row if describes_source(self._row) else self._listed_row()
        if row is None or not describes_source(row):
            return {}
        values = {"size": str(row.size), "content-type": wsgi_of(row.content_type), "etag": wsgi_of(row.etag)}
        return {SENT_OVERRIDE + name: value for name, value in values.items()}

    def _listed_row(self) -> ObjectRow | None:
        """Returns the name's row from a quorum of the container's replicas."""
        account, container, name = self._names
        place, request = self._services.container_place(account, container), Request(self._environ)
        path = f"{place.path}?format=json&limit=1&prefix={quote(name.encode('utf-8', 'surrogateescape'), safe='')}"
        backend = BackendRequest("GET", path, listings.listing_headers(self._services, request, [WANTS_ROWS]))
        response = listings.fetch(self._services, request, place, backend)
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise ConversionFailed(f"the container cannot be listed (status {response.status})")
        return next((ObjectRow(**item) for item in json.loads(response.body) if item["name"] == name), None)


def _pieces(found: ObjectReadResult) -> Iterable[bytes]:
    assert found.body is not None
    return (found.body,) if isinstance(found.body, bytes) else found.body


def _stored_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns those headers of a server's response that belong to the object, in whichever policy it is."""
    return {
        name: value
        for name, value in headers.items()
        if name not in RESPONSE_HEADERS and name != MANIFEST_AT
        if not name.startswith(("x-backend-", "x-objstore-")) and not is_fragment_header(name)
    }


def _posted_headers(source: Mapping[str, str], target: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers of the POST that gives a copy its original's metadata."""
    headers = _stored_headers(source)
    if headers.get(_CONTENT_TYPE) == target.get(_CONTENT_TYPE):
        headers.pop(_CONTENT_TYPE, None)
    if MANIFEST in target:
        headers.setdefault(MANIFEST, "")
    return headers


def _different_header(source: PolicyForm, target: PolicyForm) -> str | None:
    """Returns the name of a header in which a copy differs from its original, unless a client has changed the copy."""
    is_as_new = original_timestamp(source.times.touched) == original_timestamp(target.times.touched)
    if not (is_same_body(source.times, target.times) and is_as_new):
        return None
    old, new = (
        {**_stored_headers(form.headers), "content-length": form.headers.get("content-length", "")}
        for form in (source, target)
    )
    return next((name for name in sorted(old | new) if old.get(name, "") != new.get(name, "")), None)
