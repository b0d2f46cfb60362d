"""The deletion of multipart upload parts that no object needs any more.

An object that an upload created records the upload's id. The object can be the current one under its key, or a version.
Manifests are never copied anywhere else, because no client can name a part.

Each of these locations is read with X-Newest, and the parts are only deleted once all of them are confirmed not to need
the parts. The parts are queued for the expirer, which waits for the downloads that are in progress
(wire/part_holds.py). If the queue refuses them, they are deleted at once.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from objstore.core.entries import null_name
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.row_etag import split
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.uploads import (
    S3_ETAG,
    UPLOAD_ID,
    UploadState,
    commit_marker_name,
    hidden_container,
    is_id,
    parse_upload,
    parts_prefix,
    swift_upload_container,
    swift_upload_prefix,
    upload_name,
    upload_of_part,
)
from objstore.core.version_names import legacy_prefix, version_name, versions_container
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import DeletionService, Environ
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.errors import StoreUnavailable
from objstore.object_access.request import check_not_converted
from objstore.object_access.store import ObjectStore, is_gone
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.legacy import container_named, location_of
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 8


@dataclass(frozen=True, slots=True)
class UploadedObject:
    """An object that an upload created.

    etag: The S3 ETag, or "" if it is unknown.
    at: The object's timestamp.
    """

    upload: str
    etag: str = ""
    at: Timestamp | None = None


class PartCleanup:
    """The methods raise StoreUnavailable."""

    def __init__(self, store: ObjectStore) -> None:
        self.store = store

    def release(
        self, environ: Environ, path: ClientPath, info: ContainerInfo, made: UploadedObject, *, is_over: bool = False
    ) -> bool:
        """Deletes the parts and the completion record of an upload, unless an object under `path` needs them.

        An upload with a commit marker keeps its parts too. Its completion has not finished, and the client may repeat
        it, which would store the object again.

        is_over: Whether the caller knows that no request is completing the upload.

        Returns whether the parts were deleted.
        """
        # List first, because a completion removes its marker after it has stored the object.
        parts = None if is_over else self.listed_parts(environ, path, made.upload)
        if parts is not None and any(row["name"] == commit_marker_name(made.upload) for row in parts[1]):
            return False
        if self.object_using_parts(environ, path, info, made) is not None:
            return False
        self.delete_listed(environ, *(parts or self.listed_parts(environ, path, made.upload)))
        self.delete_now(environ, _hidden(path), [upload_name(UploadState.DONE, path.obj or "", made.upload)])
        return True

    def clear(self, environ: Environ, path: ClientPath) -> None:
        """Deletes the hidden container of a deleted bucket, with its contents."""
        hidden = _hidden(path)
        rows = list(self.store.rows(environ, hidden, ""))
        uploads = {row["name"]: parsed[2] for row in rows if (parsed := parse_upload(row["name"])) is not None}
        known = set(uploads.values())
        # Delete the records immediately, so that a new bucket of the same name does not inherit the uploads.
        self.delete_now(environ, hidden, list(uploads))
        # The parts of other uploads are already queued for the expirer.
        self.delete_listed(environ, hidden, [row for row in rows if upload_of_part(row["name"]) in known])
        self.store.delete(environ, hidden)

    # Finding objects that need the parts

    def object_using_parts(
        self, environ: Environ, path: ClientPath, info: ContainerInfo, uploaded: UploadedObject
    ) -> UploadedObject | None:
        """Returns an object that needs the parts, or None."""
        info = info.for_key(path.obj or "")
        for container, name in self._locations(environ, path, info, uploaded):
            state = self.store.head(environ, path._replace(container=container, obj=name))
            found = uploaded_object(state.headers) if state.is_there else None
            if found is not None and found.upload == uploaded.upload:
                return found
        check_not_converted(environ, path, info)
        return None

    def _locations(
        self, environ: Environ, path: ClientPath, info: ContainerInfo, uploaded: UploadedObject
    ) -> Iterator[tuple[str, str]]:
        """Yields (container, object) of every location that may need the parts.

        The key comes first, because an object is stored as a version before it leaves its key.
        """
        assert path.container is not None and path.obj is not None
        if info.has_entries:
            yield from ((path.container, name) for name in self._entry_names(environ, path, uploaded))
            return
        yield path.container, path.obj
        if info.sysmeta.get("versions-container"):
            kept, prefix = versions_container(path.container), f"\0{path.obj}\0"
            own = version_name(path.obj, uploaded.at) if uploaded.at is not None else ""
        else:
            location = location_of(info)
            named = container_named(location[0]) if location is not None else None
            if named is None:
                return
            kept, prefix = named, legacy_prefix(path.obj)
            own = prefix + uploaded.at.normal if uploaded.at is not None else ""
        if own:
            yield kept, own  # The version may exist before its listing row does.
        for row in self.store.rows(environ, path._replace(container=kept), prefix):
            etag = split(row["hash"])[1].get("s3_etag", "").strip('"')
            if etag and row["name"] != own and (not uploaded.etag or etag == uploaded.etag):
                yield kept, row["name"]

    def _entry_names(self, environ: Environ, path: ClientPath, uploaded: UploadedObject) -> Iterator[str]:
        key = KeyEntries(self.store, environ, path)
        yield path.obj or ""  # The current entry may exist before its row does.
        for entry in key.entries():
            etag = split(entry.row["hash"])[1].get("s3_etag", "").strip('"')
            if etag and (not uploaded.etag or etag == uploaded.etag):
                yield null_name(entry.key) if entry.is_null else entry.row["name"]

    # Removal

    def parts(self, environ: Environ, path: ClientPath, upload: str) -> tuple[ClientPath, list[str]]:
        """Returns the container and the names of an upload's parts, manifests and markers."""
        container, rows = self.listed_parts(environ, path, upload)
        return container, [row["name"] for row in rows]

    def listed_parts(self, environ: Environ, path: ClientPath, upload: str) -> tuple[ClientPath, list[Row]]:
        """Works like parts(), but returns the rows."""
        if is_id(upload):
            container, prefix = _hidden(path), parts_prefix(upload)
        else:
            container = path._replace(container=swift_upload_container(path.container or ""))
            prefix = swift_upload_prefix(path.obj or "", upload)
        return container, list(self.store.rows(environ, container, prefix))

    def delete_listed(self, environ: Environ, container: ClientPath, rows: Sequence[Row]) -> None:
        """Queues the objects of these rows, even if a proxy whose clock is ahead has written them."""
        if rows:
            newest = Timestamp.from_isoformat(max(row["last_modified"] for row in rows))
            self.delete_later({**environ, keys.DELETE_AFTER: newest}, container, [row["name"] for row in rows])

    def delete_later(self, environ: Environ, container: ClientPath, names: Sequence[str]) -> None:
        deletions: DeletionService = environ[keys.DELETIONS]
        if names and not deletions.delete_later(environ, container.account or "", container.container or "", names):
            self.delete_now(environ, container, names)

    def delete_now(self, environ: Environ, container: ClientPath, names: Sequence[str]) -> None:
        results = bounded_map(
            _CONCURRENCY, lambda name: self.store.delete(environ, container._replace(obj=name)), names
        )
        if not all(map(is_gone, results)):
            raise StoreUnavailable("Not all objects of the upload could be deleted.")


def uploaded_object(headers: Mapping[str, str]) -> UploadedObject | None:
    """Returns the object with these headers, or None unless a multipart upload has created it."""
    upload = headers.get(UPLOAD_ID)
    if not upload:
        return None
    try:
        at = Timestamp.parse(headers.get("x-timestamp", ""))
    except InvalidTimestamp:
        at = None
    return UploadedObject(upload, headers.get(S3_ETAG, "").strip('"'), at)


def _hidden(bucket: ClientPath) -> ClientPath:
    return bucket._replace(container=hidden_container(bucket.container or ""), obj=None)
