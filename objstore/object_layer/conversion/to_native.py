"""Converts keys from Swift's format to entries. It follows the link, so a GET returns what it did before."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from objstore.core.entries import HIDDEN, HIDES_VERSIONS
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import VERSION_LINK, is_deleted
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.links import SymlinkTarget, as_stored
from objstore.object_access.request import version_of
from objstore.object_access.store import NameState, written_time
from objstore.object_layer.conversion.forms import FormWriter, NewForm, expiry_of
from objstore.object_layer.conversion.windows import CONCURRENCY, KeyRows, KeyWindow, remove_entries, remove_linked
from objstore.object_layer.entries.key import entry_path
from objstore.object_layer.version_history import VersionRow
from objstore.object_layer.versions.key import version_rows
from objstore.runtime.concurrency.bounded_map import bounded_map

remove_old, remove_new = remove_linked, remove_entries


class _OldKey(NamedTuple):
    """What is stored under a key's own name, and its versions from the newest.

    linked: The id of the version that the link points to, or None if the name has no link.
    null: The version that becomes the null entry, if any.
    """

    own: NameState
    linked: Timestamp | None
    versions: list[VersionRow]
    null: VersionRow | None

    @property
    def is_plain(self) -> bool:
        return self.own.is_there and self.linked is None


def old_rows(window: KeyWindow) -> Iterator[KeyRows]:
    return window.linked_rows()


def _read(writer: FormWriter, key: ClientPath, rows: list[Row]) -> _OldKey:
    own, versions = writer.head(entry_path(key, None)), list(version_rows(rows))
    link = SymlinkTarget.of(as_stored(own.headers), key) if VERSION_LINK in own.headers else None
    linked = Timestamp.parse(link.version_id(key)) if link is not None else None
    if own.is_there and linked is None:  # An interrupted write may have left a copy of this object.
        return _OldKey(own, None, [each for each in versions if each.written != written_time(own.headers)], None)
    return _OldKey(own, linked, versions, next((each for each in versions if each.is_null), None))


def copy(writer: FormWriter, key: ClientPath, rows: list[Row]) -> None:
    old = _read(writer, key, rows)
    has_snapshots = writer.store.info(key).has_snapshots
    # A pin may name the null version by an id that is not its position.
    with_ids = [each for each in old.versions if each != old.null or (has_snapshots and each.at != each.written)]
    forms = [NewForm(version_of(key, each.at), entry_path(key, each.at), each.at) for each in with_ids]
    newest = old.versions[0].at if old.versions else None
    is_expired = writer.has_expired(old.own)
    if newest is not None and (newest >= written_time(old.own.headers) if old.is_plain else old.linked):
        if old.linked != newest:
            # The link has been moved back, or a later write has failed. Only a new version can be current then.
            at = Timestamp(max(newest.ticks + 1, written_time(old.own.headers).ticks))
            source = entry_path(key, None) if old.linked is None else version_of(key, old.linked)
            forms.insert(
                0, NewForm(source, entry_path(key, at), at, restores=old.linked or written_time(old.own.headers))
            )
    if forms and (not old.own.is_there or (is_expired and not old.is_plain)):
        if not is_deleted(writer.head(forms[0].source).headers.get("content-type", "")):
            writer.set_flag(key, HIDES_VERSIONS)
            forms[0] = forms[0]._replace(headers={HIDDEN: "true"})
    elif forms and not is_expired and (forms[0].restores or forms[0].at == old.linked):
        forms[0] = forms[0]._replace(headers=expiry_of(old.own))
    for form in forms[:1]:  # The bucket's listing shows the latest entry, even now.
        writer.copy(form)
    bounded_map(CONCURRENCY, writer.copy, forms[1:])


def swap(writer: FormWriter, key: ClientPath, rows: list[Row]) -> None:
    old, name = _read(writer, key, rows), entry_path(key, None)
    if old.is_plain:
        # The null entry may be the copy of an earlier attempt, which has not been read back.
        written = written_time(old.own.headers)
        for row in version_rows(rows):
            if row.is_null and row.written == written:
                writer.verify(version_of(key, row.at), name)
    elif old.null is not None:
        is_latest, is_expired = old.null == old.versions[0], writer.has_expired(old.own)
        is_hidden = old.null.is_marker or (is_latest and (not old.own.is_there or is_expired))
        if is_hidden and not old.null.is_marker:
            writer.set_flag(key, HIDES_VERSIONS)
        headers = {HIDDEN: "true"} if is_hidden else expiry_of(old.own) if old.linked == old.null.at else {}
        if writer.copy(NewForm(version_of(key, old.null.at), name, None, headers)):
            return
    if old.linked is not None:
        writer.remove(name)
