"""Copies the parts of a multipart object into a new upload, which encrypts them differently.

An object is reported as encrypted only if all its parts are, so a restore cannot share such parts with the old version.
The functions raise OperationRefused.
"""

import hashlib
import json
from collections.abc import Callable
from contextlib import closing, suppress

from objstore.core.encryption import ENCRYPTION, ObjectEncryption
from objstore.core.row_etag import joined, split
from objstore.core.uploads import UPLOAD_ID, commit_marker_name, parts_prefix
from objstore.core.wire.container_update import ROW_ETAG
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import ExactCopy
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import Applied
from objstore.proxy.object_layer.parts import PartCleanup
from objstore.proxy.object_layer.upload_manifests import MANIFEST_BYTES_MAX, MANIFEST_FLAG
from objstore.proxy.object_layer.uploads import UploadContainer
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 4


class _UnlistedPart(StoreUnavailable):
    """A manifest refers to a name that the upload does not have."""


class UploadCopy:
    """A new upload of the request's key, with the parts of the upload `source`."""

    def __init__(self, store: BoundStore, request: ObjectRequest, source: str, encryption: ObjectEncryption) -> None:
        self._store, self._key, self._source = store, request.path, source
        self._headers = {ENCRYPTION: encryption.dump()}
        self._uploads = UploadContainer(PartCleanup(store), request)
        self._upload = self._uploads.new_upload(request.path.obj or "")
        self._names: dict[str, None] = {}

    def complete(self, put: Callable[[], SubResponse]) -> SubResponse:
        """Copies the parts, and then calls put(), which stores the result of manifest()."""
        names = (row["name"] for row in self._uploads.cleanup.listed_parts(self._key, self._source)[1])
        self._names = dict.fromkeys(name for name in names if name != commit_marker_name(self._source))
        self._upload.begin(self._headers)
        try:
            bounded_map(_CONCURRENCY, self._copy, list(self._names))
            return self._upload.complete(put)
        except OperationRefused:
            with suppress(OperationRefused):  # The upload then stays in progress, until a user or a rule aborts it.
                self._upload.abort()
            raise

    def manifest(self, found: SubResponse) -> SubResponse:
        """Returns a stored manifest of the old upload as one of the new upload."""
        segments = json.loads(found.read(MANIFEST_BYTES_MAX))
        for segment in segments:
            container, _, name = segment["name"][1:].partition("/")
            if name not in self._names:
                raise _UnlistedPart("Not all parts of the version could be listed.")
            segment["name"] = f"/{container}/{self._renamed(name)}"
        body = json.dumps(segments).encode()
        etag = hashlib.md5(body, usedforsecurity=False).hexdigest()
        headers = found.headers | {"etag": etag, "content-length": str(len(body))}
        if UPLOAD_ID in headers:
            headers[UPLOAD_ID] = self._upload.id
        if ROW_ETAG in headers:
            headers[ROW_ETAG] = joined(etag, split(headers[ROW_ETAG])[1])
        return SubResponse(found.status_line, list(headers.items()), (body,))

    def _copy(self, name: str) -> None:
        is_there, headers, response = self._store.open(self._uploads.path._replace(obj=name))
        with closing(response):
            if not is_there:
                raise StoreUnavailable("The parts of the version were changed while they were being copied.")
            try:
                found = self.manifest(response) if MANIFEST_FLAG in headers else response
            except _UnlistedPart:
                # A completion with another list has left this nested manifest. If the version needs it, its own fails.
                del self._names[name]
                return
            copy = self._uploads.path._replace(obj=self._renamed(name))
            result = self._store.write(copy, ExactCopy(found, expires=False, headers=self._headers))
        if not isinstance(result, Applied):
            raise StoreUnavailable("A part of the version could not be copied.")

    def _renamed(self, name: str) -> str:
        return parts_prefix(self._upload.id) + name.removeprefix(parts_prefix(self._source))
