"""Moves the body of one name to the policy of a storage class: copy, read back, replace the object with a stub.

The stub is the next generation of the object (backend/consistency/object_forms.py), so it keeps the object's time,
loses to any later write, and lies below the object's POSTs. The body is named after the stub's timestamp, so that
repeated and concurrent attempts store the same body and the same stub. See doc/decisions/0067-storage-classes.md.
"""

from collections.abc import Iterable
from contextlib import suppress
from itertools import chain

from objstore.backend.consistency.object_forms import copy_timestamp, is_retired, original_timestamp
from objstore.core.entries import entry_id
from objstore.core.errors import DomainError
from objstore.core.row_etag import PLACED, STORAGE_CLASS, placed_class, with_parameters
from objstore.core.stubs import STORED_CLASS, STUB, Names, Stub, without_stub
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import KEPT_OVERRIDE, ROW_ETAG, SENT_OVERRIDE
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, Environ
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.proxy.server.handlers.object_change import ObjectChange
from objstore.proxy.server.mover.body_owners import possible_owners
from objstore.proxy.server.mover.conversion import ObjectConverter
from objstore.proxy.server.mover.stored_name import ConversionFailed, StoredName, pieces_of, stored_headers
from objstore.proxy.server.moves.forms import PolicyForm, SpanningReader, current_form

_ATTEMPTS = 4
"""How often a transition starts again because a POST or another daemon has changed the object."""


class Transitions:
    """The transitions of one worker. The methods raise DomainError or PeerError."""

    def __init__(self, converter: ObjectConverter) -> None:
        self._services = converter.services
        self._infos = converter.infos
        self._puts = converter.puts
        self._bodies = converter.bodies

    def transition(
        self, environ: Environ, names: Names, written: Timestamp | None, storage_class: str, index: int | None = None
    ) -> bool:
        """Works as MoveService.transition(). `index` overrides the policy of the class."""
        if index is None:
            if (policy := self._services.cluster.policies.by_class.get(storage_class)) is None:
                raise ConversionFailed(f"the storage class {storage_class} has no storage policy")
            index = policy.index
        home, attempted = self._home(environ, names), dict[Stub, Timestamp]()
        self._bodies.check_support(home, index)
        try:
            for _ in range(_ATTEMPTS):
                form = self._form(environ, names, home)
                written = written or form.times.data
                if not form.times.is_there or original_timestamp(form.times.data) != original_timestamp(written):
                    return False
                if form.headers.get(STORED_CLASS) == storage_class == placed_class(form.headers.get(ROW_ETAG, "")):
                    return True
                self._attempt(environ, names, form, Stub(index, storage_class, "", 0, ""), attempted)
            raise ConversionFailed("clients keep changing it")
        finally:
            for stub, stamp in attempted.items():
                with suppress(DomainError):
                    self.settle(environ, names, stub, stamp)

    def settle(
        self, environ: Environ, owner: Names, stub: Stub, stamp: Timestamp | None, *, is_old: bool = False
    ) -> bool:
        """Deletes a body if its stub does not exist and cannot appear any more. Returns whether it did.

        owner: The names of the stub, or of its key if the body is named after that.
        stamp: The timestamp of the stub, if it is known.
        is_old: The body is older than reclaim_age, so that its stub cannot be waiting on a replica that is down.
        """
        owners: Iterable[Names] = [owner]
        if (least := stub.least_owner_id) is not None and entry_id(owner[2]) is None:
            owners = chain(possible_owners(self._infos, environ, owner, least), owners)
        is_unused = all(self._is_unused(environ, each, stub, stamp, is_old) for each in owners)
        return is_unused and self._bodies.release(environ, owner, stub)

    def _is_unused(self, environ: Environ, owner: Names, stub: Stub, stamp: Timestamp | None, is_old: bool) -> bool:
        home = self._infos.container(environ, *owner[:2])
        if home.exists and _has_stub(self._form(environ, owner, home.policy_index), stub):
            return False
        # A move can have put the stub into any policy.
        policies = [policy.index for policy in self._services.cluster.policies]
        forms = SpanningReader(self._services, environ, owner, policies).forms(is_thorough=is_old)
        if any(form.is_lost for form in forms):
            return False
        current = current_form(forms)
        times = current.times
        if is_retired(times) or any(_has_stub(form, stub) for form in forms):
            return False
        if stamp is not None and times.is_there and original_timestamp(times.data) == original_timestamp(stamp):
            if not (STUB in current.headers and times.data >= stamp):
                # The stub would replace the only other copy however late it arrived, so the transition is completed.
                if is_old:
                    self.transition(environ, owner, stamp, stub.storage_class, stub.policy_index)
                return False
            return times.data > stamp
        if times.is_known or not is_old:
            return is_old or (stamp is not None and times.data > stamp)
        row = self._stored(environ, owner).listed_row() if home.status != HTTPStatus.NOT_FOUND else None
        return row is None or bool(row.deleted)  # Otherwise the stub may be on drives that are missing.

    def _attempt(
        self, environ: Environ, names: Names, form: PolicyForm, wanted: Stub, attempted: dict[Stub, Timestamp]
    ) -> None:
        """Tries to store the next generation. `attempted` gets the stubs that may not last, with their timestamps."""
        stored, stamp = self._stored(environ, names), copy_timestamp(form.times.data, (form.times,))
        shown, listed = without_stub(form.headers), stored.listing_headers(form)
        size, etag = int(shown["content-length"]), shown["etag"].strip('"')
        row = shown.get(ROW_ETAG) or listed.get(f"{SENT_OVERRIDE}etag", etag)
        headers = {**stored_headers(form.headers), **listed, STORED_CLASS: wanted.storage_class}
        headers[ROW_ETAG] = with_parameters(row, {STORAGE_CLASS: wanted.storage_class, PLACED: wanted.storage_class})
        if size == 0 or "x-static-large-object" in shown:  # A link or a manifest only gets the label.
            with stored.opened(form, form.times.data) as found:
                if found is not None:
                    stored.put(self._switch(environ, names, form, stamp, headers), found)
            return
        stub = wanted._replace(id=f"{stamp.internal}-{etag}", size=size, etag=etag)
        attempted[stub] = stamp
        if (old := Stub.of(form.headers)) is not None:
            attempted[old] = form.times.data
        if self._has_body(environ, names, stub, needs_row=True) or self._copy(environ, names, form, stub):
            del headers["etag"]
            headers.setdefault(f"{KEPT_OVERRIDE}size", str(size))
            stored.put(self._switch(environ, names, form, stamp, headers | {STUB: stub.dump()}), None)

    def _copy(self, environ: Environ, names: Names, form: PolicyForm, stub: Stub) -> bool:
        """Stores and verifies the body. Returns False if a client has replaced the object."""
        old = Stub.of(form.headers)
        holder = names if old is None else old.body(names)
        source = form if old is None else self._form(environ, holder, old.policy_index)
        with self._stored(environ, holder).opened(source, source.times.data) as found:
            if found is None:
                return False
            body, content_type = IteratorInput(pieces_of(found), stub.size), form.headers.get("content-type", "")
            status = self._bodies.store(environ, names, stub, body, stub.size, content_type).status
        if status != HTTPStatus.CREATED:
            raise ConversionFailed(f"storage policy {stub.policy_index} has not stored the body (status {status})")
        if not self._has_body(environ, names, stub):
            raise ConversionFailed(f"storage policy {stub.policy_index} does not return the body that it has stored")
        return True

    def _has_body(self, environ: Environ, names: Names, stub: Stub, *, needs_row: bool = False) -> bool:
        """Reads the body, and returns whether it has the stub's MD5. An interrupted PUT may have left no row."""
        stored, form = self._stored(environ, stub.body(names)), self._form(environ, stub.body(names), stub.policy_index)
        if not form.times.is_there or (needs_row and not stored.listing_headers(form)):
            return False
        return stored.read_md5(form, form.times.data) == stub.etag

    def _switch(
        self, environ: Environ, names: Names, form: PolicyForm, stamp: Timestamp, headers: dict[str, str]
    ) -> ObjectChange:
        """Returns the PUT of the next generation. Raises ConversionFailed if the container has begun to move."""

        def refusal() -> Response | None:
            now = self._form(environ, names, self._home(environ, names))
            return None if now.times == form.times else Response(HTTPStatus.PRECONDITION_FAILED)

        if self._home(environ, names) != form.policy_index:
            raise ConversionFailed("its bucket has been moved")
        change = self._stored(environ, names).change("PUT", form, stamp, headers)
        # A follow-up to the object's last change differs from it only in the offset. Unless that change is a later
        # POST, the new generation would supersede the follow-up, so the write needs promises.
        if stamp > form.times.touched:
            change.request.environ[CONDITION] = refusal
        return change

    def _home(self, environ: Environ, names: Names) -> int:
        """Returns the policy of the name's container. Raises ConversionFailed while that is being moved."""
        info = self._infos.container_leased(environ, *names[:2])
        if not info.exists or info.is_moving:
            why = "is being moved" if info.exists else f"is unavailable (status {info.status})"
            raise ConversionFailed(f"its bucket {why}")
        return info.policy_index

    def _form(self, environ: Environ, names: Names, policy_index: int) -> PolicyForm:
        return SpanningReader(self._services, environ, names, ()).form(policy_index)

    def _stored(self, environ: Environ, names: Names) -> StoredName:
        return StoredName(self._infos, self._puts, environ, names)


def _has_stub(form: PolicyForm, stub: Stub) -> bool:
    own = Stub.of(form.headers) if form.times.is_there else None
    return own is not None and own[:3] == stub[:3]
