"""The deletion of multipart upload parts that no object needs any more.

An object that an upload created records the upload's id. The object can be the current one under its key, or a version.
Manifests are never copied anywhere else, because no client can name a part.

Each of these locations is read with X-Newest, and the parts are only deleted once all of them are confirmed not to need
the parts. The parts are queued for the expirer, which waits for the downloads that are in progress
(core/wire/part_holds.py). If the queue refuses them, they are deleted at once.

A request only queues the release, and the expirer has the locations read. The expirer and the upload reaper act without
a client's request, so they also demand the proof of unused_parts.py. Under a quota, the request reads the locations
too, and marks the parts as released, so that they stop counting at once. The request itself releases the parts in
BUCKET+segments, which belong to uploads that Swift has completed.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.uploads import (
    RELEASED_PREFIX,
    S3_ETAG,
    UPLOAD_ID,
    UploadState,
    commit_marker_name,
    hidden_container,
    is_id,
    is_old_id,
    parse_upload,
    place_of_parts,
    release_name,
    upload_name,
    upload_of_part,
)
from objstore.core.version_names import legacy_prefix
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import EmptyRecord
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.store import is_gone
from objstore.proxy.object_layer.entries.key import KeyEntries
from objstore.proxy.object_layer.legacy import container_named, location_of
from objstore.proxy.object_layer.part_owners import PossibleOwner, check_stored, listed_multipart_names
from objstore.proxy.object_layer.unused_parts import Unused, prove_unused
from objstore.proxy.object_layer.upload_marks import COMMIT_S_MAX
from objstore.runtime.concurrency.bounded_map import bounded_map

_CONCURRENCY = 8
_RELEASED = {"content-type": "application/octet-stream", "x-delete-after": "120"}
"""The headers of the marker that takes an upload's parts out of quotas. It expires after the expirer's turn."""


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

    def __init__(self, store: BoundStore) -> None:
        self.store = store

    def release_soon(self, path: ClientPath, info: ContainerInfo, made: UploadedObject) -> None:
        """Has the expirer call release(). Calls it at once for an upload of Swift's, or if the queue refuses."""
        entry = release_name(path.obj or "", made.upload)
        if not (is_id(made.upload) and self.store.delete_later(_hidden(path), [entry])):
            self.release(path, info, made)
        elif self.store.counts_bytes(path):
            with suppress(StoreUnavailable):  # The parts then count until they are deleted.
                if self._unused_parts(path, info, made, is_over=False) is not None:
                    marker = _hidden(path)._replace(obj=RELEASED_PREFIX + made.upload)
                    self.store.using_reserve().write(marker, EmptyRecord(_RELEASED))

    def release(
        self,
        path: ClientPath,
        info: ContainerInfo,
        made: UploadedObject,
        *,
        is_over: bool = False,
        is_due: Callable[[Unused], bool] | None = None,
    ) -> bool:
        """Deletes the parts of an upload and any DONE record, unless an object under `path` needs them.

        An upload also keeps its parts while it is open, or has a recent commit marker. A completion may then store the
        object again.

        is_over: Whether the caller knows that no request is completing the upload.
        is_due: A daemon passes this to demand the proof of unused_parts.py, and to decide by its result.

        Returns whether the parts were deleted.
        """
        if (parts := self._unused_parts(path, info, made, is_over=is_over)) is None:
            return False
        container, rows = parts
        if is_due is not None and rows and not is_due(prove_unused(self.store, path, made.upload, rows)):
            return False
        self.delete_listed(container, rows)
        if is_over or is_old_id(made.upload) or not is_id(made.upload):
            self.delete_now(_hidden(path), [upload_name(UploadState.DONE, path.obj or "", made.upload)])
        return True

    def _unused_parts(
        self, path: ClientPath, info: ContainerInfo, made: UploadedObject, *, is_over: bool
    ) -> tuple[ClientPath, list[Row]] | None:
        """Returns the listed_parts() of an upload, or None if they may be needed."""
        # The order matters. An abort writes its marker before it deletes the record, and a completion stores the object
        # before it deletes either.
        record = _hidden(path)._replace(obj=upload_name(UploadState.OPEN, path.obj or "", made.upload))
        if is_id(made.upload) and self.store.head(record).is_there:
            return None
        parts = None if is_over else self.listed_parts(path, made.upload)
        has_marker = parts is not None and any(row["name"] == commit_marker_name(made.upload) for row in parts[1])
        if has_marker and self._has_recent_marker(path, made.upload):
            return None
        if has_marker or not is_id(made.upload):  # Completions with different lists may have stored other ETags.
            made = UploadedObject(made.upload, "", made.at)
        if self.object_using_parts(path, info, made) is not None:
            return None
        return parts or self.listed_parts(path, made.upload)

    def _has_recent_marker(self, path: ClientPath, upload: str) -> bool:
        """Returns whether a request may still store the object of an upload that has ended."""
        marker = self.store.head(_hidden(path)._replace(obj=commit_marker_name(upload)))
        return marker.is_there and self.store.clock.now().seconds - marker.changed.seconds < COMMIT_S_MAX

    def clear(self, path: ClientPath) -> None:
        """Deletes the hidden container of a deleted bucket, with its contents."""
        hidden = _hidden(path)
        rows = list(self.store.rows(hidden, ""))
        uploads = {row["name"]: parsed[2] for row in rows if (parsed := parse_upload(row["name"])) is not None}
        known = set(uploads.values())
        # Delete the records immediately, so that a new bucket of the same name does not inherit the uploads.
        self.delete_now(hidden, [*uploads, *(row["name"] for row in rows if row["name"].startswith(RELEASED_PREFIX))])
        # The parts of other uploads are already queued for the expirer, or their release is.
        self.delete_listed(hidden, [row for row in rows if upload_of_part(row["name"]) in known])
        self.store.delete(hidden)

    # Finding objects that need the parts

    def object_using_parts(
        self, path: ClientPath, info: ContainerInfo, uploaded: UploadedObject
    ) -> UploadedObject | None:
        """Returns an object that needs the parts, or None."""
        return next((uploaded_object(headers) for _, headers in self.users_of_parts(path, info, uploaded)), None)

    def users_of_parts(
        self, path: ClientPath, info: ContainerInfo, uploaded: UploadedObject
    ) -> Iterator[tuple[ClientPath, Mapping[str, str]]]:
        """Yields the name and the headers of each object that needs the parts, beginning with the current one.

        After the last one, it raises if a listed version that may need them cannot be read.
        """
        others = []
        for name, row in self.possible_owners(path, info, uploaded):
            state = self.store.head(name)
            if state.is_there and state.headers.get(UPLOAD_ID) == uploaded.upload:
                yield name, state.headers
            elif row is not None:
                others.append((row, state))
        for row, state in others:
            check_stored(row, state)

    def possible_owners(
        self, key: ClientPath, info: ContainerInfo, uploaded: UploadedObject
    ) -> Iterator[PossibleOwner]:
        """Yields every name that may need the parts. An object is stored as a version before it leaves its key."""
        if info.has_versions:
            yield from KeyEntries(self.store, key).multipart_names(uploaded.etag)
            return
        yield PossibleOwner(key)
        if (location := location_of(info)) is not None and (archive := container_named(location[0])) is not None:
            prefix = legacy_prefix(key.obj or "")
            own = "" if uploaded.at is None else prefix + uploaded.at.normal
            yield from listed_multipart_names(self.store, key._replace(container=archive), prefix, uploaded.etag, own)

    # Removal

    def listed_parts(self, path: ClientPath, upload: str) -> tuple[ClientPath, list[Row]]:
        """Returns the container and the rows of an upload's parts, manifests and markers."""
        name, prefix = place_of_parts(path.container or "", path.obj or "", upload)
        container = path._replace(container=name, obj=None)
        return container, list(self.store.rows(container, prefix))

    def delete_listed(self, container: ClientPath, rows: Sequence[Row]) -> None:
        """Queues the objects of these rows, even if a proxy whose clock is ahead has written them."""
        if rows:
            newest = Timestamp.from_isoformat(max(row["last_modified"] for row in rows))
            self.delete_later(container, [row["name"] for row in rows], newest)

    def delete_later(self, container: ClientPath, names: Sequence[str], newest: Timestamp | None = None) -> None:
        if names and not self.store.delete_later(container, names, newest):
            self.delete_now(container, names)

    def delete_now(self, container: ClientPath, names: Sequence[str]) -> None:
        results = bounded_map(_CONCURRENCY, lambda name: self.store.delete(container._replace(obj=name)), names)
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
