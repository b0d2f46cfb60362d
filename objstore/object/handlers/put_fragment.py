"""The PUT of a fragment, on an erasure-coded policy (core/wire/fragments.py).

A proxy only prepares the fragment, and commits it with another request (commit.py). Replication stores it in its final
state. Rows are sent only for a committed version. See doc/formats/fragments.md.
"""

from collections.abc import Mapping

from objstore.core.errors import Conflict
from objstore.core.http.headers import LATER, is_true
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import (
    FRAGMENT_INDEX,
    Fragment,
    FragmentVersions,
    is_prepare_only,
    parse_index,
)
from objstore.core.wire.object_change import (
    OF_LATER_CONTAINER,
    is_from_deleted_container,
    is_replicated,
    replacement_headers,
)
from objstore.core.wire.object_lock import UNCHECKED, is_unchecked
from objstore.core.wire.update_targets import AGAIN
from objstore.core.wire.write_identity import is_same_write
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.commit import VersionCommits
from objstore.object.handlers.put_body import (
    PutBody,
    PutParameters,
    announced_headers,
    is_unwanted,
    refuse_conditional,
    without_rival_overrides,
)
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import ETAG, Absent, StoredObject


class FragmentPut:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._commits = VersionCommits(context)

    def __call__(self, request: Request, upload: PutParameters) -> Response:
        context, address = self._context, upload.address
        sync_headers, stored, lost = context.stat_for_write(request, address)
        refuse_conditional(request, lost)
        versions = stored.versions or FragmentVersions()
        refusal = self._check_existing(request, upload, stored, versions)
        if refusal is not None:
            return refusal
        later = {LATER: versions.latest.internal} if versions.latest > upload.timestamp else {}
        body = PutBody(context, request, upload)
        is_committed = not is_prepare_only(request.header)
        with context.change(request, address.device) as change:
            with body.intake:
                received = body.receive()
                if isinstance(received, Response):
                    return received
                fragment = context.fragment(address, upload.timestamp, received, is_committed=is_committed)
                if is_committed:
                    change.begin()
                self._store(request, address, body, received, fragment, versions)
            headers = {ETAG: f'"{received.get(ETAG, "")}"', **later}
            if not isinstance(stored, Absent):
                headers |= replacement_headers(stored.headers)
            if is_committed and not is_replicated(request.header):
                old_s = None if isinstance(stored, Absent) else stored.delete_at_s
                headers |= self._commits.report(request, upload.path, address, old_s)
        return plain(HTTPStatus.CREATED, headers=headers | sync_headers | context.fragment_state(address))

    def _check_existing(
        self, request: Request, upload: PutParameters, stored: StoredObject | Absent, versions: FragmentVersions
    ) -> Response | None:
        """Returns the response if the body is not needed. Raises Conflict if the committed version is newer."""
        address, timestamp = upload.address, upload.timestamp
        if isinstance(stored, Absent):
            if stored.timestamp is not None and stored.timestamp >= timestamp:
                raise Conflict(address.name, max(stored.timestamp, versions.latest))
            return None
        if is_from_deleted_container(request.header, stored.headers):
            return plain(HTTPStatus.GONE, OF_LATER_CONTAINER)
        if is_unwanted(self._context, request, stored):
            return plain(HTTPStatus.PRECONDITION_FAILED, "The object exists")
        if stored.data_timestamp < timestamp:
            return plain(HTTPStatus.FORBIDDEN, UNCHECKED) if is_unchecked(request.header, stored.headers) else None
        conflict = Conflict(address.name, versions.fragments[0].timestamp if versions.fragments else stored.timestamp)
        if stored.data_timestamp > timestamp:
            raise conflict
        if is_replicated(request.header):
            if parse_index(FRAGMENT_INDEX, request.header(FRAGMENT_INDEX)) in versions.indexes(timestamp):
                raise conflict
            return None
        is_own = is_same_write(stored.headers, announced_headers(self._context, request, upload))
        is_again = is_true(request.header(AGAIN))
        if is_prepare_only(request.header) and is_own and not is_again:
            return None  # A repair has overtaken this request.
        request = without_rival_overrides(request, stored)
        return refused(conflict, self._commits.report(request, upload.path, address, None, is_again=True))

    def _store(
        self,
        request: Request,
        address: ObjectAddress,
        body: PutBody,
        received: dict[str, str],
        fragment: Fragment,
        versions: FragmentVersions,
    ) -> None:
        """Stores the fragment, unless it is already there. Raises Conflict if another write has its timestamp."""
        if versions.indexes(fragment.timestamp) and not is_replicated(request.header):
            stored = self._stored_headers(address, fragment.timestamp)
            if stored is not None and not is_same_write(stored, received):
                raise Conflict(address.name, versions.latest)
        try:
            body.store(received, fragment)
        except Conflict:
            stored = (
                None if fragment.is_committed else self._stored_headers(address, fragment.timestamp, fragment.index)
            )
            if stored is None or not is_same_write(stored, received):
                raise

    def _stored_headers(
        self, address: ObjectAddress, timestamp: Timestamp, index: int | None = None
    ) -> Mapping[str, str] | None:
        """Returns the headers of the fragment that is stored with this timestamp, or None without one."""
        _, stored = self._context.stat(address, timestamp)
        if isinstance(stored, Absent) or stored.versions is None:
            return None
        return stored.headers if index is None or index in stored.versions.indexes(timestamp) else None
