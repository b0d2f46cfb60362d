"""Converts one name from one storage policy to another: copy, read back, retire.

The object is copied as it is stored, below all filters. Encrypted bodies, manifests, links and locks therefore need no
special treatment. Every step is a write with a timestamp that is derived from the object's own, so it loses against any
later write of a client, and can be repeated by anybody at any time. backend/consistency/object_forms.py chooses the
steps.
"""

import random
from collections.abc import Mapping

from objstore.backend.consistency.object_forms import (
    ConversionStep,
    conversion_step,
    copy_timestamp,
    follow_up_above_copies,
    is_same_body,
    original_timestamp,
    retiring_timestamp,
)
from objstore.backend.consistency.write_quorum import is_done
from objstore.core.object_row import ObjectRow
from objstore.core.stubs import STUB, Stub
from objstore.core.timestamp import Timestamp, decode
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.moves import ConversionResult, ConvertedName
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.consistency.in_doubt_writes import InDoubtResolver
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.handlers.object_change import NO_BODY, ObjectChanges
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.mover.stored_name import ConversionFailed, StoredName, stored_headers
from objstore.proxy.server.moves.forms import FormUnavailable, Names, PolicyForm, SpanningReader
from objstore.proxy.server.moves.retirement import is_replaced, retire
from objstore.proxy.server.services import Services, uses_replication
from objstore.runtime import green
from objstore.storage.metadata_merge import MANIFEST

_STEPS_AT_MOST = 12
"""An object needs three steps. Each write of a client in between can add as many."""
_PAUSE_S = 0.05
_CONTENT_TYPE = "content-type"


class ObjectConverter:
    """The converter of one worker."""

    def __init__(self, services: Services, infos: InfoCache, deletions: ContainerDeletions) -> None:
        self.services = services
        self.infos = infos
        self.changes = ObjectChanges(services, infos=infos)
        self.puts = ObjectPuts(services, deletions, self.changes)
        self.bodies = ClassBodies(infos, self.changes, self.puts)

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
        self._stored = StoredName(converter.infos, converter.puts, environ, names)
        self._source, self._target = source, target
        self._row = row
        self._reader = SpanningReader(converter.services, environ, names, (source, target))
        self._verified: Timestamp | None = None
        self._distrusted: Timestamp | None = None
        self._copied_bytes = 0
        self._problem = "clients keep changing it"

    def run(self) -> ConvertedName:
        has_changed, last = False, None
        self._row = self._row or self._stored.listed_row()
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
            self._release_replaced(source, target)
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
        source = self._reader.form(self._source, may_be_lost=True)
        if source.is_lost and not is_replaced(source, target.times.data):
            raise FormUnavailable(self._source, HTTPStatus.SERVICE_UNAVAILABLE)
        return self._reader.form(self._source, is_thorough=True) if self._is_row_ahead(source, target) else source

    def _is_row_ahead(self, source: PolicyForm, target: PolicyForm) -> bool:
        """Returns whether the listing has an object in the source that neither policy has returned."""
        row = self._row
        if row is None or row.deleted or row.storage_policy_index != self._source:
            return False
        newest = max(original_timestamp(form.times.data) for form in (source, target))
        return original_timestamp(decode(row.created_at)[0]) > newest

    def _release_replaced(self, source: PolicyForm, target: PolicyForm) -> None:
        """Deletes the body of a stub that a write to the other policy has replaced, before the stub itself is gone."""
        for form, other in ((source, target), (target, source)):
            if is_replaced(form, other.times.data) and (stub := Stub.of(form.headers)) is not None:
                self._converter.bodies.release(self._environ, self._names, stub)

    def _take(self, step: ConversionStep, source: PolicyForm, target: PolicyForm) -> None:
        if step is ConversionStep.COPY_TOMBSTONE:
            self._send("DELETE", target, copy_timestamp(source.times.data, (source.times, target.times)), {})
        elif step is ConversionStep.COPY_METADATA:
            stamp = source.times.touched
            if stamp <= target.times.touched:  # A follow-up to the PUT lies below the generation of the copy.
                stamp = follow_up_above_copies(stamp, (target.times,))
            self._send("POST", target, stamp, _posted_headers(source.headers, target.headers))
        elif step is ConversionStep.COPY_BODY:
            copied = target.times.data if self._has_listed_copy(source, target) else self._copy(source, target)
            if copied is not None:
                self._verify(source, target, copied)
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
        row = self._stored.listed_row() if stamp > retiring_timestamp(source.times) else None
        return row is not None and decode(row.created_at)[0] >= stamp

    def _copy(self, source: PolicyForm, target: PolicyForm) -> Timestamp | None:
        """Stores a copy and its row. Returns its timestamp, or None if a client's write has got in the way."""
        stamp = copy_timestamp(source.times.data, (source.times, target.times))
        listed = self._stored.listing_headers(source, self._row)
        with self._stored.opened(source, source.times.data) as found:
            if found is None:
                return None
            change = self._stored.change("PUT", target, stamp, {**stored_headers(found.headers), **listed})
            if not self._stored.put(change, found):
                return None
        self._copied_bytes += int(found.headers["content-length"])
        return stamp

    def _verify(self, source: PolicyForm, target: PolicyForm, stamp: Timestamp) -> None:
        """Reads the copy back, and compares the MD5 of its body with the original's ETag."""
        self._distrusted = stamp
        md5 = self._stored.read_md5(target, stamp)
        if md5 == source.headers.get("etag", "").strip('"'):
            self._verified = stamp
        elif md5 is not None:
            self._problem = f"the copy has the MD5 {md5}, which is not the original's ETag"

    def _send(self, method: str, target: PolicyForm, stamp: Timestamp, headers: Mapping[str, str]) -> None:
        """Sends a POST or DELETE with its row."""
        changes, change = self._converter.changes, self._stored.change(method, target, stamp, headers)
        plan, writer = changes.plan(change, [*changes.headers(change), NO_BODY]), changes.writer(change)
        write = writer.post(plan, WriteOrder.BY_DATE) if method == "POST" else writer.delete(plan)
        if write.status >= HTTPStatus.INTERNAL_SERVER_ERROR or write.status == HTTPStatus.BAD_REQUEST:
            raise ConversionFailed(f"storage policy {self._target} has refused a {method} (status {write.status})")
        if is_done(method, write.status):
            changes.is_listed(change, stamp, write)


def _posted_headers(source: Mapping[str, str], target: Mapping[str, str]) -> dict[str, str]:
    """Returns the headers of the POST that gives a copy its original's metadata."""
    headers = stored_headers(source)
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
    if STUB in target.headers and target.headers[STUB] != source.headers.get(STUB):
        return None  # A transition has followed the copy, and may have deleted the body of the source's stub.
    old, new = (
        {**stored_headers(form.headers), "content-length": form.headers.get("content-length", "")}
        for form in (source, target)
    )
    return next((name for name in sorted(old | new) if old.get(name, "") != new.get(name, "")), None)
