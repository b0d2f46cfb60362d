"""The steps that bucket moves and transitions share: reading, verifying and rewriting a name as it is stored."""

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from urllib.parse import urlencode

from objstore.backend.consistency.object_forms import (
    original_timestamp,
)
from objstore.core.errors import DomainError
from objstore.core.http.headers import RESPONSE_HEADERS, environ_key
from objstore.core.names import wsgi_of
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp, decode
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.container_info import RECORD_TYPE
from objstore.core.wire.container_update import SENT_OVERRIDE
from objstore.core.wire.fragments import is_fragment_header
from objstore.core.wire.object_read import WRITTEN
from objstore.core.wire.shard_range import ROWS
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import IteratorInput
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.handlers.object_change import ObjectChange
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.moves.forms import Names, PolicyForm
from objstore.proxy.server.moves.retirement import system_headers
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import uses_replication
from objstore.proxy.server.shards.listing import container_listing
from objstore.storage.metadata_merge import MANIFEST_AT

_OVERTAKEN = (HTTPStatus.ACCEPTED, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED)


class ConversionFailed(DomainError):
    """The name is unchanged for clients, and has to be converted again later."""


class StoredName:
    """One name, below all filters. The methods raise DomainError or PeerError."""

    def __init__(self, infos: InfoCache, puts: ObjectPuts, environ: Environ, names: Names) -> None:
        self._services = infos.services
        self._infos = infos
        self._puts = puts
        self._environ = environ
        self._names = names

    def put(self, change: ObjectChange, found: ObjectReadResult | None) -> bool:
        """Executes a change with an opened body, or with none. Returns False if a client's write has got in the way."""
        length = 0 if found is None else int(found.headers["content-length"])
        change.request.environ["wsgi.input"] = IteratorInput(() if found is None else pieces_of(found), length)
        status = self._puts.put(change, length).status
        if status != HTTPStatus.CREATED and status not in _OVERTAKEN:
            raise ConversionFailed(f"storage policy {change.policy_index} has not stored the copy (status {status})")
        return status == HTTPStatus.CREATED

    def read_md5(self, form: PolicyForm, stamp: Timestamp) -> str | None:
        """Reads the body that has this timestamp, and returns its MD5. The result is None as in opened()."""
        digest = hashlib.md5(usedforsecurity=False)
        with self.opened(form, stamp) as found:
            if found is None:
                return None
            for piece in pieces_of(found):
                digest.update(piece)
        return digest.hexdigest()

    @contextmanager
    def opened(self, form: PolicyForm, stamp: Timestamp) -> Iterator[ObjectReadResult | None]:
        """Opens the body that has this timestamp. The result is None if the policy has something else by now."""
        request = stored_request(form.place.path, form.policy_index, self._environ, "GET")
        found = reader_of(self._services, form.place, uses_replication(self._environ)).read(
            request, "/" + "/".join(self._names), is_agreed=True
        )
        try:
            if found.status not in (HTTPStatus.OK, HTTPStatus.NOT_FOUND):
                raise ConversionFailed(f"storage policy {form.policy_index} cannot return it (status {found.status})")
            yield found if found.is_found and timestamp_in(found.headers, WRITTEN) == stamp else None
        finally:
            getattr(found.body, "close", lambda: None)()

    def change(self, method: str, target: PolicyForm, stamp: Timestamp, headers: Mapping[str, str]) -> ObjectChange:
        """Returns a write to this policy that no lock or condition applies to, because it changes no content."""
        sent = [*headers.items(), *system_headers(self._environ, target.policy_index, stamp)]
        environ = {**self._environ, "REQUEST_METHOD": method, **{environ_key(name): value for name, value in sent}}
        info = replace(self._infos.container(self._environ, *self._names[:2]), sysmeta={}, move=None)
        if not info.exists:
            raise ConversionFailed(f"the container is unavailable (status {info.status})")
        expires = int(headers["x-delete-at"]) if headers.get("x-delete-at") else None
        replicated = uses_replication(environ)
        return ObjectChange(
            Request(environ), self._names, target.place, target.policy_index, info, stamp, expires, replicated
        )

    def listing_headers(self, source: PolicyForm, known: ObjectRow | None = None) -> dict[str, str]:
        """Returns the headers that give the copy the original's row. Not all of its values are stored in the object."""

        def describes_source(row: ObjectRow | None) -> bool:
            written = original_timestamp(source.times.data)
            return row is not None and not row.deleted and original_timestamp(decode(row.created_at)[0]) == written

        row = known if describes_source(known) else self.listed_row()
        if row is None or not describes_source(row):
            return {}
        values = {"size": str(row.size), "content-type": wsgi_of(row.content_type), "etag": wsgi_of(row.etag)}
        return {SENT_OVERRIDE + name: value for name, value in values.items()}

    def listed_row(self) -> ObjectRow | None:
        """Returns the name's row from a quorum of the container's replicas."""
        account, container, name = self._names
        query = urlencode({"limit": 1, "prefix": name}, errors="surrogateescape")
        get = {"REQUEST_METHOD": "GET", "QUERY_STRING": query, environ_key(RECORD_TYPE): ROWS}
        info = self._infos.container_leased(self._environ, account, container)
        response = container_listing(self._services, Request(self._environ | get), f"{account}/{container}", info)
        if not is_success(response.status) or not isinstance(response.body, bytes):
            raise ConversionFailed(f"the container cannot be listed (status {response.status})")
        return next((ObjectRow(**item) for item in json.loads(response.body) if item["name"] == name), None)


def pieces_of(found: ObjectReadResult) -> Iterable[bytes]:
    assert found.body is not None
    return (found.body,) if isinstance(found.body, bytes) else found.body


def stored_headers(headers: Mapping[str, str]) -> dict[str, str]:
    """Returns those headers of a server's response that belong to the object, in whichever policy it is."""
    return {
        name: value
        for name, value in headers.items()
        if name not in RESPONSE_HEADERS and name != MANIFEST_AT
        if not name.startswith(("x-backend-", "x-objstore-")) and not is_fragment_header(name)
    }
