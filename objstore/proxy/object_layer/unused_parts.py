"""The proof that a daemon needs before it deletes the parts of an upload.

parts.py looks for an owner of the parts through the bucket: its settings name the places, its rows name the versions,
and a 404 ends the search. Damage can hide an owner at each of these steps, so the daemons also demand the following:

1. A part names the same key. The caller has taken that from a row, which has no checksum.
2. The bucket exists, or a majority of its replicas has its deletion.
3. The key's drives have no owner among the entries that are not listed, or under the key itself.
4. The drives have the object of each row that may be an owner, or a later write or tombstone in its place.
5. The archive of a bucket with X-Versions-Location or X-History-Location exists.
6. No owner is among the versions that the upgrade has left in their old container, as it does if the bucket was lost.
"""

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from urllib.parse import unquote

from objstore.core.entries import entry_name
from objstore.core.existence import Existence
from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import KEY, UPLOAD_ID, commit_marker_name, hidden_container, start_time_of
from objstore.core.version_names import versions_container
from objstore.http.wsgi.listing_rows import Row
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.proxy.adapter.store import NameState
from objstore.proxy.object_layer.entries.key import KeyEntries
from objstore.proxy.object_layer.legacy import container_named, location_of
from objstore.proxy.object_layer.part_owners import check_stored, is_multipart_row, listed_multipart_names


class Unused(Enum):
    """Why no object needs the parts."""

    RECORDED = auto()
    """The bucket was deleted, the upload was aborted, or the key was deleted or overwritten since the upload began."""
    INFERRED = auto()
    """No owner was found, and nothing records what became of it."""
    UNLISTED = auto()
    """The same, but only a listing says so. The old versions in an archive can be on any drives."""


def prove_unused(store: BoundStore, key: ClientPath, upload: str, parts: Sequence[Row]) -> Unused:
    """Confirms that no object needs the parts with these rows, for which PartCleanup has found no owner.

    Raises StoreUnavailable with the reason if that cannot be proved.
    """
    _check_key(store, key, parts)
    info = store.info(key)
    if info.exists:
        policies = info.policy_indexes
    else:
        proof = store.container_proof(key)
        if proof.existence is not Existence.DELETED:
            raise StoreUnavailable(f"The bucket is missing, but not known to be deleted: {proof.existence.value}.")
        policies = (proof.policy_index,)
    removed = _check_drives(store, key, info, policies, upload)
    _check_old_versions(store, key, info, upload)
    if not info.exists or any(row["name"] == commit_marker_name(upload) for row in parts):
        return Unused.RECORDED
    if info.has_legacy_versions:
        return Unused.UNLISTED
    return Unused.RECORDED if any(at >= start_time_of(upload) for at in removed) else Unused.INFERRED


def _check_key(store: BoundStore, key: ClientPath, parts: Sequence[Row]) -> None:
    for row in parts[:1]:
        part = store.head(key._replace(container=hidden_container(key.container or ""), obj=row["name"]))
        if KEY in part.headers and unquote(part.headers[KEY]) != key.obj:
            raise StoreUnavailable("The parts belong to another key than a row states, so that row is damaged.")


def _check_drives(
    store: BoundStore, key: ClientPath, info: ContainerInfo, policies: Sequence[int], upload: str
) -> list[Timestamp]:
    """Compares a key's rows with its drives. Returns the times of the writes that may have removed an owner."""
    name = key.obj or ""
    rows = {row["name"]: row for row in _rows(store, key, info)}
    # PartCleanup has read the listed entries that may be owners. An entry that is added later can only get the parts
    # from an owner that is there now.
    entries = store.stored_entries(key, policies)
    for entry in (entry_name(name, at) for at, is_live in entries.items() if is_live):
        if entry not in rows:
            state = store.head_on_drives(key._replace(obj=entry), policies)
            _check_not_owner(state, upload)
            if not state.changed.is_set():
                raise StoreUnavailable("A drive has a version of the key that cannot be read.")
    own = store.head_on_drives(key, policies)
    _check_not_owner(own, upload)
    if name in rows and is_multipart_row(rows[name], ""):
        check_stored(rows[name], own)
    is_replaced = not (own.is_there and info.keeps_versions)
    return [at for at, is_live in entries.items() if not is_live] + [own.changed] * is_replaced


def _rows(store: BoundStore, key: ClientPath, info: ContainerInfo) -> Iterator[Row]:
    """Yields the rows of a key in the bucket itself."""
    if info.has_versions:
        yield from (entry.row for entry in KeyEntries(store, key).entries())
    elif info.exists:
        yield from (row for row in store.page(key, {"prefix": key.obj or "", "limit": "1"}) if row["name"] == key.obj)


def _check_old_versions(store: BoundStore, key: ClientPath, info: ContainerInfo, upload: str) -> None:
    versions = key._replace(container=versions_container(key.container or ""))
    if (location := location_of(info)) is not None and (archive := container_named(location[0])) is not None:
        _check_not_lost(store, key._replace(container=archive))
    for name, _ in listed_multipart_names(store, versions, f"\0{key.obj}\0", "", ""):
        _check_not_owner(store.head(name), upload)


def _check_not_lost(store: BoundStore, container: ClientPath) -> None:
    if not store.info(container).exists:
        if (found := store.container_proof(container).existence) is not Existence.DELETED:
            raise StoreUnavailable(f"The container of old versions was not found: {found.value}.")


def _check_not_owner(state: NameState, upload: str) -> None:
    if state.is_there and state.headers.get(UPLOAD_ID) == upload:
        raise StoreUnavailable("The drives have an object that needs the parts, but its bucket does not list it.")
